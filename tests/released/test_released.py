"""What was released is still there: nothing of released.yml is gone, is called otherwise, or has become stricter."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from tests.released.offer import PARTS, released

RELEASED = released()
VERSION = RELEASED.pop("version")
# of these there may only be fewer; of everything else only more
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


def test_the_version_is_higher() -> None:
    """An upgrade installs only what is newer, and an administrator asks each node what it has."""
    now = PARTS["version"]()
    higher = subprocess.run(["dpkg", "--compare-versions", now, "gt", VERSION]).returncode == 0
    assert higher, f"{VERSION} is released, and this calls itself {now}: begin a new entry in debian/changelog"


@pytest.mark.parametrize("part", RELEASED)
def test_it_is_still_there(part: str) -> None:
    assert part in PARTS, f"{part} is gone"
    missed = list(lost(RELEASED[part], PARTS[part](), part))
    assert not missed, "\n".join(missed)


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
