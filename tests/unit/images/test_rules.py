"""What kc-configure refuses as an image, with which cause and remedy, and what it must accept."""

from __future__ import annotations

import os
import struct
import subprocess
from pathlib import Path
from uuid import UUID

import pytest

from kisscluster.configure.decide.definitions import Copy
from kisscluster.configure.observe import examine
from tests.unit.images.asked import refusal
from tests.unit.images.samples import KIB, MIB, SECTOR, converted, descriptor, made, mbr, patch, sh

GUID = "11111111-2222-4333-8444-555555555555"


# Whole


@pytest.mark.parametrize(("sample", "name"), [
    ("raw", "shop.img"), ("qcow2", "shop.qcow2"), ("qcow2 zlib", "shop.qcow2"), ("vmdk sparse", "shop.vmdk"),
    ("vmdk stream", "shop.vmdk"), ("vmdk split sparse", "shop-s002.vmdk"), ("vmdk delta", "shop-delta.vmdk"),
    ("vdi", "shop.vdi"), ("vhd fixed", "shop.vhd"), ("qcow2 on qcow2", "base")])
def test_a_truncated_image_is_refused(tmp_path: Path, sample: str, name: str) -> None:
    image = made(tmp_path, sample)
    file = image.with_name(name)
    os.truncate(file, len(file.read_bytes().rstrip(b"\0")) * 9 // 10)
    assert f"{'it' if file == image else file} is damaged or truncated" in refusal(image)
    assert "copy it again" in refusal(image)


def gpt(sector: int, last: int) -> bytes:
    header = b"EFI PART".ljust(72, b"\0") + struct.pack("<QII", 2, 4, 128)
    entry = b"t" * 32 + struct.pack("<QQ", 34, last)
    return mbr(0xFFFFFFFF, 0xEE).ljust(sector, b"\0") + header.ljust(sector, b"\0") + bytes(128) + entry


@pytest.mark.parametrize("head", [mbr(4095), gpt(512, 4095), gpt(4096, 511), b"XFSB" + struct.pack(">IQ", 4096, 512),
                                  b""], ids=["MBR", "GPT", "GPT with 4 KiB", "XFS", "ext4"])
def test_raw_file_must_hold_its_partitions_or_its_file_system(tmp_path: Path, head: bytes) -> None:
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
def test_boot_code_and_dummy_partitions_do_not_count_as_partitions(tmp_path: Path, head: bytes) -> None:
    (tmp_path / "shop.img").write_bytes(head.ljust(MIB, b"\0"))
    assert not refusal(tmp_path / "shop.img")


def test_data_file_stands_for_its_vmdk_only_if_it_is_the_whole_disk(tmp_path: Path) -> None:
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
def test_extent_that_qemu_would_skip_is_refused(tmp_path: Path, line: str) -> None:
    image = made(tmp_path, "vmdk split flat")
    image.write_text(descriptor("twoGbMaxExtentFlat", line, 'RW 2048 FLAT "shop-f001.vmdk" 0'))
    assert refusal(image).endswith("cannot be checked: convert it to raw or qcow2")


def test_raw_device_mapping_is_refused_with_the_command_that_copies_it(tmp_path: Path) -> None:
    (tmp_path / "lun.vmdk").write_text(descriptor("vmfsPassthroughRawDeviceMap", 'RW 8 VMFSRDM "lun-rdmp.vmdk"'))
    assert "(RDM), and holds no data: on ESXi, run `vmkfstools -i lun.vmdk -d thin " in refusal(tmp_path / "lun.vmdk")


def test_the_missing_file_of_a_chain_is_named(tmp_path: Path) -> None:
    snapshots = "for n in 1 2; do qemu-img create -qf vmdk -F vmdk -b $b shop-00000$n.vmdk; b=shop-00000$n.vmdk; done"
    folder = made(tmp_path, sh(f"{converted('vmdk')}; b=shop.vmdk; {snapshots}; rm shop-000001.vmdk")).parent
    assert refusal(folder / "shop-000002.vmdk").endswith(
        f"it needs {folder}/shop-000001.vmdk, which is missing: copy that file from the old host")


def test_a_chain_that_is_a_loop_is_refused(tmp_path: Path) -> None:
    image = made(tmp_path, sh("qemu-img create -qf qcow2 -u -F qcow2 -b ./shop.qcow2 shop.qcow2 1M"))
    assert "is its own parent" in refusal(image)


# Current


@pytest.mark.parametrize("sample", ["qcow2 on qcow2", "qcow2 on raw", "qed on raw", "vmdk on vmdk"])
def test_a_base_beside_its_overlay_is_refused(tmp_path: Path, sample: str) -> None:
    image = made(tmp_path, sample)
    (tmp_path / "link").symlink_to(image.with_name("base"))
    for base in (image.with_name("base"), tmp_path / "link"):
        assert f"its snapshot {image} has newer data" in refusal(base)


def test_an_overlay_is_recognized_by_the_path_on_its_old_host(tmp_path: Path) -> None:
    image = made(tmp_path, "qcow2")
    sh("qemu-img create -qf qcow2 -u -F qcow2 -b ../old/shop.qcow2 later 1M")(image.parent)
    assert "later has newer data: name that file" in refusal(image)
    sh("mkdir ../old; cp shop.qcow2 ../old")(image.parent)
    assert not refusal(image), "it is the overlay of another file"


@pytest.mark.parametrize(("sample", "ending"), [("vhdx", "avhdx"), ("vhd", "AVHD")])
def test_disk_beside_its_checkpoint_is_refused(tmp_path: Path, sample: str, ending: str) -> None:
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


def test_a_parent_that_has_changed_since_its_snapshot_is_refused(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk delta")
    image.write_text(image.read_text().replace("parentCID=aaaa0001", "parentCID=0000000B"))
    assert "its CID is aaaa0001: expected b: shut the guest down" in refusal(image)


def test_footer_of_a_fixed_vhd_is_not_counted(tmp_path: Path) -> None:
    image = made(tmp_path, sh(f"truncate -s 4M ../disk.raw; {converted('vpc', '-o subformat=fixed,force_size=on')}"))
    found = examine("shop", Copy("import", 0, str(image), ""))
    assert (found.refusal, found.size) == ("", 4 * MIB)


# Self-contained


def test_an_appliance_cannot_name_a_file_of_the_node(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk flat")
    image.write_text(descriptor("monolithicFlat", f'RW 8 FLAT "{tmp_path}/disk.raw" 0'))
    assert f"it needs {tmp_path}/disk.raw, which is in another folder: expected a regular file in" in refusal(image)


@pytest.mark.parametrize("line", ["RW\n8 FLAT", "RW +8 FLAT", "RW 8FLAT"])
def test_extent_in_unusual_spelling_is_refused(tmp_path: Path, line: str) -> None:
    image = made(tmp_path, "vmdk flat")
    image.write_text(descriptor("monolithicFlat", 'RW 8 FLAT "shop-flat.vmdk" 0', f'{line} "../disk.raw" 0'))
    assert refusal(image).endswith("it is damaged or truncated: copy it again")


def test_descriptor_inside_a_sparse_file_cannot_name_extents(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk sparse")
    patch(image, 12, bytes(8))
    patch(image, SECTOR, descriptor("monolithicFlat", 'RW 8 FLAT "../disk.raw" 0').encode() + b"\0")
    assert refusal(image).endswith("it is damaged or truncated: copy it again")


def test_uefi_variables_cannot_name_a_file_of_the_node(tmp_path: Path) -> None:
    image = made(tmp_path, sh("cp ../disk.raw shop.raw; qemu-img create -qf qcow2 -F raw -b ../disk.raw vars.qcow2"))
    assert "in another folder" in examine("shop", Copy("nvram", 100, f"{image.parent}/vars.qcow2", "qcow2")).refusal


def test_pipe_is_never_opened(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk flat")
    sh("rm shop-flat.vmdk; mkfifo shop-flat.vmdk")(image.parent)
    for file in (image, image.with_name("shop-flat.vmdk")):
        assert "is no regular file" in refusal(file)


def test_a_link_to_an_image_and_full_paths_within_its_folder_are_accepted(tmp_path: Path) -> None:
    image = made(tmp_path, "qcow2 on qcow2")
    subprocess.run(["qemu-img", "rebase", "-u", "-F", "qcow2", "-b", image.with_name("base"), image], check=True)
    (tmp_path / "latest").symlink_to(image)
    (tmp_path / "images").symlink_to(image.parent)
    assert not refusal(tmp_path / "latest") and not refusal(tmp_path / "images" / image.name)


# No image at all


@pytest.mark.parametrize(("content", "cause"), [
    (b"", "it is empty"), (b"\n<!DOCTYPE html>\n<title>403</title>", "it is a web page"),
    (b"404: Not Found", "it is a text file")])
@pytest.mark.parametrize("form", ["", "raw", "qcow2"])
def test_a_failed_download_is_refused(tmp_path: Path, content: bytes, cause: str, form: str) -> None:
    (tmp_path / "shop.img").write_bytes(content)
    why = refusal(tmp_path / "shop.img", form)
    assert cause in why and why.endswith("download it again")


def test_missing_qemu_img_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    image = tmp_path / "disk.raw"
    image.write_bytes(bytes(510) + b"\x55\xaa")
    monkeypatch.setattr("kisscluster.base.run.environment", lambda: {"PATH": str(tmp_path)})
    assert refusal(image) == "qemu-img is missing on its home node: apt install qemu-utils"
