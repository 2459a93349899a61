"""Without -m, pytest takes only the short tests from a folder. A file or a test that is named runs in any case."""

from __future__ import annotations

import pytest

DESELECTED = pytest.StashKey[int]()


@pytest.hookimpl(trylast=True)  # tests/virtual adds its marks in this hook
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.markexpr or "-m" in config.invocation_params.args:
        return
    named = {(config.invocation_params.dir / word.partition("::")[0]).resolve() for word in config.args}
    slow = {item for item in items if _is_slow(item) and item.path.resolve() not in named}
    items[:] = [item for item in items if item not in slow]
    config.hook.pytest_deselected(items=list(slow))
    config.stash[DESELECTED] = len(slow)


def _is_slow(item: pytest.Item) -> bool:
    return any(mark.name in ("long", "hours") for mark in item.iter_markers())


def pytest_report_collectionfinish(config: pytest.Config) -> list[str]:
    count = config.stash.get(DESELECTED, 0)
    return [f"deselected as long or hours: {count}. To run them, name their files, or add -m ''."] if count else []
