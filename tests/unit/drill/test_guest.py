"""The drill's guest."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from kisscluster.drill import guest


@pytest.mark.needs("as")
def test_boot_sector_of_the_drills_guest_matches_its_assembler_source(tmp_path: Path) -> None:
    source = Path(guest.__file__).with_suffix(".s")
    (line,) = [line for line in source.read_text().splitlines() if line.startswith("#   as ")]
    (tmp_path / "guest.s").write_text(source.read_text())
    subprocess.run(line[1:], shell=True, cwd=tmp_path, check=True)
    assert (tmp_path / "guest.bin").read_bytes() == guest.CODE
