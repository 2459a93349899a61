"""The layouts of QEMU's own formats: qcow2, and its forerunners qcow and qed. See QEMU's docs/interop."""

import zlib
from collections.abc import Iterator

from kisscluster.images.layout import QCOW2, RAW, SECTOR, Blocks, Content, Flaw, Layout, Reference, Safe

DATA_FILE, ZSTD, SUBCLUSTERS = 1 << 2, 1 << 3, 1 << 4  # features of qcow2
BACKING_FORMAT, DATA_FILE_NAME = 0xE2792ACA, 0x44415441  # extensions of its header
OFFSET, COMPRESSED, ZEROES = (1 << 56) - SECTOR, 1 << 62, 1  # in an entry of its tables
CLUSTER_BITS, REFCOUNT_ORDER = 16, 4  # QEMU's defaults
QED_BACKING, QED_RAW_BACKING = 1, 4


def qcow2(content: Content, tables: bool) -> Layout:
    version, name_at, name_length, bits, size, encrypted, directory = content.unpack(">4xIQIIQI4xQ", 0)
    features, order, header_length = content.unpack(">Q16xII", 72) if version > 2 else (0, REFCOUNT_ORDER, 72)
    if not 9 <= bits <= 21:
        return Layout(QCOW2, flaw=Flaw.DAMAGED)
    names = dict(_extensions(content, header_length, name_at or 1 << bits))
    layout = Layout(
        QCOW2,
        size,
        flaw=Flaw.ENCRYPTED if encrypted else None,
        parent=Reference(content.name(name_at, name_length), names.get(BACKING_FORMAT, "")) if name_at else None,
        parts=(Reference(names.get(DATA_FILE_NAME, ""), RAW),) if features & DATA_FILE else (),
        costly=bits < CLUSTER_BITS or order > REFCOUNT_ORDER,
    )
    if not tables:
        return layout
    end = _data_end(content, Blocks(size, 1 << bits), directory, features)
    if layout.parts:
        return layout._replace(parts=(layout.parts[0]._replace(needed=end),))
    return layout._replace(needed=end)


def _extensions(content: Content, at: int, end: int) -> Iterator[tuple[int, str]]:
    while at + 8 <= min(end, 2 << 20):
        kind, length = content.unpack(">II", at)
        if not kind:
            return
        if kind in (BACKING_FORMAT, DATA_FILE_NAME):
            yield kind, content.name(at + 8, length)
        at += 8 + -(-length // 8) * 8


def _data_end(content: Content, clusters: Blocks, directory: int, features: int) -> int:
    # With subclusters each entry is followed by a bitmap. The two are read as entries of half a cluster each.
    words = 2 if features & SUBCLUSTERS else 1
    units, per_table = Blocks(clusters.number() * words, 1), clusters.block // 8
    tables = [entry & OFFSET for entry in content.table(">Q", directory, units.number(per_table))]
    offset_bits = 62 - (clusters.block.bit_length() - 9)
    # A compressed cluster may take twice its size. The length of a data file is not known here.
    limit = 0 if features & DATA_FILE else content.length - 2 * clusters.block
    end, offset, last = 0, 0, (0, 0)
    for number, entry in units.entries(content, tables, ">Q", per_table, Safe(limit, (1 << offset_bits) - 1)):
        if number % words:
            if stored := (entry & 0xFFFFFFFF).bit_length() * clusters.block // 32:
                end = max(end, offset + min(stored, clusters.length(number // words)))
        elif entry & COMPRESSED:
            last = max(last, (entry % (1 << offset_bits), entry % COMPRESSED >> offset_bits))
        elif words == 2:
            offset = entry & OFFSET
        elif not entry & ZEROES and (entry & OFFSET) + clusters.block > end:
            end = max(end, (entry & OFFSET) + clusters.length(number))
    return max(end, _compressed_end(content, *last, clusters.block, bool(features & ZSTD)))


def _compressed_end(content: Content, at: int, more_sectors: int, cluster: int, zstd: bool) -> int:
    """The table has only whole sectors, but a whole file may end within the last one. Then the data decides."""
    end = (at // SECTOR + 1 + more_sectors) * SECTOR
    if end <= content.length:
        return end
    if zstd:
        return _zstd_end(content, at)
    unpacked = zlib.decompressobj(-zlib.MAX_WBITS).decompress(content.peek(at, end - at), cluster)
    return content.length if len(unpacked) == cluster else end


def _zstd_end(content: Content, at: int) -> int:
    """Where a frame ends (RFC 8878)."""
    (flags,) = content.unpack("4xB", at)
    single_segment, checksum = flags >> 5 & 1, flags & 4
    at += 6 - single_segment + (0, 1, 2, 4)[flags & 3] + (single_segment, 2, 4, 8)[flags >> 6]
    while True:
        block = int.from_bytes(content.read(at, 3), "little")
        is_last, is_run = block & 1, block >> 1 & 3 == 1
        at += 3 + (1 if is_run else block >> 3)
        if is_last:
            return at + int(checksum)


def qcow(content: Content, tables: bool) -> Layout:
    name_at, name_length, size, bits, table_bits, encrypted, directory = content.unpack(">8xQI4xQBB2xIQ", 0)
    parent = Reference(content.name(name_at, name_length)) if name_at else None
    clusters, per_table, end = Blocks(size, 1 << bits), 1 << table_bits, 0
    offsets = content.table(">Q", directory, clusters.number(per_table)) if tables else ()
    for number, entry in clusters.entries(content, offsets, ">Q", per_table, Safe(content.length - clusters.block)):
        if entry >> 63:  # compressed: its length and its offset
            end = max(end, sum(divmod(entry - (1 << 63), 1 << 63 - bits)))
        else:
            end = max(end, entry + clusters.length(number))
    return Layout("qcow", size, end, Flaw.ENCRYPTED if encrypted else None, parent)


def qed(content: Content, tables: bool) -> Layout:
    cluster, table_clusters, features, directory, size, name_at, name_length = content.unpack("<4xII4xQ16xQQII", 0)
    parent = None
    if features & QED_BACKING:
        parent = Reference(content.name(name_at, name_length), RAW if features & QED_RAW_BACKING else "")
    clusters, per_table = Blocks(size, cluster), table_clusters * cluster // 8
    offsets = content.table("<Q", directory, clusters.number(per_table)) if tables else ()
    entries = clusters.entries(content, offsets, "<Q", per_table, Safe(content.length - cluster))
    data_end = max((entry + cluster for _, entry in entries if entry != ZEROES), default=0)
    tables_end = max((directory, *offsets)) + table_clusters * cluster
    # QEMU accepts only whole clusters and whole tables
    return Layout("qed", size, max(data_end, tables_end), parent=parent)
