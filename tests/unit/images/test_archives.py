"""Archives and backups are refused as images, with the command that unpacks them. The real programs make them."""

from __future__ import annotations

from pathlib import Path

import pytest

from kisscluster.images.archives import no_image
from tests.unit.images.folders import RAW_DISK, shell
from tests.unit.images.refusals import refusal


@pytest.mark.parametrize(("name", "pack", "result"), [
    ("shop.img.gz", "gzip < disk.raw >", "shop.img"), ("shop.img.xz", "xz -0 < disk.raw >", "shop.img"),
    ("shop.zst", "zstd < disk.raw >", "shop"), ("shop.qcow2", "gzip < disk.raw >", "shop.qcow2.unpacked"),
    ("shop.ova", "tar -c --format=ustar disk.raw >", "disk.raw"), ("shop.raw", "tar -c disk.raw >", "disk.raw"),
    ("shop.zip", "z() { python3 -m zipfile -c $1 disk.raw; }; z", "disk.raw")])
def test_archive_given_as_a_disk_image_is_refused_with_the_command_that_unpacks_it(
        folder: Path, name: str, pack: str, result: str) -> None:
    shell(folder, f"{pack} {name}; rm disk.raw")
    why = refusal(folder / name)
    assert "expected an image. Unpack it" in why
    assert refusal(folder / name, "raw") == ("" if name.endswith(".raw") else why)
    shell(folder.parent, why.rpartition(": ")[2])
    assert (folder / result).read_bytes() == RAW_DISK and not refusal(folder / result)


@pytest.mark.parametrize(("name", "pack", "read"), [
    ("qemu-100.vma.zst", "zstd", "zstd -dc"), ("backup", "gzip", "gzip -dc"), ("qemu-100.vma", "cat", "cat")])
def test_proxmox_backup_given_as_a_disk_image_is_refused_with_the_command_that_extracts_it(
        folder: Path, name: str, pack: str, read: str) -> None:
    shell(folder, f"printf 'VMA\\000' | cat - disk.raw | {pack} > {name}")
    assert refusal(folder / name).endswith(f"on Proxmox: {read} < {name} | vma extract - images")


def test_compressed_proxmox_backup_is_recognised_by_its_file_name_if_zstd_is_missing() -> None:
    assert "vma extract" in no_image("/srv/a.vma.zst", b"\x28\xb5\x2f\xfd", b"")
