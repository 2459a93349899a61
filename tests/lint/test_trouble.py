"""The catalogue of alarms agrees with the code that reports them, and with docs/trouble.md."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from string import Formatter

import pytest

from kisscluster.base.alarm_catalogue import ALARMS, CRITICAL, REMEDIES, WARNING, Level, level_of, rows_of
from tests.lab.host import tool
from tests.lint.project import LIB, MODULES, ROOT, lint, text

TOPICS = {key.partition(":")[0] for key in ALARMS}
RELEASED_REMEDIES = """attach blank boot bridge bridged carrier drbd edit file firewalld full group heartbeat hostname
idle kernel kvm late libvirt log masked mode module mute networkd nft notify ours package readonly resource secret
syntax theirs ufw unmanaged virsh volume"""


def nodes() -> Iterator[ast.AST]:
    """Kept in memory, they would slow every later fork of this pytest."""
    for path in MODULES:
        if path.name != "alarm_catalogue.py":
            yield from ast.walk(ast.parse(text(path)))


def fields(*templates: str) -> set[str]:
    return {name for template in templates for _, name, _, _ in Formatter().parse(template) if name}


def literals(node: ast.AST) -> set[str]:
    """The keys that an argument such as `"a:b" if x else "a:c"` can be."""
    if isinstance(node, ast.IfExp):
        return literals(node.body) | literals(node.orelse)
    return {str(node.value)} if isinstance(node, ast.Constant) else set()


def entries() -> list[list[str]]:
    """Those of the two parts that list problems."""
    parts = re.split(r"^## ", text("docs/trouble.md"), flags=re.M)[1:3]
    return [re.findall(r"^### (.*)", part, re.M) for part in parts]


def test_each_alarm_topic_has_an_entry_on_the_troubleshooting_page() -> None:
    assert sorted(sum(entries(), [])) == sorted(TOPICS)


def test_man_page_has_each_topic_and_each_command_within_80_columns(tmp_path: Path) -> None:
    page, source = tmp_path / "kisscluster-trouble.7", text("docs/trouble.md")
    command = [sys.executable, ROOT / "debian/trouble_page.py", "2027-01-02"]
    page.write_text(subprocess.check_output(command, input=source, text=True))
    assert lint(tool("mandoc"), "-T", "lint", "-W", "warning", page) == ""
    shown = lint(tool("man"), "--warnings", "-l", page, MANWIDTH="80")
    assert set(re.findall(r"(?m)^   \[(\w+)\]$", shown)) == TOPICS
    assert not [line for line in shown.splitlines() if len(line) > 80 or re.search(r"`|\*\*|\]\(|troff", line)]
    assert not [line for line in re.findall(r"(?m)^    (.*)", source) if line not in shown]
    flowing = " ".join(shown.split())
    assert not [words for words in re.findall(r"`(.+?)`", source) if words not in flowing]


def test_only_the_first_row_of_a_topic_groups_it_and_names_only_known_topics() -> None:
    first = {key.partition(":")[0]: key for key in reversed(ALARMS)}
    for key, row in ALARMS.items():
        if row.topic:
            assert key in first.values() and {*row.topic.after, *row.topic.until} <= TOPICS, key


def test_entries_of_the_troubleshooting_page_are_sorted() -> None:
    assert all(part == sorted(part) for part in entries())


def test_the_code_uses_exactly_the_catalogues_alarm_keys() -> None:
    strings = {node.value for node in nodes() if isinstance(node, ast.Constant) and isinstance(node.value, str)}
    assert {one for one in strings if re.fullmatch(rf"({'|'.join(TOPICS)}):[a-z_]+", one)} == set(ALARMS)


def test_code_that_raises_an_alarm_fills_every_placeholder_of_its_text() -> None:
    """Of a key that is computed, only some call of the same kind is known to give them."""
    calls = ((node.func.id, node) for node in nodes() if isinstance(node, ast.Call) and isinstance(node.func, ast.Name))
    checked, computed = set[str](), set[str]()
    for name, call in calls:
        if name not in ("problem", "finding"):
            continue
        given = {str(word.arg) for word in call.keywords} | ({"vm"} if name == "problem" else set())
        given |= {"what"} if name == "finding" and call.args[1:] else set()
        computed |= set() if literals(call.args[0]) else given
        for key in literals(call.args[0]):
            row = ALARMS[key]
            texts = (row.text, row.command, row.advice) if name == "problem" else (row.text,)
            assert fields(*texts) <= given, key
            assert name == "problem" or row.remedy or not row.command, f"{key}: a state file would lose its command"
            assert name == "problem" or fields(row.command) & {"what"} <= given, key
            stops = any(other.stops_upgrade for other in rows_of(key.partition(":")[0]))
            assert name == "problem" or row.stops_upgrade == stops, f"{key}: a state file names only the topic"
            checked.add(key)
    assert len(checked) > 80
    assert not [key for key in ALARMS.keys() - checked if not fields(ALARMS[key].text) <= computed]


def test_released_remedy_names_still_exist_and_each_has_one_command_and_advice() -> None:
    assert set(RELEASED_REMEDIES.split()) <= set(REMEDIES)
    for row in (row for row in ALARMS.values() if row.remedy):
        assert (row.command, row.advice) == (REMEDIES[row.remedy].command, REMEDIES[row.remedy].advice)
        assert fields(row.command) <= {"what", "vm", "peer", "file", "secret"} and not fields(row.advice)


@pytest.mark.parametrize(("key", "level"), [
    ("unbootable:newest", WARNING), ("backup:overdue", WARNING),  # no failover needs a backup
    ("unfit:no_lan", CRITICAL), ("restless:flapping", CRITICAL),  # a node without its LAN cannot take over
    ("production:down", WARNING),  # both nodes still reach the ping address
    ("run:unwritable", CRITICAL),  # the node cannot take over, and kc-status shows no other line for that
])
def test_alarm_is_critical_if_the_next_failover_would_fail(key: str, level: Level) -> None:
    assert ALARMS[key].level == level


def test_alarms_of_the_same_topic_have_the_same_severity_except_in_three_topics() -> None:
    """A state file names only the topic. No state file has the topic `unfit`, `unequal` or `crashed`."""
    mixed = {key.partition(":")[0] for key, row in ALARMS.items() if row.level != level_of(key.partition(":")[0])}
    assert mixed == {"unfit", "unequal", "crashed"}


def test_commands_of_a_failover_do_not_import_the_alarm_texts() -> None:
    modules = [f"kisscluster.cluster.commands.kc_{name}" for name in ("failover", "promote", "fence_peer", "vm_start")]
    code = f"import sys, {', '.join(modules)}; sys.exit('kisscluster.base.alarm_catalogue' in sys.modules)"
    subprocess.run([sys.executable, "-Bc", code], cwd=LIB.parent, check=True, timeout=60)


def test_heartbeat_imports_the_alarm_texts_at_its_start() -> None:
    """It must report a dead system disk without reading from it."""
    code = "import sys, kisscluster.cluster.commands.kc_heartbeat; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-Bc", code], env={"PYTHONPATH": str(LIB.parent)}, text=True)
    assert "kisscluster.base.alarm_catalogue" in loaded.split()
