"""The fixture for commands that run in the test's process."""

from pathlib import Path

import pytest

from kisscluster.base.state import State
from kisscluster.cluster.observe.state_files import LocalNode
from tests.unit.cluster.local_node import CONFIG, RecordingState


@pytest.fixture
def local(tmp_path: Path) -> LocalNode:
    (tmp_path / "conf").touch()
    config = CONFIG._replace(file=str(tmp_path / "conf"))
    return LocalNode(RecordingState(str(tmp_path / "run")), State(str(tmp_path / "lib")), config)
