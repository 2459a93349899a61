"""Which make target a test belongs to. Its folder and its marks decide.

Without -m, pytest takes the tests of `make test`. It also takes the long tests of a long folder that is named, and
everything in a file that is named.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path

import pytest

TESTS = Path(__file__).resolve().parents[1]
LONG_FOLDERS = {TESTS / name for name in (
    "container", "lab", "life", "net", "plugins", "runner", "stock", "virtual",
    "cli/kc_backup", "cli/kc_prove", "cli/kc_restore", "cli/kc_snapshot", "cli/pages",  # most start a real QEMU
)}
MARKS = ("rare", "hours", "long")  # of several, the first counts
DESELECTED = pytest.StashKey[int]()


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Each worker of `make test` would import those folders for nothing."""
    if collection_path in LONG_FOLDERS and not _selects_by_mark(config):
        return not any(path.is_relative_to(collection_path) for path in _named(config)) or None
    return None


def pytest_itemcollected(item: pytest.Item) -> None:
    """An emulated machine takes a minute for what a container does in a second, so its default is the last target."""
    if (folder := _long_folder(item.path)) and not _mark(item):
        item.add_marker("rare" if folder.name == "virtual" else "long")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if _selects_by_mark(config):
        return
    named = _named(config)
    slow = {item for item in items
            if item.path not in named and _mark(item) != ("long" if _long_folder(item.path) else "")}
    items[:] = [item for item in items if item not in slow]
    config.hook.pytest_deselected(items=list(slow))
    config.stash[DESELECTED] = len(slow)


def pytest_report_collectionfinish(config: pytest.Config) -> list[str]:
    count = config.stash.get(DESELECTED, 0)
    return [f"deselected as slow: {count}. To run them, name their files, or add -m ''."] if count else []


def _selects_by_mark(config: pytest.Config) -> bool:
    return bool(config.option.markexpr) or "-m" in config.invocation_params.args


def _named(config: pytest.Config) -> set[Path]:
    return {(config.invocation_params.dir / word.partition("::")[0]).resolve() for word in config.args}


@cache
def _long_folder(file: Path) -> Path | None:
    return next((folder for folder in file.parents if folder in LONG_FOLDERS), None)


def _mark(item: pytest.Item) -> str:
    names = {mark.name for mark in item.iter_markers()}
    return next((name for name in MARKS if name in names), "")
