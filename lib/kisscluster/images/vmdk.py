"""The layouts of VMware's files: a descriptor that lists extents, or a sparse file with its descriptor inside."""

import os
import re

from kisscluster.images.layout import RAW, SECTOR, SPARSE_EXTENT, VMDK, Blocks, Content, Flaw, Layout, Reference, Safe

HOSTED, COWD, SESPARSE = b"KDMV", b"COWD", b"\xbe\xba\xfe\xca\0\0\0\0"  # the last two hold ESXi's snapshots
DESCRIPTOR = rb"# Disk DescriptorFile|(#.*\n| *\r?\n)*version=[123]\r?\n"
MAX_DESCRIPTOR, MAX_EMBEDDED = 1 << 20, 20 * SECTOR  # the bytes that QEMU reads
# QEMU's parser is lenient. So every line that it might take for an extent must be one beyond doubt.
ANY_EXTENT = re.compile(rb"^[^\S\n]*((?:RW|RDONLY|NOACCESS)(?:[^\S\n].*)?)$", re.M)
EXTENT = re.compile(rb'RW\s+(\d+)\s+(FLAT|VMFS|SPARSE|VMFSSPARSE|SESPARSE)\s+"([^"\r]{1,511})"(?:\s+(\d+))?\s*(?:#.*)?')
SKIPPED_EXTENT = re.compile(rb"(RDONLY|NOACCESS)\s|RW\s+\d+\s+(ZERO|VMFSRAW|VMFSRDM)")
RAW_DEVICE = re.compile(rb'(?im)^\s?createType *= *"\w*(rawdevice|rdm|vmfsraw|fulldevice|partitioneddevice)')
NO_PARENT = ("", "0", "ffffffff")
AT_END = (1 << 64) - 1  # an export has its directory at the end
ESXI_TABLE = 4096  # entries


def vmdk(content: Content, tables: bool) -> Layout:
    if content.peek(0, 4) == HOSTED:
        layout = sparse_extent(content, tables)
        return _with_parent(layout._replace(format=VMDK), _text(content, SECTOR, MAX_EMBEDDED))
    text = _text(content, 0, MAX_DESCRIPTOR)
    return _with_parent(_descriptor(text), text)


def _text(content: Content, at: int, count: int) -> bytes:
    return content.peek(at, count).partition(b"\0")[0]


def _with_parent(layout: Layout, text: bytes) -> Layout:
    def number(key: bytes) -> str:
        found = re.search(rb"^%s *= *([0-9a-fA-F]+)" % key, text, re.M)
        return f"{int(found[1], 16):x}" if found else ""

    hint = re.search(rb'parentFileNameHint *= *"([^"]+)"', text)
    layout = layout._replace(identity=number(b"CID"))
    if hint:
        return layout._replace(parent=Reference(os.fsdecode(hint[1]), VMDK), parent_identity=number(b"parentCID"))
    return layout if number(b"parentCID") in NO_PARENT else layout._replace(flaw=layout.flaw or Flaw.DIFFERENCING)


def _descriptor(text: bytes) -> Layout:
    if RAW_DEVICE.search(text):
        return Layout(VMDK, flaw=Flaw.RAW_DEVICE)
    lines = list(ANY_EXTENT.finditer(text))
    if any(SKIPPED_EXTENT.match(line[1]) for line in lines):
        return Layout(VMDK, flaw=Flaw.UNSUPPORTED)
    size, parts = 0, []
    for line in lines:
        if not (extent := EXTENT.fullmatch(line[1])):
            return Layout(VMDK, flaw=Flaw.DAMAGED)
        name, length, offset = os.fsdecode(extent[3]), int(extent[1]) * SECTOR, int(extent[4] or 0) * SECTOR
        is_flat = extent[2] in (b"FLAT", b"VMFS")
        parts.append(Reference(name, RAW, offset + length) if is_flat else Reference(name, SPARSE_EXTENT))
        size += length
    # only the section after the list shows that no extent of a split disk is missing
    is_cut = not lines or (b"twoGbMaxExtent" in text and not re.search(rb"#|ddb\.", text[lines[-1].end() :]))
    return Layout(VMDK, size, flaw=Flaw.DAMAGED if is_cut else None, parts=tuple(parts))


def sparse_extent(content: Content, tables: bool) -> Layout:
    magic = content.read(0, len(SESPARSE))
    for start, read in ((HOSTED, _hosted), (COWD, _cowd), (SESPARSE, _sesparse)):
        if magic.startswith(start):
            return Layout(SPARSE_EXTENT, needed=read(content) if tables else 0)
    return Layout(SPARSE_EXTENT, flaw=Flaw.DAMAGED)


def _hosted(content: Content) -> int:
    """Where the data of Workstation's sparse file, or of an export, ends."""
    fields = "<4s8xQQ16xI8xQQ5xH"
    magic, sectors, grain, per_table, directory, first_grain, compressed = content.unpack(fields, 0)
    if sectors and directory == AT_END:
        footer = content.unpack(fields, (content.length // SECTOR - 2) * SECTOR)
        magic, sectors, grain, per_table, directory, first_grain, compressed = footer
    if magic != HOSTED or not sectors:  # without sectors QEMU would open the extents that its descriptor names
        raise ValueError("invalid header")
    grains = Blocks(sectors * SECTOR, grain * SECTOR)
    offsets = [entry * SECTOR for entry in content.table("<I", directory * SECTOR, grains.number(per_table))]
    safe = Safe(content.length // SECTOR - 2 * grain)  # a compressed grain may take twice its size
    entries = grains.entries(content, offsets, "<I", per_table, safe)
    places = ((number, entry * SECTOR) for number, entry in entries if entry > 1)  # 1 stands for zeroes
    if not compressed:
        return max(int(first_grain) * SECTOR, grains.end(places))
    last = max((offset for _, offset in places), default=0)
    return last + 12 + int(content.unpack("<8xI", last)[0]) if last else 0


def _cowd(content: Content) -> int:
    sectors, grain, directory = content.unpack("<12xIII", 0)
    grains = Blocks(sectors * SECTOR, grain * SECTOR)
    offsets = [entry * SECTOR for entry in content.table("<I", directory * SECTOR, grains.number(ESXI_TABLE))]
    entries = grains.entries(content, offsets, "<I", ESXI_TABLE, Safe(content.length // SECTOR - grain))
    return grains.end((number, entry * SECTOR) for number, entry in entries)


def _sesparse(content: Content) -> int:
    """An entry has its state in the top four bits. The lowest 12 bits of a grain's number follow, then the others."""
    sectors, grain, directory, first_table, first_grain = content.unpack("<16xQQ96xQ8xQ40xQ", 0)
    grains = Blocks(sectors * SECTOR, grain * SECTOR)
    listed = content.table("<Q", directory * SECTOR, grains.number(ESXI_TABLE))
    offsets = [first_table * SECTOR + entry % (1 << 32) * ESXI_TABLE * 8 if entry else 0 for entry in listed]
    safe = Safe((content.length // SECTOR - first_grain) // grain >> 12, (1 << 48) - 1)
    return grains.end(
        (number, first_grain * SECTOR + (entry >> 48 & 0xFFF | entry % (1 << 48) << 12) * grains.block)
        for number, entry in grains.entries(content, offsets, "<Q", ESXI_TABLE, safe)
        if entry >> 60 == 3
    )
