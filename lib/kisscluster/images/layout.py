"""What a file of any format records about itself, and the means to read that.

QEMU reads zeroes beyond the end of a file, and opens whatever file a header names. So the headers and tables are read
here first.
"""

import os
import struct
from collections.abc import Iterable, Iterator
from enum import Enum, auto
from itertools import repeat
from operator import and_
from typing import Any, NamedTuple

RAW, QCOW2, VMDK, VHD = "raw", "qcow2", "vmdk", "vpc"  # as qemu-img names them
SPARSE_EXTENT = "sparse extent"  # a data file of a .vmdk
SECTOR = 512
MAX_TABLE, MAX_NAME = 128 << 20, 4096  # bytes; a forged header must not fill the memory


class Flaw(Enum):
    OTHER_FORMAT = auto()
    DAMAGED = auto()
    ENCRYPTED = auto()
    DIFFERENCING = auto()  # it needs its parent, and qemu-img cannot combine the two
    RAW_DEVICE = auto()  # its data is on a device of the old host
    UNSUPPORTED = auto()  # it cannot be checked, or qemu-img would leave out a part of it


class Reference(NamedTuple):
    """Another file that an image needs. `format` is empty if the image does not record it."""

    name: str
    format: str = ""
    needed: int = 0  # bytes


class Layout(NamedTuple):
    format: str
    size: int = 0  # bytes of the disk
    needed: int = 0  # bytes that the file must have; exact only if it has fewer
    flaw: Flaw | None = None
    parent: Reference | None = None  # the image to which this one holds the changes
    parts: tuple[Reference, ...] = ()  # the files that hold its data
    identity: str = ""
    parent_identity: str = ""
    flat: bool = False  # the disk is the start of the file
    costly: bool = False  # small clusters or wide counters, for which qemu-img check needs much memory


class TooShort(Exception):
    def __init__(self, needed: int) -> None:
        self.needed = needed


class Content:
    """An open file or device. `header` replaces its first bytes."""

    def __init__(self, fd: int, header: bytes = b"") -> None:
        self.fd, self.header = fd, header
        self.length = os.fstat(fd).st_size or os.lseek(fd, 0, os.SEEK_END)  # stat reports 0 for a device

    def peek(self, at: int, count: int) -> bytes:
        """Read up to `count` bytes."""
        if not 0 <= at < self.length:
            return b""
        own = self.header[at : at + count]
        return own + os.pread(self.fd, count - len(own), at + len(own))

    def read(self, at: int, count: int) -> bytes:
        """Read exactly `count` bytes; raises TooShort, or ValueError for an absurd count."""
        if not 0 <= count <= MAX_TABLE:
            raise ValueError(count)
        found = self.peek(at, count)
        if len(found) < count:
            raise TooShort(at + count)
        return found

    def unpack(self, fields: str, at: int) -> tuple[Any, ...]:
        return struct.unpack(fields, self.read(at, struct.calcsize(fields)))

    def table(self, entry: str, at: int, count: int) -> tuple[int, ...]:
        """Read `count` numbers. `entry`: the byte order and type of one, as in ">Q"."""
        data = self.read(at, count * struct.calcsize(entry))
        return struct.unpack(f"{entry[0]}{count}{entry[1]}", data)

    def name(self, at: int, count: int) -> str:
        if count > MAX_NAME:
            raise ValueError(count)
        return os.fsdecode(self.read(at, count).partition(b"\0")[0])


class Safe(NamedTuple):
    """An entry of a table is sure to lie within the file if its bits in `mask` make a number below `limit`."""

    limit: int = 0
    mask: int = -1


class Blocks(NamedTuple):
    """A disk of `size` bytes, divided into blocks of `block` bytes."""

    size: int
    block: int

    def number(self, per_table: int = 1) -> int:
        """The number of blocks, or of the tables that list them."""
        return -(-self.size // (self.block * per_table))

    def length(self, number: int) -> int:
        """The bytes of a block that belong to the disk. A file need not hold the rest of the last block."""
        return min(self.block, self.size - number * self.block)

    def end(self, places: Iterable[tuple[int, int]]) -> int:
        """Where the data ends in the file. `places`: the number and offset of each stored block."""
        offset, number = max(((offset, number) for number, offset in places), default=(0, -1))
        return offset + self.length(number) if number >= 0 else 0

    def entries(
        self, content: Content, tables: Iterable[int], entry: str, per_table: int, safe: Safe
    ) -> Iterator[tuple[int, int]]:
        """Yield the number and entry of each block in use. `tables`: each table's offset, or 0.

        A table with only safe entries is left out, because a large disk has hundreds of millions of blocks.
        """
        seen, count = set[int](), self.number()
        for first, offset in zip(range(0, count, per_table), tables, strict=False):
            if offset and offset not in seen:  # a forged directory could list one table a million times
                seen.add(offset)
                table = content.table(entry, offset, min(per_table, count - first))
                if max(map(and_, table, repeat(safe.mask))) >= safe.limit:
                    yield from ((number, value) for number, value in enumerate(table, first) if value)
