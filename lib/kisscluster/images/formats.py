"""Recognize the format of a file, and read its layout."""

import re
import zlib
from collections.abc import Callable

from kisscluster.images import hyperv, qcow, raw, vmdk
from kisscluster.images.layout import (
    QCOW2,
    RAW,
    SECTOR,
    SPARSE_EXTENT,
    VHD,
    VMDK,
    Blocks,
    Content,
    Flaw,
    Layout,
    TooShort,
)

MAGIC = {
    QCOW2: rb"QFI\xfb\0\0\0[\x02\x03]",
    "qcow": rb"QFI\xfb\0\0\0\x01",
    "qed": rb"QED\0",
    VMDK: vmdk.HOSTED + b"|" + vmdk.DESCRIPTOR,
    VHD: hyperv.COOKIE,
    "vhdx": rb"vhdxfile",
    "vdi": rb"(?s).{64}\x7f\x10\xda\xbe",
    "parallels": rb"WithoutFreeSpace|WithouFreSpacExt",
    "luks": rb"LUKS\xba\xbe\0\x01",
    "bochs": rb"Bochs Virtual HD Image",
    "cloop": rb"#!/bin/sh\n#V2.0 Format",
}
VDI_UNUSED = 0xFFFFFFFE  # and above


def _vdi(content: Content, tables: bool) -> Layout:
    table, data, size, block, count, own, parent = content.unpack("<II20xQI4xI4x16s16x16s", 340)
    if any(parent):
        return Layout("vdi", size, flaw=Flaw.DIFFERENCING, identity=own.hex(), parent_identity=parent.hex())
    blocks = Blocks(size, block)
    entries = enumerate(content.table("<I", table, min(count, blocks.number())) if tables else ())
    end = blocks.end((number, data + entry * block) for number, entry in entries if entry < VDI_UNUSED)
    return Layout("vdi", size, end, identity=own.hex())


def _parallels(content: Content, tables: bool) -> Layout:
    magic, cluster, count, sectors = content.unpack("<16s12xIIQ", 0)
    is_old = magic == b"WithoutFreeSpace"
    blocks = Blocks((sectors % (1 << 32) if is_old else sectors) * SECTOR, cluster * SECTOR)
    entries = enumerate(content.table("<I", 64, min(count, blocks.number())) if tables else ())
    unit = SECTOR if is_old else blocks.block
    return Layout("parallels", blocks.size, blocks.end((number, entry * unit) for number, entry in entries if entry))


READERS: dict[str, Callable[[Content, bool], Layout]] = {
    RAW: raw.raw,
    QCOW2: qcow.qcow2,
    "qcow": qcow.qcow,
    "qed": qcow.qed,
    VMDK: vmdk.vmdk,
    SPARSE_EXTENT: vmdk.sparse_extent,
    VHD: hyperv.vhd,
    "vhdx": hyperv.vhdx,
    "vdi": _vdi,
    "parallels": _parallels,
}


def detect(content: Content) -> str:
    head = content.peek(0, SECTOR)
    found = next((name for name, magic in MAGIC.items() if re.match(magic, head)), RAW)
    return VHD if found == RAW and hyperv.fixed_size(content) else found


def read_layout(content: Content, kind: str = "", tables: bool = True) -> Layout:
    """Read a file in the format `kind`, or in the detected one. Without `tables` it is quick, and misses a cut."""
    kind = kind or detect(content)
    if kind not in READERS:
        return Layout(kind, flaw=Flaw.ENCRYPTED if kind == "luks" else Flaw.UNSUPPORTED)
    # a descriptor may begin with anything, and a fixed .vhd with the guest's data
    if kind in MAGIC.keys() - {VMDK, VHD} and not re.match(MAGIC[kind], content.peek(0, SECTOR)):
        return Layout(kind, flaw=Flaw.OTHER_FORMAT)
    try:
        return READERS[kind](content, tables)
    except TooShort as short:
        return Layout(kind, needed=max(short.needed, content.length + 1))
    except (ValueError, LookupError, ArithmeticError, zlib.error):  # any field of a header may be nonsense
        return Layout(kind, flaw=Flaw.DAMAGED)
