"""The syntax of configuration files, and files that are expensive to parse."""

from pathlib import Path

import pytest

from kisscluster.base.config import load, load_vm, load_vms
from kisscluster.base.exits import Failure
from tests.unit.base.config_files import GOOD, VM, error_text, load_text
from tests.unit.effort import computes_at_most


@pytest.mark.parametrize(("typed", "read"), [
    ("ipmitool -P secret#1 -H x", "ipmitool -P secret#1 -H x"), ("ipmitool -P a#1,b # theirs", "ipmitool -P a#1,b"),
    ("ipmitool -P 'a #1' -H \"x\"  #theirs", "ipmitool -P 'a #1' -H \"x\""), ("off it's#1 # ours", "off it's#1"),
    ('"/usr/local/bin/off board" -P "a#1"', '"/usr/local/bin/off board" -P "a#1"'),
    ("off # theirs", "off"), ("'off'# theirs", "off"), ("# none", ""), ('"off -P a#1, b" # x', "off -P a#1, b"),
    ('"sh -c "off #1""', 'sh -c "off #1"'), ("'''off\nfence = a#1 # x'''", "off\nfence = a#1 # x"),
])
def test_command_in_the_configuration_keeps_its_quotes_and_loses_only_its_comment(
        tmp_path: Path, typed: str, read: str) -> None:
    """Only a trailing comment is removed."""
    assert load_text(tmp_path, GOOD.replace('"ipmi -o off, node1"', typed)).me.fence == read
    (tmp_path / "vm/web1.conf").write_text(f"{VM}extra = {typed.replace(chr(39) + 's', 's')}\n")
    assert load_vm(load_text(tmp_path), "web1").extra == read.replace("'s", "s")


def test_all_wrong_values_of_a_configuration_are_reported_at_once(tmp_path: Path) -> None:
    with pytest.raises(Failure) as raised:
        text = GOOD.replace("demo", "a b\ninterval = 2").replace("[[node2]]", "[[node_2]]")
        load_text(tmp_path, text.replace("10.0.0.2", "x").replace("192.0.2.12", "10.0.0.1"))
    lines = error_text(raised).split("\n")
    assert [line.partition(", key ")[2].partition(",")[0] for line in lines] == [
        "cluster", "storage", "", "production", "deadtime"], lines
    assert "section nodes has the node 'node_2'" in lines[2]


def test_all_syntax_errors_of_a_configuration_are_reported_at_once(tmp_path: Path) -> None:
    with pytest.raises(Failure) as raised:
        load_text(tmp_path, GOOD.replace("[nodes]", "settle 7\nport = 1\nport = 2\n[nodes]"))
    lines = error_text(raised).split("\n")
    assert len(lines) == 2 and "line 3:" in lines[0] and "line 5:" in lines[1], lines


def test_value_that_is_not_utf_8_is_reported_with_its_key(tmp_path: Path) -> None:
    found = load_text(tmp_path)
    for old, key in (("demo", "section top, key cluster, value 'B\ufffdro'"), ("ipmi", "key fence, value not shown")):
        Path(found.file).write_bytes(GOOD.replace(old, "B\xfcro").encode("latin-1"))
        with pytest.raises(Failure) as caught:
            load(found.file)
        assert key in error_text(caught) and error_text(caught).endswith(": expected text in UTF-8")


BAD_LINES = {
    "large": "x = 1\n" * 2_000_000,
    "many keys": "".join(f"{number:x} =\n" for number in range(9000)),
    "long value": f"memory = {'9' * 60000}\n",
    "long key": f"{'k' * 60000} = 1\n",
    "long line": "=" * 60000,
    "needs years": f"extra = {'a, ' * 40}\" b\n",
    "brackets": "[" * 60000,
}


@pytest.mark.parametrize("text", BAD_LINES.values(), ids=BAD_LINES)
def test_huge_or_pathological_configuration_file_is_refused_quickly(tmp_path: Path, text: str) -> None:
    """The time and the length of the error are bounded, and each line names the file."""
    found = load_text(tmp_path)
    (tmp_path / "vm/web1.conf").write_text(VM)
    (tmp_path / "vm/bad.conf").write_text(VM.replace("memory = 2048\n", "") + text)
    with computes_at_most(3):
        vms, lines = load_vms(found)
    assert [vm.name for vm in vms] == ["web1"]
    assert lines and all(line.startswith(f"{tmp_path}/vm/bad.conf: ") for line in lines)
    assert len("\n".join(lines)) < 6000


@pytest.mark.parametrize("ending", ["\n", "\r\n", "\r"])
def test_command_keeps_its_hash_sign_with_any_line_ending(tmp_path: Path, ending: str) -> None:
    text = GOOD.replace('"ipmi -o off, node1"', "ipmi -P se#cret off").replace("\n", ending)
    assert load_text(tmp_path, text).nodes[0].fence == "ipmi -P se#cret off"


@pytest.mark.parametrize(("lines", "error"), [
    ("fence = a\n  fence = secret=1", "key fence is repeated at line 2: expected it once in its section"),
    ("fence = a\n'fence'=secret", "key fence is repeated at line 2: expected it once in its section"),
    ('fence = a\nfence = """b\nsecret = 1"""', "a key is repeated at line 3: expected it once in its section"),
    ("[nodes]\n[[node1]]\n [[node1]] # secret", "section [[node1]] is repeated at line 3: expected it once"),
    ("fence secret", "Invalid line (matched as neither section nor keyword) at line 1: expected lines `key = value`"),
])
def test_syntax_error_names_what_is_repeated_and_shows_no_value(tmp_path: Path, lines: str, error: str) -> None:
    with pytest.raises(Failure) as raised:
        load_text(tmp_path, lines)
    assert str(raised.value).partition(".conf: ")[2] == error
