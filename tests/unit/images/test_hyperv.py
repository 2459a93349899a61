"""Hyper-V's checkpoints and the other differencing disks, and the footer of a .vhd."""

from __future__ import annotations

import struct
from pathlib import Path
from uuid import UUID

import pytest

from kisscluster.configure.decide.definitions import Copy
from kisscluster.configure.observe import examine
from tests.unit.images.refusals import refusal
from tests.unit.images.samples import KIB, MIB, SECTOR, converted, made, sh

GUID = "11111111-2222-4333-8444-555555555555"


@pytest.mark.parametrize(("sample", "ending"), [("vhdx", "avhdx"), ("vhd", "AVHD")])
def test_hyper_v_disk_is_refused_if_a_checkpoint_with_newer_data_lies_beside_it(
        tmp_path: Path, sample: str, ending: str) -> None:
    image = made(tmp_path, sample)
    other = image.with_name(f"shop_2_{GUID}.{ending}")
    other.write_bytes(b"of another disk")
    assert not refusal(image)
    checkpoint = other.rename(image.with_name(f"shop_{GUID}.{ending}"))
    assert f"its snapshot {checkpoint} has newer data: delete the guest's checkpoints" in refusal(image)


def differencing_vhd(data: bytearray) -> None:
    for at in (0, len(data) - SECTOR):
        data[at + 60 : at + 68] = struct.pack(">II", 4, 0)
        struct.pack_into(">I", data, at + 64, ~sum(data[at : at + SECTOR]) & 0xFFFFFFFF)
    struct.pack_into("32s", data, SECTOR + 64, "shop.vhd".encode("utf-16-be"))


def differencing_vhdx(data: bytearray) -> None:
    table = data.index(b"metadata")
    (count,), (parameters,) = struct.unpack_from("<H", data, table + 10), struct.unpack_from("<I", data, table + 48)
    data[table + parameters + 4] |= 2
    key, value = "relative_path".encode("utf-16-le"), ".\\shop.vhdx".encode("utf-16-le")
    locator = struct.pack("<18xHIIHH", 1, 32, 32 + len(key), len(key), len(value)) + key + value
    kind = UUID("a8d35f2d-b30b-454d-abf7-d3d84834ab0c").bytes_le
    struct.pack_into("<H", data, table + 10, count + 1)
    struct.pack_into("<16sIII", data, table + 32 + 32 * count, kind, 128 * KIB, len(locator), 4)
    struct.pack_into("128s", data, table + 128 * KIB, locator)


def differencing_vdi(data: bytearray) -> None:
    data[76], data[424:440], data[392:408] = 4, data[392:408], UUID(GUID).bytes


@pytest.mark.parametrize(("sample", "name"), [("vhd", "child.vhd"), ("vhdx", "child.vhdx"), ("vdi", "Snapshots/a.vdi")])
def test_differencing_disk_and_its_parent_are_refused(tmp_path: Path, sample: str, name: str) -> None:
    image = made(tmp_path, sample)
    data, child = bytearray(image.read_bytes()), image.parent / name
    {"vhd": differencing_vhd, "vhdx": differencing_vhdx, "vdi": differencing_vdi}[sample](data)
    child.parent.mkdir(exist_ok=True)
    child.write_bytes(data)
    assert f"its snapshot {child} has newer data" in refusal(image)
    image.unlink()
    assert "it holds only the changes to " in refusal(child) and "which merges them" in refusal(child)


def test_disk_size_of_a_fixed_vhd_excludes_its_footer(tmp_path: Path) -> None:
    image = made(tmp_path, sh(f"truncate -s 4M ../disk.raw; {converted('vpc', '-o subformat=fixed,force_size=on')}"))
    found = examine("shop", Copy("import", 0, str(image), ""))
    assert (found.refusal, found.size) == ("", 4 * MIB)
