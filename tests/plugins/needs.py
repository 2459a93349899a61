"""Leave out the tests that this machine cannot run. In CI they fail."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.lab import host

TESTS = Path(__file__).resolve().parents[1]
FOLDERS = {TESTS / "container": "containers", TESTS / "lab": "containers", TESTS / "net": "networks",
           TESTS / "virtual": "networks"}


def require(need: str) -> None:
    """For fixtures and helpers. A test has the mark `needs` instead."""
    if reason := host.obstacle(need):
        if os.environ.get("CI"):
            pytest.fail(f"CI may leave out no test, but {reason}")
        pytest.skip(reason)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if need := FOLDERS.get(item.path.resolve().parent):
        require(need)
    for mark in item.iter_markers("needs"):
        require(*mark.args)
