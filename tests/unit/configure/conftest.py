from pathlib import Path

import pytest

from tests.unit.configure.model import Pair


@pytest.fixture
def pair(tmp_path: Path) -> Pair:
    return Pair(tmp_path)
