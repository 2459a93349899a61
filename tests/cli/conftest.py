"""A fresh node for each test."""

import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.cli.node import FakeNode, is_root
from tests.cli.stores import Site


@pytest.fixture(autouse=True)
def utc(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """No hour comes twice there."""
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "UTC")
        time.tzset()
        yield
    time.tzset()


@pytest.fixture
def node(tmp_path: Path) -> FakeNode:
    return FakeNode(tmp_path)


@pytest.fixture
def site(node: FakeNode, kind: str) -> Iterator[Site]:
    """For tests with the parameter `kind`."""
    if not is_root():
        pytest.skip("needs root")
    with closing(Site(node, kind)) as found:
        yield found
