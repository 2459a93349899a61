"""Zero a part of a device, so that its guest cannot read old data, and both copies are equal."""

import mmap
import os
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.atomic_write import sync
from kisscluster.base.cli import Call
from kisscluster.base.state import errors_name_file, system_path

PIECE = 256 << 20  # bytes. A request to unmap cannot be aborted, and some devices do write the zeroes
BLOCK = 8 << 20  # bytes. Only one write is under way, so a guest's request to the same disk waits for no more


def can_unmap(device: str) -> bool:
    """A hard disk may offer to write zeroes by itself, and would keep its guests waiting. It offers no TRIM."""
    number = os.stat(device).st_rdev
    queue = f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/queue"
    with suppress(FileNotFoundError), open(f"{queue}/discard_max_bytes", encoding="ascii") as stream:
        return int(stream.read()) > 0
    return False


def _unmap(call: Call, device: str, start: int, end: int) -> bool:
    """Unlike a TRIM, a punched hole is sure to read as zeroes. The kernel refuses it if it would have to write them."""
    piece = (f"--offset={start}", f"--length={end - start}")
    return not call.runner.do("fallocate", "--punch-hole", *piece, device).status


def write_zeroes(device: str, start: int, end: int) -> None:
    """Past the page cache, which would fill the disk's queue. The caller flushes the device."""
    with (
        errors_name_file(device),
        open(os.open(device, os.O_WRONLY | os.O_DIRECT), "wb", buffering=0) as stream,
    ):
        zeroes = memoryview(mmap.mmap(-1, BLOCK))  # aligned, as a direct write needs it
        while start < end:
            start += os.pwrite(stream.fileno(), zeroes[: end - start], start)


def zero_backwards(call: Call, path: str, start: int, end: int, deadline: float) -> int:
    """Zero at least one piece, and return the offset from which the range is zeroed on stable storage.

    It begins at the end, so that one number describes what is left: an image or a resync overwrites the beginning.
    """
    device = system_path(path)
    unmaps = can_unmap(device)
    while start < end:
        begin = max(start, end - PIECE)
        unmaps = unmaps and _unmap(call, device, begin, end)
        if not unmaps:
            write_zeroes(device, begin, end)
        end = begin
        if clock.monotonic() >= deadline:
            break
    sync(device)
    return end
