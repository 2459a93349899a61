"""The commands that copy an image, and what they print if the copy fails."""

from __future__ import annotations

import os
import struct
import subprocess
from pathlib import Path

import pytest

from kisscluster.images import rules
from kisscluster.images.api import Request, examine, pieces
from tests.unit.images.folders import ESXI, RAW_DISK, SECOND_SNAPSHOT, SNAPSHOT, shell
from tests.unit.images.refusals import refusal
from tests.unit.images.samples import DISK, MIB, SIZE, made, patch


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


def test_copying_a_damaged_image_fails_with_a_one_line_error(tmp_path: Path) -> None:
    image = made(tmp_path, "qcow2 zlib")
    patch(image, image.stat().st_size - 70_000, b"\xff" * 50_000)
    assert error(command(image)).startswith(f"{image} could not be copied. If it is damaged, copy it again: qemu-img: ")


@pytest.mark.parametrize("change", ["cut", "written"])
def test_copying_an_image_fails_if_its_data_file_changes_after_the_check(tmp_path: Path, change: str) -> None:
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


def test_virtualbox_vhd_is_copied_whole_and_not_cut_down_to_whole_cylinders(tmp_path: Path) -> None:
    """QEMU does that to the disks of VirtualBox."""
    image = made(tmp_path, "vhd")
    footer = bytearray(image.read_bytes()[:512])
    footer[28:32], footer[56:60], footer[64:68] = b"vbox", struct.pack(">HBB", 60, 4, 17), bytes(4)
    struct.pack_into(">I", footer, 64, ~sum(footer) & 0xFFFFFFFF)
    patch(image, 0, bytes(footer))
    subprocess.run(command(image), check=True)
    assert (tmp_path / "disk").read_bytes() == DISK


@pytest.mark.needs("root")
@pytest.mark.parametrize(("sample", "form"), [("raw", ""), ("raw", "raw"), ("qcow2", "qcow2")])
def test_image_on_a_block_device_is_copied_to_the_guests_disk(tmp_path: Path, sample: str, form: str) -> None:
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


@pytest.mark.parametrize("least", [MIB, 1 << 30], ids=["in pieces", "at once"])
@pytest.mark.parametrize(("make", "name"), [
    ("true", "disk.raw"), ("qemu-img convert -c -O qcow2 disk.raw shop.qcow2", "shop.qcow2"), (ESXI, "shop.vmdk"),
    ("qemu-img convert -O vmdk -o subformat=streamOptimized disk.raw shop.vmdk", "shop.vmdk"),
    ("qemu-img convert -O vhdx disk.raw shop.vhdx", "shop.vhdx"),
    (f"{ESXI}; {SNAPSHOT}; {SECOND_SNAPSHOT}; "
     "for to in disk.raw shop-000002.vmdk; do qemu-io -c 'write -P 7 1M 1k' $to; done",
     "shop-000002.vmdk")], ids=["raw", "qcow2", "flat", "streamOptimized", "vhdx", "snapshots"])
def test_copy_equals_the_image_in_each_format(folder: Path, make: str, name: str, least: int) -> None:
    """The disk is larger than the image, and is not empty."""
    shell(folder, make)
    disk = folder / "disk"
    assert not refusal(folder / name)
    disk.write_bytes(b"!" * 4 * MIB)
    found = pieces(examine(Request(str(folder / name))), str(disk), least)
    assert len(found) == (3 if least == MIB else 1) and sum(piece.size for piece in found) == len(RAW_DISK)
    for piece in found:
        subprocess.run(piece.argv, check=True)
    assert disk.read_bytes() == (folder / "disk.raw").read_bytes().ljust(4 * MIB, b"!")


@pytest.mark.parametrize("piece_size", [MIB, 2 * MIB])
def test_copying_an_image_bypasses_the_page_cache_of_the_target_disk(tmp_path: Path, piece_size: int) -> None:
    """Otherwise a write that fails later would go unnoticed."""
    if subprocess.run(["stat", "-fc", "%T", tmp_path], capture_output=True, text=True).stdout == "tmpfs\n":
        pytest.skip("a tmpfs is all page cache")
    image, disk = tmp_path / "image", tmp_path / "disk"
    image.write_bytes(b"a disk".ljust(2 * MIB, b"\n"))
    with disk.open("wb") as stream:
        stream.truncate(2 * MIB)
    for piece in pieces(examine(Request(str(image), "raw", named=True)), str(disk), piece_size):
        subprocess.run(piece.argv, check=True)
    assert subprocess.run(["fincore", "-no", "PAGES", disk], capture_output=True, text=True).stdout.strip() == "0"
    assert disk.read_bytes() == image.read_bytes()


def test_large_image_is_copied_in_at_most_a_hundred_pieces(folder: Path) -> None:
    for size in ((100 << 30) + 512, 16 << 40):
        found = pieces(examine(Request(str(folder / "disk.raw")))._replace(size=size), "/b")
        assert len(found) == 100 and sum(piece.size for piece in found) == size
