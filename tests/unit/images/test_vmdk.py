"""VMware's disks: descriptors, extents and snapshots."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.unit.images.folders import ESXI, FLAT, RAW_DISK, SECOND_SNAPSHOT, SNAPSHOT, shell
from tests.unit.images.refusals import refusal
from tests.unit.images.samples import KIB, MIB, SECTOR, descriptor, made, mbr, patch


def test_vmdk_data_file_is_accepted_as_an_image_only_if_it_holds_the_whole_disk(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk split flat")
    first = image.with_name("shop-f001.vmdk")
    patch(first, 0, mbr(8))
    assert refusal(first).endswith(f"it is only a part of a disk: expected {image}")
    image.write_text(descriptor("vmfs", f'RW 2048 VMFS "{first.name}"'))
    assert not refusal(first)
    os.truncate(first, 64 * KIB)
    assert refusal(first).endswith(f"expected at least {MIB}: copy it again")


def test_split_vmdk_with_a_truncated_list_of_extents_is_refused(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk split flat")
    image.write_text(image.read_text().rpartition("RW ")[0])
    assert refusal(image).endswith("it is damaged or truncated: copy it again")


@pytest.mark.parametrize("line", ['RDONLY 8 FLAT "shop-f002.vmdk" 0', "RW 8 ZERO", 'RW 8 VMFSRDM "shop-rdm.vmdk"'])
def test_vmdk_with_an_extent_that_qemu_would_skip_is_refused(tmp_path: Path, line: str) -> None:
    image = made(tmp_path, "vmdk split flat")
    image.write_text(descriptor("twoGbMaxExtentFlat", line, 'RW 2048 FLAT "shop-f001.vmdk" 0'))
    assert refusal(image).endswith("cannot be checked: convert it to raw or qcow2")


def test_raw_device_mapping_is_refused_with_the_command_that_copies_it(tmp_path: Path) -> None:
    (tmp_path / "lun.vmdk").write_text(descriptor("vmfsPassthroughRawDeviceMap", 'RW 8 VMFSRDM "lun-rdmp.vmdk"'))
    assert "(RDM), and holds no data: on ESXi, run `vmkfstools -i lun.vmdk -d thin " in refusal(tmp_path / "lun.vmdk")


@pytest.mark.parametrize("line", ["RW\n8 FLAT", "RW +8 FLAT", "RW 8FLAT"])
def test_vmdk_with_a_malformed_extent_line_is_refused_as_damaged(tmp_path: Path, line: str) -> None:
    image = made(tmp_path, "vmdk flat")
    image.write_text(descriptor("monolithicFlat", 'RW 8 FLAT "shop-flat.vmdk" 0', f'{line} "../disk.raw" 0'))
    assert refusal(image).endswith("it is damaged or truncated: copy it again")


def test_sparse_vmdk_whose_embedded_descriptor_names_another_file_is_refused(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk sparse")
    patch(image, 12, bytes(8))
    patch(image, SECTOR, descriptor("monolithicFlat", 'RW 8 FLAT "../disk.raw" 0').encode() + b"\0")
    assert refusal(image).endswith("it is damaged or truncated: copy it again")


@pytest.mark.parametrize(("make", "name", "why"), [
    (f"{ESXI}; rm shop-flat.vmdk", "shop.vmdk", "shop-flat.vmdk, which is missing"),
    (f"{ESXI}; truncate -s 1M shop-flat.vmdk", "shop.vmdk", f"expected at least {len(RAW_DISK)}: copy it again"),
    (f"{FLAT}; {SNAPSHOT}; truncate -s 1M shop-flat.vmdk", "shop-000001.vmdk", "copy it again"),
    (f"{ESXI}; {SNAPSHOT}", "shop.vmdk", "shop-000001.vmdk has newer data"),
    (f"{ESXI}; {SNAPSHOT}", "shop-flat.vmdk", "shop-000001.vmdk has newer data"),
    (f"{ESXI}; {SNAPSHOT}; {SECOND_SNAPSHOT}", "shop-000001.vmdk", "shop-000002.vmdk has newer data"),
    (f"{ESXI}; {SNAPSHOT}; {SECOND_SNAPSHOT}; rm shop.vmdk", "shop-000002.vmdk", "/shop.vmdk, which is missing"),
    ("printf COWD > shop-000001-delta.vmdk", "shop-000001-delta.vmdk", "only the changes since a snapshot")])
def test_vmdk_is_refused_if_a_file_is_missing_or_truncated_or_a_vmware_snapshot_has_newer_data(
        folder: Path, make: str, name: str, why: str) -> None:
    shell(folder, make)
    assert why in refusal(folder / name)
