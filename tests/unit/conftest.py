"""What all unit tests share."""

from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from tests.unit.files_node import FilesNode

# Hypothesis gets no time limits, because it would take a busy machine for a slow test.
settings.register_profile("on any machine", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("on any machine")


@pytest.fixture
def node1(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FilesNode:
    return FilesNode(tmp_path, monkeypatch)
