"""What a user expects of a whole disk after a power cut. Nothing here knows the product."""

from __future__ import annotations

import re
import struct
from collections.abc import Iterable

BLOCK = 4096
BLOCKS, STRIDE = 4000, 1031  # of tests/lab/numbering_guest.s; they share no factor, so each block gets its turn
KERNEL_FAULT = re.compile(r".*(?:\bBUG\b|Oops|Kernel panic|general protection fault).*")


def place(number: int) -> int:
    return 1 + number * STRIDE % BLOCKS


def content(first: int, number: int) -> bytes:
    return struct.pack("<II", first, number) * (BLOCK // 8)


def block(disk: bytes, index: int) -> bytes:
    return disk[index * BLOCK:(index + 1) * BLOCK]


def flushes(reports: Iterable[str]) -> dict[int, int]:
    """For each boot of a guest, oldest first: its first number, and the first that is not flushed."""
    boots: dict[int, int] = {}
    for report in reports:
        if re.fullmatch("[0-9a-f]{16}", report):  # a migration may cut a report in two
            first = int(report[:8], 16)
            boots[first] = max(boots.get(first, 0), int(report[8:], 16))
    return boots


def lost_blocks(disk: bytes, boots: dict[int, int]) -> list[int]:
    """The blocks that hold neither their last flushed write nor a later one."""
    order = {first: position for position, first in enumerate(boots)}
    flushed = {place(number): (order[first], number) for first, end in boots.items() for number in range(first, end)}
    lost = []
    for index, wanted in sorted(flushed.items()):
        first, number = struct.unpack_from("<II", disk, index * BLOCK)
        is_whole = place(number) == index and block(disk, index) == content(first, number)
        if not is_whole or (order.get(first, -1), number) < wanted:
            lost.append(index)
    return lost


def differing_blocks(one: bytes, other: bytes) -> set[int]:
    count = max(len(one), len(other)) // BLOCK
    return {index for index in range(count) if block(one, index) != block(other, index)}


def kernel_faults(log: str) -> list[str]:
    return KERNEL_FAULT.findall(log)
