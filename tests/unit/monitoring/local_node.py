"""node1 of a pair, with empty folders for its state files."""

from pathlib import Path

from kisscluster.base.state import State
from kisscluster.cluster.observe.state_files import LocalNode
from tests.unit.monitoring.doctor.configs import config


def local_node(folder: Path) -> LocalNode:
    return LocalNode(State(str(folder / "run")), State(str(folder / "lib")), config())
