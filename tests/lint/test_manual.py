"""The manual pages: clean mdoc, complete, and true to the commands."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from kisscluster.base import config
from kisscluster.base.exits import Exit
from kisscluster.cluster.decide.plan import Verb
from kisscluster.cluster.decide.quorum import FACTS
from kisscluster.configure.decide.definitions import OWN_KEYS
from tests.lab.host import tool
from tests.lint.documents import SCRIPTED, examples
from tests.lint.project import COMMANDS, MODULES, PAGES, ROOT, help_of, lint, section, source_of, text
from tests.released.commands import parser

OVERVIEWS = ["kisscluster.7", "kisscluster.conf.5", "kisscluster-vm.5", "kisscluster-state.5"]
ORDER = [
    "NAME",
    "SYNOPSIS",
    "DESCRIPTION",
    "OPTIONS",
    "OUTPUT",
    "ENVIRONMENT",
    "FILES",
    "EXIT STATUS",
    "EXAMPLES",
    "SEE ALSO",
]
OPTIONAL = {"ENVIRONMENT"}
# what `man` shows of a line of an example on a terminal of 80 columns; the rest would be pasted as a line of its own
WIDTH = 67
# What --help warns of. Any other command cuts no power and loses no data.
DANGERS = {
    "kc-adjust": "resets this node", "kc-backup": "deletes", "kc-compare": "overwrites", "kc-configure": "deletes",
    "kc-drill": "resets this node", "kc-failover": "switch the peer off", "kc-fence": "power without asking",
    "kc-fence-peer": "resets this node", "kc-heartbeat": "resets this node", "kc-migrate": "backup",
    "kc-monitor": "cuts its power", "kc-night": "deletes", "kc-power": "switch this node off", "kc-resolve": "is lost",
    "kc-restore": "is lost", "kc-rollback": "is lost", "kc-snapshot": "without asking", "kc-standby": "power is cut",
    "kc-vm-start": "partly overwritten", "kc-vm-stop": "power is cut",
}

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
each_command = pytest.mark.parametrize("command", COMMANDS)


def man(command: str) -> Path:
    return ROOT / "man" / f"{command}.8"


def items(source: str, macro: str) -> list[str]:
    """What the list items of a section name: `.It MACRO NAME`."""
    return re.findall(rf"^\.It {macro} (\S+)", source, re.M)


def shown_options(usage: str) -> set[str]:
    return set(re.findall(r"(?<![\w-])(-[A-Za-z]|--[a-z][a-z-]*)(?![\w-])", usage))


def documented_options(page: Path, title: str = "OPTIONS") -> set[str]:
    """What `.It Fl n , Fl -dry-run` and its like name in that section."""
    heads = re.findall(r"^\.It (Fl .*)", section(page, title), re.M)
    return {f"-{name}" for head in heads for name in re.findall(r"\bFl (\S+)", head)}


def test_man_pages_are_exactly_the_overviews_and_one_for_each_command() -> None:
    assert [page.name for page in PAGES] == sorted(OVERVIEWS + [f"{command}.8" for command in COMMANDS])


@each_page
def test_man_page_examples_fit_on_one_terminal_line(page: Path) -> None:
    lines = [re.sub(r"\\\(..|\\e", "x", line) for line in re.findall(r"^\.Dl (.*)$", text(page), re.M)]
    lines += "".join(examples(page.name)).splitlines() if page.name in SCRIPTED else []
    assert not [line for line in lines if len(line) > WIDTH]


@each_page
def test_mandoc_lint_passes(page: Path) -> None:
    output = lint(tool("mandoc"), "-T", "lint", "-W", "warning", page).splitlines()
    own = re.compile(r"referenced manual not found: Xr (kc-\S+|kisscluster\S*)")
    assert not [line for line in output if not own.search(line)]


@each_page
def test_groff_formats_each_man_page_without_a_warning(page: Path) -> None:
    """As lintian calls it."""
    done = subprocess.run(
        [tool("man"), "--warnings", "-E", "UTF-8", "-l", "-Tutf8", "-Z", str(page)],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
        timeout=60,
        check=False,
        env={"PATH": "/usr/bin:/bin", "LC_ALL": "C.UTF-8", "MANROFFSEQ": "", "MANWIDTH": "80"},
    )
    assert (done.returncode, done.stderr) == (0, "")


@each_page
def test_cross_references_in_man_pages_lead_to_existing_pages(page: Path) -> None:
    own = re.findall(r"\bXr (kc-\S+|kisscluster\S*) (\d)", text(page))
    known = {other.name for other in PAGES} | {"kisscluster-trouble.7"}  # the build makes it of docs/trouble.md
    assert not [name for name, number in own if f"{name}.{number}" not in known]


@each_command
def test_man_page_sections_are_in_the_standard_order(command: str) -> None:
    expected = [title for title in ORDER if title not in OPTIONAL or section(man(command), title)]
    assert re.findall(r"^\.Sh (.*)", text(man(command)), re.M) == expected


@each_command
def test_help_and_man_page_list_the_same_options(command: str) -> None:
    usage = help_of(command)
    assert usage.lower().startswith("usage:"), usage
    shared = documented_options(ROOT / "man/kisscluster.7", "OPTIONS OF ALL COMMANDS")
    assert shown_options(usage) == documented_options(man(command)) | shared
    assert ".Xr kisscluster 7" in section(man(command), "OPTIONS")


@each_command
def test_help_shows_the_purpose_then_any_danger_then_own_options_then_common_ones(command: str) -> None:
    own, _, common = parser(command).format_help().partition("\noptions of all commands:\n")
    shared = documented_options(ROOT / "man/kisscluster.7", "OPTIONS OF ALL COMMANDS")
    assert shown_options(common) == shared
    usage, description, *lists = (" ".join(part.split()) for part in own.split("\n\n"))
    own_options = documented_options(man(command)) - shared
    assert shown_options(" ".join(lists)) == own_options
    assert not shown_options(usage.partition("[-h]")[2]) & own_options
    purpose, _, warning = description.partition(" Warning: ")
    assert purpose.lower().startswith(section(man(command), "NAME").partition(".Nd ")[2].strip().lower())
    assert DANGERS[command] in warning if command in DANGERS else not warning


@each_command
def test_man_page_lists_only_defined_exit_statuses_unless_the_command_uses_drbds_or_nagios_codes(command: str) -> None:
    numbers = {int(number) for number in re.findall(r"^\.It (\d+)", section(man(command), "EXIT STATUS"), re.M)}
    assert numbers
    overview = section(ROOT / "man/kisscluster.7", "EXIT STATUS")
    if f".Xr {command} 8\n" not in overview:  # it lists the commands that use DRBD's or Nagios' codes
        assert numbers <= set(Exit)
        assert {Exit.OK, Exit.USAGE, Exit.BUG} <= numbers


@each_command
def test_man_page_explains_each_exit_status_itself_and_when_the_command_returns(command: str) -> None:
    source = section(man(command), "EXIT STATUS")
    rows = re.findall(r"^\.It (\d+)\n(.*?)(?=^\.It|^\.El)", source, re.M | re.S)
    assert not [number for number, meaning in rows if not meaning or ".Xr kisscluster 7" in meaning]
    assert "returns" in source.partition(".Bl")[0]


@pytest.mark.parametrize("command", sorted(set(COMMANDS) - {"kc-check", "kc-fence-peer"}))
def test_man_page_lists_each_exit_status_that_the_commands_module_names(command: str) -> None:
    named = {Exit[name] for name in re.findall(r"\bExit\.([A-Z_]+)", source_of(command))}
    of_all = {Exit.UNAVAILABLE, Exit.PERMISSION}  # base/cli.py makes these of any OSError
    assert not [code for code in named | of_all if f".It {code:d}\n" not in section(man(command), "EXIT STATUS")]


@each_command
def test_man_page_gives_the_real_default_of_the_timeout(command: str) -> None:
    for entry in re.findall(r"^\.It Fl -timeout.*?(?=^\.It|^\.El)", section(man(command), "OPTIONS"), re.M | re.S):
        assert re.search(rf"Default: {parser(command).get_default('timeout'):g}\b", entry)


def test_man_page_of_kc_failover_lists_exactly_the_verbs_that_it_prints() -> None:
    heads = re.findall(r"^\.It Cm (.*)", section(man("kc-failover"), "DESCRIPTION"), re.M)
    printed = {verb.value for verb in Verb} - {"leave"}  # that one becomes send, retry, late or stop
    assert {verb for head in heads for verb in head.split(" , ")} == printed


def test_overview_man_page_lists_every_exit_status() -> None:
    rows = re.findall(r"^\.It (\d+)\n\w", section(ROOT / "man/kisscluster.7", "EXIT STATUS"), re.M)
    assert [int(number) for number in rows] == list(Exit)


def test_overview_man_page_lists_every_command() -> None:
    assert set(re.findall(r"\bXr (kc-\S+) 8", text("man/kisscluster.7"))) == set(COMMANDS)


def test_configuration_man_pages_list_exactly_the_keys_that_the_code_accepts() -> None:
    conf = items(text("man/kisscluster.conf.5"), "Ic")
    assert sorted(conf) == sorted([*config.CLUSTER, *config.NODE])
    heads = re.findall(r"^\.It Ic (.*)", text("man/kisscluster-vm.5"), re.M)
    assert sorted(key for head in heads for key in head.split(" , ")) == sorted([*config.VM, *OWN_KEYS])


@pytest.mark.parametrize(
    "page,record,keys",
    [("kisscluster.conf.5", config.Config, config.CLUSTER), ("kisscluster-vm.5", config.Vm, config.VM)],
)
def test_configuration_man_pages_give_the_same_defaults_as_the_code(page, record, keys) -> None:
    source = text(f"man/{page}")
    for key in keys:
        default = record._field_defaults.get(key)
        entry = re.search(rf"^\.It Ic (?:\w+ , )*{key}\b.*?\n(.*?)(?=^\.It |^\.El)", source, re.M | re.S)
        assert entry
        is_the_pairs = record is config.Vm and key == "hardware"
        if isinstance(default, str | int | float) and default != "" and not is_the_pairs:
            shown = re.escape(str(default).removesuffix(".0"))
            assert re.search(rf"[Dd]efault:?\s+(is )?(\.?(Cm|Li|Ic) )?{shown}\b", entry[1]), key


def test_man_page_of_kc_quorum_lists_every_value_of_its_what_if_option() -> None:
    (supposed,) = re.findall(r"^\.It Fl -what-if .*?(?=^\.El)", section(man("kc-quorum"), "OPTIONS"), re.M | re.S)
    words = {word for line in re.findall(r"^\.Cm (.+)", supposed, re.M) for word in re.findall(r"\w[\w.]*", line)}
    assert words == {*FACTS, *(value for values in FACTS.values() for value in values)}


def test_documented_kc_environment_variables_match_those_in_the_code() -> None:
    used = {name for path in MODULES for name in re.findall(r"\bKC_[A-Z_]+", text(path))}
    assert used
    assert used >= {name for page in PAGES for name in re.findall(r"\bKC_[A-Z_]+", text(page))}
    given = set(re.findall(r"\bKC_[A-Z_]+", section(man("kc-notify"), "DESCRIPTION")))  # to others, and read by none
    for name in used - given:
        assert [page.name for page in PAGES if name in text(page)] == ["kisscluster.7"], name
