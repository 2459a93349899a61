"""Nothing in the record of any release is gone, has another name, or has become stricter."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kisscluster import VERSION
from tests.lab import history
from tests.lab.package import RELEASED
from tests.lint.project import COMMANDS, ROOT, text
from tests.released.offer import parts, yaml
from tests.released.outputs import output
from tests.released.record import RECORDS, is_newer
from tests.released.scenes import SCENES

RECORDED = {file.stem: yaml.load(file.read_text(), yaml.CSafeLoader) for file in sorted(RECORDS.glob("*.yml"))}
PARTS = sorted({part for record in RECORDED.values() for part in record["interface"]})
CALLS = sorted({(command, name) for outputs in (SCENES, *(record["outputs"] for record in RECORDED.values()))
                for command, scenes in outputs.items() for name in scenes})
# Here a later release promised the opposite, so no code can keep both promises. The later one counts.
CONTRADICTED = {
    # 0.2: dpkg asks no question about this file
    "f08fbe7: conffiles: /etc/kisscluster/kisscluster.conf is gone",
    # 0.2, like 26c90a7: a fence command must succeed, unless the administrator has set a limit
    "f08fbe7: configuration highest: fence_timeout: was 30.0, is None",
    "f08fbe7: configuration lowest: fence_timeout: was 30.0, is None",
    "f08fbe7: configuration plain: fence_timeout: was 30.0, is None",
    "f08fbe7: roles: kisscluster: variables: kisscluster_fence_timeout: default: was 30, is ''",
    "f08fbe7: roles: kisscluster: variables: kisscluster_fence_timeout: type: was 'float', is 'str'",
    # 0.4: an upgrade resets no machine unasked
    "08077b03: roles: upgrade: variables: upgrade_drill: default is gone",
}
# These lists may only shrink. All others may only grow.
DEMANDS = {"needs", "complaints"}


def lost(old: Any, new: Any, where: str) -> Iterator[str]:
    """A line for each thing that a user would miss."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key in new:
                yield from lost(value, new[key], f"{where}: {key}")
            else:
                yield f"{where}: {key} is gone"
    elif isinstance(old, list) and isinstance(new, list):
        if where.split(": ")[-1] in DEMANDS:
            yield from (f"{where}: {item} is new" for item in new if item not in old)
        else:
            yield from (f"{where}: {item} is gone" for item in old if item not in new)
    elif old != new:
        yield f"{where}: was {old!r}, is {new!r}"


@pytest.fixture(scope="module")
def samples(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """The input files from which each record was made."""
    return {commit: history.extract(f"{record['samples']}:tests/released/samples", tmp_path_factory.mktemp("samples"))
            for commit, record in RECORDED.items()}


@pytest.mark.parametrize("part", PARTS)
def test_released_interface_is_still_there(part: str, samples: dict[str, Path]) -> None:
    missed: list[str] = []
    for commit, record in RECORDED.items():
        if part in record["interface"]:
            find = parts(samples[commit]).get(part)
            assert find, f"{commit}: {part} is gone"
            missed += lost(record["interface"][part], find(), f"{commit}: {part}")
    broken = [line for line in missed if line not in CONTRADICTED]
    assert not broken, "\n".join(broken)


def test_only_what_0_4_had_already_changed_counts_as_contradicted() -> None:
    """So that list cannot excuse a new break. Values are left out, because the releases' samples differ."""
    changed = {line.partition(": was ")[0] for commit in RELEASED[:RELEASED.index("db285af2")]
               for line in lost(RECORDED[commit]["interface"], RECORDED["db285af2"]["interface"], commit)}
    assert {line.partition(": was ")[0] for line in CONTRADICTED} <= changed


@pytest.mark.parametrize(("command", "name"), CALLS)
def test_released_output_is_still_there(command: str, name: str) -> None:
    """A scene that no record has yet is played too, so that it works when the next release is recorded."""
    assert name in SCENES.get(command, {}), f"{command}: the recorded scene {name!r} is gone from scenes.py"
    now = output(command, SCENES[command][name])
    missed = [line for commit, record in RECORDED.items()
              for line in lost(record["outputs"].get(command, {}).get(name, {}), now, f"{commit}: {command}")]
    assert not missed, "\n".join(missed)


def test_every_command_has_a_scene_in_which_it_succeeds() -> None:
    success = {"kc-fence-peer": 5}  # DRBD's code for an unreachable peer; this command never exits with 0
    assert not [command for command in COMMANDS
                if success.get(command, 0) not in {scene.status for scene in SCENES.get(command, {}).values()}]


def test_every_release_has_a_record_with_all_its_commands_and_modules() -> None:
    assert set(RECORDED) == set(RELEASED)
    for commit, record in RECORDED.items():
        commands = history.git("ls-tree", "--name-only", f"{commit}:bin").decode().split()
        modules = history.git("grep", "-l", "^def main", commit, "ansible/plugins/modules").decode().split()
        assert {command for command, scenes in record["outputs"].items() if scenes} == set(commands), commit
        assert {*commands, *(f"module {Path(file).stem}" for file in modules)} <= set(record["interface"]), commit


def test_every_record_is_as_it_was_first_committed() -> None:
    added = history.git("log", "--full-history", "--diff-filter=A", "--no-renames", "--raw", "--format=", "--",
                        str(RECORDS)).decode().splitlines()
    first = {path: blob for *_, blob, _, path in map(str.split, filter(None, added))}  # the oldest commit comes last
    assert first, "git knows no record"
    for path, blob in first.items():
        is_same = (ROOT / path).exists() and (ROOT / path).read_bytes() == history.git("show", blob)
        assert is_same, f"a record is never changed; mend the product, and type: git show {blob} > {path}"


def test_manual_promises_no_internal_state_file_that_is_newer_than_0_5() -> None:
    """The next record would keep it for good. Name it under "All other files" instead."""
    heads = re.findall(r"^\.It Pa (.*)", text("man/kisscluster-state.5").partition(".Ss Internal files")[2], re.M)
    promised = {name for head in heads for name in head.split(" , ")}
    assert promised and promised <= set().union(*RECORDED["2974fc89"]["interface"]["state"].values())


def test_the_version_is_higher() -> None:
    """An upgrade installs only what is newer, and an administrator asks each node what it has."""
    last = RECORDED[RELEASED[-1]]["version"]
    assert is_newer(VERSION, last), f"{last} is released, and this is {VERSION}: begin a new entry in debian/changelog"


@pytest.mark.parametrize(("old", "new", "missed"), [
    ({"a": 1}, {"a": 1, "b": 2}, []),
    ({"a": 1, "b": {"c": 2}}, {"b": {}}, ["x: a is gone", "x: b: c is gone"]),
    ({"a": 30}, {"a": 10}, ["x: a: was 30, is 10"]),
    ({"words": ["on", "off"]}, {"words": ["on", "status"]}, ["x: words: off is gone"]),
    ({"needs": ["a", "b"]}, {"needs": ["b", "c"]}, ["x: needs: c is new"]),
    ({"a": ["b"]}, {"a": "b"}, ["x: a: was ['b'], is 'b'"]),
])
def test_what_is_missed(old: Any, new: Any, missed: list[str]) -> None:
    assert list(lost(old, new, "x")) == missed
