"""Zero the new part of a volume, so that its guest cannot read old data, and no backup has to store any."""

import os
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.atomic_write import sync
from kisscluster.base.cli import Call
from kisscluster.base.state import system_path

TIMEOUT = 600.0  # seconds for all volumes of a round; a terabyte can take an SSD minutes
PIECE = 4 << 30  # bytes. A request cannot be aborted, and some devices do write the zeroes


def can_unmap(device: str) -> bool:
    """A hard disk may offer to write zeroes by itself, which takes hours. It offers no TRIM."""
    number = os.stat(device).st_rdev
    queue = f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/queue"
    with suppress(FileNotFoundError), open(f"{queue}/discard_max_bytes", encoding="ascii") as stream:
        return int(stream.read()) > 0
    return False


def zero_if_cheap(call: Call, path: str, start: int, end: int, deadline: float) -> int:
    """Return the offset up to which the range is zeroed. `deadline` is on the monotonic clock.

    Unlike a TRIM, a punched hole is sure to read as zeroes. The kernel refuses it if it would have to write them.
    """
    device = system_path(path)
    while start < end and can_unmap(device) and clock.monotonic() < deadline:
        length = min(PIECE, end - start)
        piece = (f"--offset={start}", f"--length={length}")
        if call.runner.do("fallocate", "--punch-hole", *piece, device, timeout=TIMEOUT).status:
            break
        start += length
    return start


def write_zeroes(call: Call, path: str, size: int) -> None:
    """On any device, at its speed of writing."""
    device = system_path(path)
    for start in range(0, size, PIECE):
        piece = (f"--offset={start}", f"--length={min(PIECE, size - start)}")
        call.runner.do("fallocate", "--zero-range", *piece, device, timeout=TIMEOUT).checked(f"zeroing {path}")
    sync(device)
