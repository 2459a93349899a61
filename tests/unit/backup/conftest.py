"""A node made of files, for the modules that read its state."""

import os
from pathlib import Path

import pytest

from tests.cli.node import FakeNode


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeNode:
    """Its stubs come first in PATH, so that no test runs the real ssh."""
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.environ['PATH']}")
    return FakeNode(tmp_path)
