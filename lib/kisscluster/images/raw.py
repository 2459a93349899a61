"""The layout of a raw disk. It records no length, but its partitions or its file system do."""

from kisscluster.images.layout import RAW, SECTOR, Content, Layout

BOOT_SIGNATURE = b"\x55\xaa"
PROTECTIVE = 0xEE  # the type of the partition that stands for a GPT
EXT_MAGIC, EXT_64_BIT = b"\x53\xef", 0x80
MAX_PARTITIONS = 1024


def raw(content: Content, tables: bool) -> Layout:
    needed = (_partitions_end(content) or _file_system_end(content)) if tables else 0
    return Layout(RAW, content.length, needed, flat=True)


def _partitions_end(content: Content) -> int:
    head = content.peek(0, SECTOR)
    if head[510:] != BOOT_SIGNATURE:
        return 0
    entries = [content.unpack("<B3xB3xII", at) for at in range(446, 510, 16)]
    if any(flag not in (0, 0x80) for flag, *_ in entries):  # the code or text of a boot sector
        return 0
    if any(kind == PROTECTIVE for _, kind, *_ in entries):
        return _gpt_end(content)
    # An entry that starts at 0 is a dummy, as in a hybrid CD image or on BSD's dedicated disks.
    return max((int(start + count) * SECTOR for _, kind, start, count in entries if kind and start), default=0)


def _gpt_end(content: Content) -> int:
    """The second copy of the table does not count: an image that was shrunk on purpose lacks it."""
    for sector in (SECTOR, 4096):
        magic, table, count, length = content.unpack("<8s64xQII", sector)
        if magic == b"EFI PART":
            places = (table * sector + number * length for number in range(min(count, MAX_PARTITIONS)))
            entries = [content.unpack("<16s24xQ", at) for at in places]
            return max((int(last + 1) * sector for kind, last in entries if any(kind)), default=0)
    return 0


def _file_system_end(content: Content) -> int:
    if content.peek(0, 4) == b"XFSB":
        block, count = content.unpack(">IQ", 4)
        return int(block * count)
    if content.peek(1080, 2) == EXT_MAGIC:
        low, bits, revision, features, high = content.unpack("<4xI16xI48xI16xI236xI", 1024)
        if bits <= 6 and revision <= 1:  # two bytes alone may be chance
            return int((low + (high << 32 if features & EXT_64_BIT else 0)) << 10 + bits)
    return 0
