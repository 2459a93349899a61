"""Zero the new part of a volume, so that its guest cannot read old data, and no backup has to store any."""

import os
from contextlib import suppress

from kisscluster.base.cli import Call
from kisscluster.base.state import system_path

TIMEOUT = 600.0  # seconds; a terabyte can take an SSD minutes


def can_unmap(device: str) -> bool:
    """A hard disk may offer to write zeroes by itself, which takes hours. It offers no TRIM."""
    number = os.stat(device).st_rdev
    queue = f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/queue"
    with suppress(FileNotFoundError), open(f"{queue}/discard_max_bytes", encoding="ascii") as stream:
        return int(stream.read()) > 0
    return False


def zero_if_cheap(call: Call, path: str, start: int, end: int) -> None:
    """Unlike a TRIM, a punched hole is sure to read as zeroes. The kernel refuses it if it would have to write them."""
    device = system_path(path)
    if start < end and can_unmap(device):
        call.runner.do(
            "fallocate", "--punch-hole", f"--offset={start}", f"--length={end - start}", device, timeout=TIMEOUT
        )
