"""Raw images, which record no length of their own."""

from __future__ import annotations

import os
import struct
import subprocess
from pathlib import Path

import pytest

from tests.unit.images.folders import shell
from tests.unit.images.refusals import refusal, refusals
from tests.unit.images.samples import MIB, SECTOR, mbr, sh


def gpt(sector: int, last: int) -> bytes:
    header = b"EFI PART".ljust(72, b"\0") + struct.pack("<QII", 2, 4, 128)
    entry = b"t" * 32 + struct.pack("<QQ", 34, last)
    return mbr(0xFFFFFFFF, 0xEE).ljust(sector, b"\0") + header.ljust(sector, b"\0") + bytes(128) + entry


@pytest.mark.parametrize("head", [mbr(4095), gpt(512, 4095), gpt(4096, 511), b"XFSB" + struct.pack(">IQ", 4096, 512),
                                  b""], ids=["MBR", "GPT", "GPT with 4 KiB", "XFS", "ext4"])
def test_raw_image_shorter_than_its_partitions_or_file_system_is_refused(tmp_path: Path, head: bytes) -> None:
    """The printed command is the way out for a disk that was always too small."""
    image = tmp_path / "it's.img"
    image.write_bytes(head.ljust(2 * MIB, b"\0"))
    if not head:
        subprocess.run(["/sbin/mkfs.ext4", "-q", image], check=True, capture_output=True)
    assert not refusal(image, "raw")
    os.truncate(image, 2 * MIB - SECTOR)
    why = refusal(image, "raw")
    assert f"need {2 * MIB}: copy it again" in why
    sh(why.rpartition("run: ")[2])(tmp_path)
    assert not refusal(image, "raw")


@pytest.mark.parametrize("head", [b"Disk error\r\n".ljust(510, b"e") + b"\x55\xaa", mbr(50000, 0xA5, 0), mbr(9999, 0)],
                         ids=["boot sector", "dummy partition", "unused entry"])
def test_raw_image_with_boot_code_or_a_dummy_partition_entry_is_not_taken_for_truncated(
        tmp_path: Path, head: bytes) -> None:
    (tmp_path / "shop.img").write_bytes(head.ljust(MIB, b"\0"))
    assert not refusal(tmp_path / "shop.img")


@pytest.mark.parametrize("make", ["truncate -s 1M", "yes | head -c 4096 >"])
def test_raw_file_without_known_content_needs_an_explicit_format(folder: Path, make: str) -> None:
    shell(folder, f"{make} shop.raw")
    assert refusal(folder / "shop.raw").endswith(f'If it is one, write {{file: "{folder}/shop.raw", format: raw}}')
    assert not refusal(folder / "shop.raw", "raw")


@pytest.mark.parametrize(("name", "refused"), [("disk1.raw", False), ("disk1.img", True)])
def test_blank_second_raw_image_is_accepted_as_disk1_raw_but_refused_as_disk1_img(
        folder: Path, name: str, refused: bool) -> None:
    shell(folder, f"truncate -s 1M {name}")
    files = [str(folder / "disk.raw"), str(folder / name)]
    assert any(refusals(*files)) == refused


def test_raw_image_with_a_file_system_but_no_partition_table_is_accepted(folder: Path) -> None:
    shell(folder, "/sbin/mkfs.ext4 -q shop.img 2M")
    assert not refusal(folder / "shop.img")
