"""What `import` takes for an image, and that its copy is exact. The files are made by the real programs."""

from __future__ import annotations

import random
import subprocess
from pathlib import Path

import pytest

from kisscluster.images.api import Request, examine, pieces
from kisscluster.images.archives import no_image
from tests.unit.images.asked import refusal, refusals

MIB = 1 << 20
RAW_DISK = bytes(510) + b"\x55\xaa" + random.Random(1).randbytes(MIB) + bytes(MIB) + b"end".ljust(MIB // 2 - 512, b".")
FLAT = "qemu-img convert -O vmdk -o subformat=monolithicFlat disk.raw shop.vmdk"
# As ESXi has it; qemu-img writes a descriptor of Workstation's kind
ESXI = f"""{FLAT}; sed -i 's/monolithicFlat/vmfs/; s/FLAT \\(".*"\\) 0/VMFS \\1/' shop.vmdk"""
SNAPSHOT = "qemu-img create -q -f vmdk -b shop.vmdk -F vmdk shop-000001.vmdk"
SECOND_SNAPSHOT = "qemu-img create -q -f vmdk -b shop-000001.vmdk -F vmdk shop-000002.vmdk"


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    made = tmp_path / "it's here"
    made.mkdir()
    (made / "disk.raw").write_bytes(RAW_DISK)
    return made


def shell(folder: Path, line: str) -> None:
    done = subprocess.run(["sh", "-ec", line], cwd=folder, capture_output=True, text=True)
    if done.returncode == 127:
        pytest.skip(done.stderr)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(("name", "pack", "result"), [
    ("shop.img.gz", "gzip < disk.raw >", "shop.img"), ("shop.img.xz", "xz -0 < disk.raw >", "shop.img"),
    ("shop.zst", "zstd < disk.raw >", "shop"), ("shop.qcow2", "gzip < disk.raw >", "shop.qcow2.unpacked"),
    ("shop.ova", "tar -c --format=ustar disk.raw >", "disk.raw"), ("shop.raw", "tar -c disk.raw >", "disk.raw"),
    ("shop.zip", "z() { python3 -m zipfile -c $1 disk.raw; }; z", "disk.raw")])
def test_an_archive_is_refused_with_the_command_that_unpacks_it(
        folder: Path, name: str, pack: str, result: str) -> None:
    shell(folder, f"{pack} {name}; rm disk.raw")
    why = refusal(folder / name)
    assert "expected an image. Unpack it" in why
    assert refusal(folder / name, "raw") == ("" if name.endswith(".raw") else why)
    shell(folder.parent, why.rpartition(": ")[2])
    assert (folder / result).read_bytes() == RAW_DISK and not refusal(folder / result)


@pytest.mark.parametrize(("name", "pack", "read"), [
    ("qemu-100.vma.zst", "zstd", "zstd -dc"), ("backup", "gzip", "gzip -dc"), ("qemu-100.vma", "cat", "cat")])
def test_a_backup_of_proxmox_is_refused(folder: Path, name: str, pack: str, read: str) -> None:
    shell(folder, f"printf 'VMA\\000' | cat - disk.raw | {pack} > {name}")
    assert refusal(folder / name).endswith(f"on Proxmox: {read} < {name} | vma extract - images")


def test_a_backup_of_proxmox_is_known_by_its_name_if_zstd_is_missing() -> None:
    assert "vma extract" in no_image("/srv/a.vma.zst", b"\x28\xb5\x2f\xfd", b"")


@pytest.mark.parametrize("make", ["truncate -s 1M", "yes | head -c 4096 >"])
def test_raw_file_without_known_content_needs_an_explicit_format(folder: Path, make: str) -> None:
    shell(folder, f"{make} shop.raw")
    assert refusal(folder / "shop.raw").endswith(f'If it is one, write {{file: "{folder}/shop.raw", format: raw}}')
    assert not refusal(folder / "shop.raw", "raw")


@pytest.mark.parametrize(("name", "refused"), [("disk1.raw", False), ("disk1.img", True)])
def test_second_disk_of_a_backup_may_be_empty(folder: Path, name: str, refused: bool) -> None:
    shell(folder, f"truncate -s 1M {name}")
    files = [str(folder / "disk.raw"), str(folder / name)]
    assert any(refusals(*files)) == refused


def test_file_system_needs_no_partition_table(folder: Path) -> None:
    shell(folder, "/sbin/mkfs.ext4 -q shop.img 2M")
    assert not refusal(folder / "shop.img")


@pytest.mark.parametrize(("make", "name", "why"), [
    (f"{ESXI}; rm shop-flat.vmdk", "shop.vmdk", "shop-flat.vmdk, which is missing"),
    (f"{ESXI}; truncate -s 1M shop-flat.vmdk", "shop.vmdk", f"expected at least {len(RAW_DISK)}: copy it again"),
    (f"{FLAT}; {SNAPSHOT}; truncate -s 1M shop-flat.vmdk", "shop-000001.vmdk", "copy it again"),
    (f"{ESXI}; {SNAPSHOT}", "shop.vmdk", "shop-000001.vmdk has newer data"),
    (f"{ESXI}; {SNAPSHOT}", "shop-flat.vmdk", "shop-000001.vmdk has newer data"),
    (f"{ESXI}; {SNAPSHOT}; {SECOND_SNAPSHOT}", "shop-000001.vmdk", "shop-000002.vmdk has newer data"),
    (f"{ESXI}; {SNAPSHOT}; {SECOND_SNAPSHOT}; rm shop.vmdk", "shop-000002.vmdk", "/shop.vmdk, which is missing"),
    ("printf COWD > shop-000001-delta.vmdk", "shop-000001-delta.vmdk", "only the changes since a snapshot")])
def test_vmdk_with_missing_truncated_or_outdated_files_is_refused(folder: Path, make: str, name: str, why: str) -> None:
    shell(folder, make)
    assert why in refusal(folder / name)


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
def test_image_is_copied_past_the_page_cache(tmp_path: Path, piece_size: int) -> None:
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


def test_large_image_has_at_most_a_hundred_pieces(folder: Path) -> None:
    for size in ((100 << 30) + 512, 16 << 40):
        found = pieces(examine(Request(str(folder / "disk.raw")))._replace(size=size), "/b")
        assert len(found) == 100 and sum(piece.size for piece in found) == size
