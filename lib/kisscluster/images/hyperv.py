"""The layouts of Microsoft's formats .vhd and .vhdx."""

from uuid import UUID

from kisscluster.images.layout import SECTOR, VHD, Blocks, Content, Flaw, Layout, Reference

COOKIE = b"conectix"
FOOTER = ">8s8xQ24xQ4xI"  # cookie, offset of the header, size, kind
FIXED, DIFFERENCING = 2, 4
UNUSED = 0xFFFFFFFF
REGIONS_AT, HAS_PARENT = 192 << 10, 2
METADATA = UUID("8b7ca206-4790-4b9a-b8fe-575f050f886e").bytes_le
PARAMETERS = UUID("caa16737-fa36-4d43-b3b6-33f0aa44e76b").bytes_le
PARENT_LOCATOR = UUID("a8d35f2d-b30b-454d-abf7-d3d84834ab0c").bytes_le


def fixed_size(content: Content) -> int:
    """The size of the disk if the file is a fixed .vhd, which is a raw disk with a footer; otherwise 0."""
    size = (content.length - 1) // SECTOR * SECTOR  # old footers have 511 bytes
    if size <= 0 or content.length - size < SECTOR - 1:
        return 0
    cookie, _, recorded, kind = content.unpack(FOOTER, size)
    return recorded if (cookie, kind) == (COOKIE, FIXED) and recorded <= size else 0


def vhd(content: Content, tables: bool) -> Layout:
    if size := fixed_size(content):
        return Layout(VHD, size, flat=True)
    cookie, header, size, kind = content.unpack(FOOTER, 0)
    if cookie != COOKIE or kind == FIXED:
        return Layout(VHD, flaw=Flaw.DAMAGED)
    table, count, block, parent = content.unpack(">16xQ4xII28x512s", header)
    if kind == DIFFERENCING:
        name = parent.decode("utf-16-be", "replace").partition("\0")[0]
        return Layout(VHD, size, flaw=Flaw.DIFFERENCING, parent=Reference(name))
    blocks, bitmap = Blocks(size, block), -(-block // (8 * SECTOR * SECTOR)) * SECTOR
    entries = enumerate(content.table(">I", table, min(count, blocks.number())) if tables else ())
    return Layout(VHD, size, blocks.end((number, at * SECTOR + bitmap) for number, at in entries if at != UNUSED))


def vhdx(content: Content, tables: bool) -> Layout:
    """QEMU itself compares the table of blocks with the file's length, but only in whole sectors."""
    (count,) = content.unpack("<8xI", REGIONS_AT)
    regions = [content.unpack("<16sQI", REGIONS_AT + 16 + 32 * number) for number in range(min(count, 2047))]
    metadata = {kind: at for kind, at, _ in regions}[METADATA]
    (count,) = content.unpack("<10xH", metadata)
    items = dict(content.unpack("<16sI", metadata + 32 + 32 * number) for number in range(count))
    if content.unpack("<4xI", metadata + items[PARAMETERS])[0] & HAS_PARENT:
        parent = _parent(content, metadata + items[PARENT_LOCATOR]) if PARENT_LOCATOR in items else ""
        return Layout("vhdx", flaw=Flaw.DIFFERENCING, parent=Reference(parent))
    needed = max(-(-content.length // SECTOR) * SECTOR, *(at + length for _, at, length in regions))
    return Layout("vhdx", needed=needed)


def _parent(content: Content, locator: int) -> str:
    def text(at: int, length: int) -> str:
        return content.read(locator + at, length).decode("utf-16-le", "replace")

    for number in range(content.unpack("<18xH", locator)[0]):
        key_at, value_at, key_length, value_length = content.unpack("<IIHH", locator + 20 + 12 * number)
        if text(key_at, key_length).endswith("_path"):
            return text(value_at, value_length)
    return ""
