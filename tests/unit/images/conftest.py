"""A folder with a raw disk."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.unit.images.folders import RAW_DISK


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    made = tmp_path / "it's here"
    made.mkdir()
    (made / "disk.raw").write_bytes(RAW_DISK)
    return made
