"""The requests that DRBD has passed to this node's disks (docs/drbd.md, "A disk that hangs").

Only /proc, /sys and /dev are read, so this works while the system disk hangs.
"""

import re
from collections.abc import Collection

from kisscluster.base.state import State, system_path
from kisscluster.cluster.observe import kernel

BUSY = re.compile(r"^ *(\d+): cs:(\w+) .*\n.* (dw:\d+ dr:\d+ .*?)lo:[1-9]", re.M)
LOCKS_BLOCKS = ("SyncSource", "PausedSyncS", "VerifyS")  # a request can then wait here for the peer's disk
COMPLETED = (0, 4, 11, 15)  # the fields of a block device's `stat` that count reads, writes, discards and flushes


def outstanding() -> dict[int, str]:
    """The minors that wait for their disk. The text of each changes whenever that disk completes a request."""
    found = {}
    for minor, connection, counters in BUSY.findall(kernel.text_of(kernel.proc_drbd())):
        disks = _below(f"drbd{minor}")
        if connection in LOCKS_BLOCKS and disks and not any(map(_is_busy, disks)):
            continue
        # DRBD's own counters miss flushes
        found[int(minor)] = " ".join([counters, *map(_completed, disks)])
    return found


def by_guest(minors: Collection[int]) -> dict[str, str]:
    """The guests that have one of these minors, each with the names of the disks that it waits for."""
    found = {}
    for name, numbers in kernel.minors(kernel.by_res()).items():
        disks = sorted({disk for minor in numbers if minor in minors for disk in _physical(f"drbd{minor}")})
        if disks:
            found[name] = ", ".join(list(filter(_is_busy, disks)) or disks)
    return found


def _folder(device: str) -> str:
    return system_path(f"/sys/class/block/{device}")


def _below(device: str) -> list[str]:
    return State(_folder(device)).names("slaves")


def _physical(device: str) -> list[str]:
    """The disks or partitions at the bottom of LVM and software RAID."""
    return [disk for lower in _below(device) for disk in _physical(lower)] or [device]


def _is_busy(device: str) -> bool:
    return kernel.text_of(f"{_folder(device)}/inflight").split() != ["0", "0"]


def _completed(device: str) -> str:
    fields = kernel.text_of(f"{_folder(device)}/stat").split()
    return " ".join(field for number, field in enumerate(fields) if number in COMPLETED)
