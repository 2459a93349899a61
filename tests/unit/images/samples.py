"""A disk, and images of it in every format. qemu-img makes them, except the kinds that it can only read."""

from __future__ import annotations

import random
import struct
import subprocess
import zlib
from collections.abc import Callable
from pathlib import Path

KIB, MIB, SECTOR = 1 << 10, 1 << 20, 512
SIZE = 2 * MIB + 3 * SECTOR  # the last block of every format is incomplete
Maker = Callable[[Path], None]


def mbr(sectors: int, kind: int = 0x83, start: int = 1) -> bytes:
    return bytes(446) + struct.pack("<4xB3xII", kind, start, sectors).ljust(64, b"\0") + b"\x55\xaa"


def _disk() -> bytes:
    """One partition, with data that can be compressed, data that cannot, and a hole."""
    chance = random.Random(1)
    words = bytes(chance.choices(b"abcdefgh", k=200 * KIB))
    return (mbr(SIZE // SECTOR - 1) + chance.randbytes(130 * KIB)).ljust(SIZE - len(words), b"\0") + words


DISK = _disk()


def sh(line: str) -> Maker:
    def make(folder: Path) -> None:
        subprocess.run(["sh", "-ec", line], cwd=folder, check=True, stdout=subprocess.DEVNULL)

    return make


def converted(kind: str, options: str = "") -> str:
    return f"qemu-img convert -f raw -O {kind} {options} ../disk.raw shop.{kind.replace('vpc', 'vhd')}"


def overlay(kind: str, base_kind: str) -> Maker:
    """The base lacks the start of the disk."""
    base = f"cp ../disk.raw old; qemu-io -f raw -c 'write -z 4k 60k' old; qemu-img convert -O {base_kind} old base"
    top = f"qemu-img create -qf {kind} -b base -F {base_kind} shop.{kind}"
    return sh(f"{base}; rm old; {top}; qemu-io -c 'write -s ../disk.raw 0 64k' shop.{kind}")


def descriptor(kind: str, *extents: str, parent: str = "", parent_cid: str = "aaaa0001") -> str:
    head = f'CID=aaaa0002\nparentCID={parent_cid}\nparentFileNameHint="{parent}"'
    head = head if parent else "CID=aaaa0001\nparentCID=ffffffff"
    lines = "\n".join(extents)
    return f'# Disk DescriptorFile\nversion=1\n{head}\ncreateType="{kind}"\n\n# Extent description\n{lines}\n\n#DDB\n'


def split(kind: str) -> Maker:
    """Two extents, as VMware makes them of a disk of over 2 GiB."""

    def make(folder: Path) -> None:
        lines = []
        for number, data in enumerate((DISK[:MIB], DISK[MIB:]), 1):
            name = f"shop-{kind[0].lower()}00{number}.vmdk"
            (folder / name).write_bytes(data)
            if kind == "SPARSE":
                sh(f"qemu-img convert -f raw -O vmdk {name} new; mv new {name}")(folder)
            lines.append(f'RW {len(data) // SECTOR} {kind} "{name}"' + (" 0" if kind == "FLAT" else ""))
        (folder / "shop.vmdk").write_text(descriptor(f"twoGbMaxExtent{kind.title()}", *lines))

    return make


def _cowd(changed: bytes) -> bytes:
    header = struct.pack("<4s6I", b"COWD", 1, 3, SIZE // SECTOR, 1, 4, 2).ljust(4 * SECTOR, b"\0")
    table = struct.pack("<4096I", *(37 + n if n < len(changed) // SECTOR else 0 for n in range(4096)))
    return header + struct.pack("<I", 5).ljust(SECTOR, b"\0") + table + changed


def sesparse(changed: bytes) -> bytes:
    places = (1, 1, 0, 0, 0, 0, 2, 1, 3, 64, 0, 0, 0, 0, 67, len(changed) // SECTOR)
    header = struct.pack("<26Q", 0xCAFEBABE, 0x200000001, SIZE // SECTOR, 8, 64, 0, 0, 0, 0, 0, *places)
    sectors = (header, struct.pack("<Q", 0xCAFECAFE), struct.pack("<Q", 1 << 60))
    table = struct.pack("<4096Q", *(3 << 60 | n << 48 if n < len(changed) // (4 * KIB) else 0 for n in range(4096)))
    return b"".join(sector.ljust(SECTOR, b"\0") for sector in sectors) + table + changed


def esxi_snapshot(kind: str) -> Maker:
    def make(folder: Path) -> None:
        delta = {"vmfsSparse": _cowd, "seSparse": sesparse}[kind](DISK[: 64 * KIB])
        (folder / "base-flat.vmdk").write_bytes(bytes(64 * KIB) + DISK[64 * KIB :])
        (folder / "base.vmdk").write_text(descriptor("vmfs", f'RW {SIZE // SECTOR} VMFS "base-flat.vmdk"'))
        (folder / "shop-delta.vmdk").write_bytes(delta)
        extent = f'RW {SIZE // SECTOR} {kind.upper()} "shop-delta.vmdk"'
        (folder / "shop.vmdk").write_text(descriptor(kind, extent, parent="base.vmdk"))

    return make


def export(folder: Path) -> None:
    """A streamOptimized file as VMware writes it, with its tables and a second header at the end."""

    def padded(data: bytes) -> bytes:
        return data + bytes(-len(data) % SECTOR)

    def header(directory: int) -> bytes:
        fields = (b"KDMV", 3, 0x30001, SIZE // SECTOR, 128, 1, 1, 512, 0, directory, 2, b"\n \r\n", 1)
        return padded(struct.pack("<4sIIQQQQIQQQx4sH", *fields))

    def marker(sectors: int, kind: int) -> bytes:
        return padded(struct.pack("<QII", sectors, 0, kind))

    out = header((1 << 64) - 1) + padded(descriptor("streamOptimized", 'RDONLY 4099 SPARSE "x.vmdk"').encode())
    table = []
    for at in range(0, SIZE, 64 * KIB):
        table.append(len(out) // SECTOR)
        grain = zlib.compress(DISK[at : at + 64 * KIB])
        out += padded(struct.pack("<QI", at // SECTOR, len(grain)) + grain)
    table_at = len(out) // SECTOR + 1
    out += marker(4, 1) + struct.pack(f"<{len(table)}I", *table).ljust(4 * SECTOR, b"\0")
    out += marker(1, 2) + padded(struct.pack("<I", table_at))
    (folder / "shop.vmdk").write_bytes(out + marker(1, 3) + header(table_at + 5) + marker(0, 0))


# The image is the file shop.* in its folder. The disk is disk.raw in the folder above.
SAMPLES: dict[str, Maker] = {
    "raw": sh("cp --sparse=always ../disk.raw shop.img"),
    "qcow2": sh(converted("qcow2")),
    "qcow2 version 2": sh(converted("qcow2", "-o compat=0.10,cluster_size=512")),
    "qcow2 zlib": sh(converted("qcow2", "-c")),
    "qcow2 zstd": sh(converted("qcow2", "-c -o compression_type=zstd")),
    "qcow2 preallocated": sh(converted("qcow2", "-o preallocation=metadata")),
    "qcow2 subclusters": sh(converted("qcow2", "-o extended_l2=on")),
    "qcow2 data file": sh(converted("qcow2", "-o data_file=data")),
    "qcow2 on qcow2": overlay("qcow2", "qcow2"),
    "qcow2 on raw": overlay("qcow2", "raw"),
    "qcow": sh(converted("qcow")),
    "qed": sh(converted("qed")),
    "qed on raw": overlay("qed", "raw"),
    "vmdk sparse": sh(converted("vmdk")),
    "vmdk flat": sh(converted("vmdk", "-o subformat=monolithicFlat")),
    "vmdk stream": sh(converted("vmdk", "-o subformat=streamOptimized")),
    "vmdk export": export,
    "vmdk split flat": split("FLAT"),
    "vmdk split sparse": split("SPARSE"),
    "vmdk on vmdk": overlay("vmdk", "vmdk"),
    "vmdk delta": esxi_snapshot("vmfsSparse"),
    "vmdk sesparse": esxi_snapshot("seSparse"),
    "vdi": sh(converted("vdi")),
    "vdi static": sh(converted("vdi", "-o static=on")),
    "vhd": sh(converted("vpc", "-o force_size=on")),
    "vhd fixed": sh(converted("vpc", "-o subformat=fixed,force_size=on")),
    "vhdx": sh(converted("vhdx", "-o block_size=1M")),
    "parallels": sh(converted("parallels", "-o cluster_size=64k")),
}


def made(tmp_path: Path, sample: str | Maker) -> Path:
    """Make a sample in a folder of its own, and return the image."""
    folder = tmp_path / "Büro's $1"
    folder.mkdir()
    (tmp_path / "disk.raw").write_bytes(DISK)
    (SAMPLES[sample] if isinstance(sample, str) else sample)(folder)
    (image,) = folder.glob("shop.*")
    return image


def patch(file: Path, at: int, data: bytes) -> None:
    with file.open("r+b") as stream:
        stream.seek(at)
        stream.write(data)
