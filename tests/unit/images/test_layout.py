"""Large images: tables that lie well within the file are skipped, and a cut is still noticed."""

from __future__ import annotations

import os
import struct
from pathlib import Path

import pytest

from kisscluster.images.api import Content, read_layout
from kisscluster.images.layout import SPARSE_EXTENT, Blocks
from tests.unit.images.samples import KIB, MIB, SECTOR, patch, sesparse, sh


def is_cut(file: Path, kind: str = "") -> bool:
    with file.open("rb") as stream:
        content = Content(stream.fileno())
        return read_layout(content, kind).needed > content.length


def test_truncation_check_of_a_complete_qcow2_image_reads_only_its_last_table(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Walking all tables would add a minute to each backup and restore of 2 TB."""
    sh("qemu-img create -qf qcow2 -o preallocation=metadata disk 8G")(tmp_path)
    walked, length = list[int](), Blocks.length

    def counted(blocks: Blocks, number: int) -> int:
        walked.append(number)
        return length(blocks, number)

    monkeypatch.setattr(Blocks, "length", counted)
    assert not is_cut(tmp_path / "disk") and 0 < len(walked) <= 8192


@pytest.mark.parametrize(("kind", "flag"), [("qcow2", ""), ("qcow2", "-c"), ("qcow", ""), ("qed", ""), ("vmdk", "")])
def test_truncated_image_is_noticed_if_its_first_table_points_to_the_end_of_the_file(
        tmp_path: Path, kind: str, flag: str) -> None:
    writes = " ".join(f"-c 'write {flag} -P 7 {at} 64k'" for at in ("0", "3G", "3073M", "3074M", "1M"))
    sh(f"qemu-img create -qf {kind} disk 4G; qemu-io {writes} disk")(tmp_path)
    disk = tmp_path / "disk"
    assert not is_cut(disk)
    os.truncate(disk, len(disk.read_bytes().rstrip(b"\0")) - 8)
    assert is_cut(disk)


@pytest.mark.parametrize("grain", [4095, 4096, 9000])
def test_truncation_is_noticed_in_a_large_esxi_snapshot(tmp_path: Path, grain: int) -> None:
    delta = tmp_path / "delta"
    delta.write_bytes(sesparse(bytes(MIB)))
    patch(delta, 3 * SECTOR, struct.pack("<Q", 3 << 60 | grain % 4096 << 48 | grain >> 12))
    whole = 67 * SECTOR + (grain + 1) * 4 * KIB
    for length in (whole, whole - 1):
        os.truncate(delta, length)
        assert is_cut(delta, SPARSE_EXTENT) == (length < whole)
