"""A correctly installed node for each test of kc-doctor."""

from pathlib import Path

import pytest

from tests.cli.doctor_node import DoctorNode


@pytest.fixture
def doctor(tmp_path: Path) -> DoctorNode:
    return DoctorNode(tmp_path)
