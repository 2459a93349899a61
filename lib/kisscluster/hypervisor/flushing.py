"""Put what was written to a guest's disks on stable storage, on both nodes."""

import os
from collections.abc import Iterable

from kisscluster.base.state import errors_name_file

BLOCK = 4096  # suits every sector size


def flush_both_copies(devices: Iterable[str]) -> None:
    """The devices are primary here, and nothing else writes to them.

    DRBD completes a flush without waiting for the peer's, and after a demotion no resync would mend what the peer has
    lost. But the peer confirms no later write before it has flushed. So one block is written again, unchanged.
    """
    for path in devices:
        with errors_name_file(path), open(path, "r+b", buffering=0) as device:
            fd = device.fileno()
            os.fsync(fd)
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)  # QEMU and qemu-img bypass the page cache
            os.pwrite(fd, os.pread(fd, BLOCK, 0), 0)
            os.fsync(fd)
