"""The two promises: the last release's interface is still there, and every release's stored data mean the same."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kisscluster import VERSION
from kisscluster.cluster.heartbeat.protocol import unseal
from tests.lab import history
from tests.lab.package import RELEASED
from tests.lint.project import COMMANDS, ROOT
from tests.released import offer
from tests.released.outputs import output
from tests.released.record import INTERFACE, STORED, read
from tests.released.scenes import SCENES

[(LAST, PROMISED)] = read(INTERFACE).items()
DATA = read(STORED)
CALLS = sorted({(command, name) for outputs in (SCENES, PROMISED["outputs"])
                for command, scenes in outputs.items() for name in scenes})
# 26c90a7 and all from 0.2 on read these files the other way: a fence command must succeed, unless a limit is set
CONTRADICTED = {f"f08fbe7: configuration {sample}: fence_timeout: was 30.0, is None"
                for sample in ("highest", "lowest", "plain")}
# debian/NEWS gives the upgrade step for these
ANNOUNCED = {f"{command}: options: --scratch: was {old!r}, is ''" for command, old in
             {"kc-backup": "/var/tmp", "kc-prove": "/var/tmp", "kc-restore": "/var/tmp", "kc-snapshot": None}.items()}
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


# The last release's interface


@pytest.mark.parametrize("part", sorted(PROMISED["parts"].keys() - {"state"}))
def test_interface_of_the_last_release_is_still_there(part: str) -> None:
    find = offer.interface().get(part)
    assert find, f"{part} is gone"
    missed = [line for line in lost(PROMISED["parts"][part], find(), part) if line not in ANNOUNCED]
    assert not missed, "\n".join(missed)


def test_links_has_the_words_of_the_last_release() -> None:
    """tests/lint/test_state_names.py looks for the record's state files in the catalogue."""
    assert not list(lost(PROMISED["parts"]["state"]["links"], offer.state()["links"], "links"))


@pytest.mark.parametrize(("command", "name"), CALLS)
def test_output_of_the_last_release_is_still_there(command: str, name: str) -> None:
    """A scene that the record lacks is played too, so that it works when the next release is recorded."""
    assert name in SCENES.get(command, {}), f"{command}: the recorded scene {name!r} is gone from scenes.py"
    promised = PROMISED["outputs"].get(command, {}).get(name, {})
    missed = list(lost(promised, output(command, SCENES[command][name]), command))
    assert not missed, "\n".join(missed)


def test_heartbeat_of_the_last_release_is_read_whole() -> None:
    sample = PROMISED["heartbeat"]
    heard = unseal(sample["secret"].encode(), bytes.fromhex(sample["datagram"]))
    assert heard and {name: getattr(heard, name) for name in sample["fields"]} == sample["fields"]


def test_every_command_has_a_scene_in_which_it_succeeds() -> None:
    success = {"kc-fence-peer": 5}  # DRBD's code for an unreachable peer; this command never exits with 0
    assert not [command for command in COMMANDS
                if success.get(command, 0) not in {scene.status for scene in SCENES.get(command, {}).values()}]


# Every release's stored data


@pytest.fixture(scope="module")
def samples(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """The input files from which each record was made."""
    return {commit: history.extract(f"{record['samples']}:tests/released/samples", tmp_path_factory.mktemp("samples"))
            for commit, record in DATA.items()}


@pytest.mark.parametrize("part", sorted({part for record in DATA.values() for part in record["parts"]}))
def test_stored_data_of_every_release_are_read_as_before(part: str, samples: dict[str, Path]) -> None:
    missed: list[str] = []
    for commit, record in DATA.items():
        if part in record["parts"]:
            find = offer.stored(samples[commit]).get(part)
            assert find, f"{commit}: {part} is gone"
            missed += lost(record["parts"][part], find(), f"{commit}: {part}")
    broken = [line for line in missed if line not in CONTRADICTED]
    assert not broken, "\n".join(broken)


# The records themselves


def test_last_release_has_a_record_of_its_interface_and_every_release_one_of_its_data() -> None:
    assert (LAST, set(DATA)) == (RELEASED[-1], set(RELEASED))
    commands = set(history.git("ls-tree", "--name-only", f"{LAST}:bin").decode().split())
    assert {command for command, scenes in PROMISED["outputs"].items() if scenes} == commands
    assert commands <= PROMISED["parts"].keys()


def test_every_record_is_as_it_was_first_committed() -> None:
    files = [*INTERFACE.glob("*.yml"), *STORED.glob("*.yml")]
    added = history.git("log", "--full-history", "--diff-filter=A", "--no-renames", "--raw", "--format=", "--",
                        *map(str, files)).decode().splitlines()
    first = {path: blob for *_, blob, _, path in map(str.split, filter(None, added))}  # the oldest commit comes last
    assert first, "git knows no record"
    for path, blob in first.items():
        is_same = (ROOT / path).read_bytes() == history.git("show", blob)
        assert is_same, f"a record is never changed; mend the product, and type: git show {blob} > {path}"


def test_the_version_is_higher() -> None:
    """An upgrade installs only what is newer, and an administrator asks each node what it has."""
    last = PROMISED["version"]
    is_newer = subprocess.run(["dpkg", "--compare-versions", VERSION, "gt", last]).returncode == 0
    assert is_newer, f"{last} is released, and this is {VERSION}: begin a new entry in debian/changelog"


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
