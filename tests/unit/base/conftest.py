"""The tests of base/ run on node1."""

import pytest


@pytest.fixture(autouse=True)
def on_node1(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KC_NODE", "node1")
