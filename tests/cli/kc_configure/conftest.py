"""A fresh pair for each test of kc-configure."""

from pathlib import Path

import pytest

from tests.cli.configure_pair import ConfigurePair


@pytest.fixture
def pair(tmp_path: Path) -> ConfigurePair:
    return ConfigurePair(tmp_path)
