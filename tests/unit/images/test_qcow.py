"""The end of a qcow2 file. test_formats.py and test_layout.py have truncated images of these formats."""

from __future__ import annotations

from pathlib import Path

import pytest

from kisscluster.images.api import DAMAGED_BACKUP, Content, backup_refusal, read_layout
from tests.unit.images.samples import DISK, sh


@pytest.mark.parametrize("options", ["compression_type=zlib", "compression_type=zstd", "compat=0.10"])
def test_qcow2_backup_that_ends_within_a_sector_is_not_taken_for_truncated(tmp_path: Path, options: str) -> None:
    """Only qemu-img convert pads the last compressed cluster."""
    (tmp_path / "data").write_bytes(DISK[-(64 << 10) :])
    sh(f"qemu-img create -qf qcow2 -o {options} disk0 1M; qemu-io -c 'write -c -s data 64k 64k' disk0")(tmp_path)
    whole, found = (tmp_path / "disk0").stat().st_size, []
    assert whole % 512 > 8
    with (tmp_path / "disk0").open("r+b") as stream:
        for length in (whole, whole - 8):
            stream.truncate(length)
            found.append(backup_refusal(read_layout(Content(stream.fileno()), "qcow2"), length))
    assert found == ["", DAMAGED_BACKUP]
