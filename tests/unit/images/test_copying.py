"""The commands that copy an image, and what they print if the copy fails."""

from __future__ import annotations

import os
import struct
import subprocess
from pathlib import Path

import pytest

from kisscluster.images import rules
from kisscluster.images.api import Request, examine, pieces
from tests.unit.images.samples import DISK, SIZE, made, patch


def command(image: Path, form: str = "") -> list[str]:
    source, disk = examine(Request(str(image), form, bool(form))), image.parent.with_name("disk")
    assert not rules.refusal(source)
    disk.write_bytes(bytes(SIZE))
    (piece,) = pieces(source, str(disk))
    return piece.argv


def error(argv: list[str]) -> str:
    done = subprocess.run(argv, capture_output=True, text=True)
    assert done.returncode == 1 and "\n" not in done.stderr
    return done.stderr


def test_damaged_data_fails_the_copy_with_one_line(tmp_path: Path) -> None:
    image = made(tmp_path, "qcow2 zlib")
    patch(image, image.stat().st_size - 70_000, b"\xff" * 50_000)
    assert error(command(image)).startswith(f"{image} could not be copied. If it is damaged, copy it again: qemu-img: ")


@pytest.mark.parametrize("change", ["cut", "written"])
def test_a_file_that_changes_after_its_check_fails_the_copy(tmp_path: Path, change: str) -> None:
    image = made(tmp_path, "vmdk flat")
    data = image.with_name("shop-flat.vmdk")
    os.utime(data, ns=(5, 5))
    argv = command(image)
    subprocess.run(argv, check=True)
    if change == "cut":
        os.truncate(data, 4096)
        os.utime(data, ns=(5, 5))
    else:
        patch(data, 4096, b"new")
    assert error(argv).startswith(f"{image} changed while it was copied: wait until it is complete")


def test_a_vhd_is_not_cut_down_to_whole_cylinders(tmp_path: Path) -> None:
    """QEMU does that to the disks of VirtualBox."""
    image = made(tmp_path, "vhd")
    footer = bytearray(image.read_bytes()[:512])
    footer[28:32], footer[56:60], footer[64:68] = b"vbox", struct.pack(">HBB", 60, 4, 17), bytes(4)
    struct.pack_into(">I", footer, 64, ~sum(footer) & 0xFFFFFFFF)
    patch(image, 0, bytes(footer))
    subprocess.run(command(image), check=True)
    assert (tmp_path / "disk").read_bytes() == DISK


@pytest.mark.parametrize(("sample", "form"), [("raw", ""), ("raw", "raw"), ("qcow2", "qcow2")])
def test_a_block_device_is_copied(tmp_path: Path, sample: str, form: str) -> None:
    image = made(tmp_path, sample)
    attached = subprocess.run(["/sbin/losetup", "-rf", "--show", image], capture_output=True, text=True)
    if attached.returncode:
        pytest.skip(attached.stderr)
    device, link = attached.stdout.strip(), tmp_path / "vg0/shop"
    try:
        link.parent.mkdir()
        link.symlink_to(device)
        subprocess.run(command(link, form), check=True)
        assert (tmp_path / "disk").read_bytes() == DISK
        assert ("it looks like qcow2" in rules.refusal(examine(Request(str(link))))) == (sample == "qcow2")
    finally:
        subprocess.run(["/sbin/losetup", "-d", device], check=True)
