"""The requests that DRBD has passed to this node's disks (docs/drbd.md, "A disk that hangs").

Only /proc, /sys and /dev are read, so this works while the system disk hangs.
"""

import re
from typing import NamedTuple

from kisscluster.base.state import State, system_path
from kisscluster.cluster.observe import kernel

BUSY = re.compile(r"^ *(\d+): cs:(\w+) .*\n.* (dw:\d+ dr:\d+ .*?)lo:[1-9]", re.M)
LOCKS_BLOCKS = ("Sync", "PausedSync", "Verify")  # in these connection states, a request can wait for the peer's disk
COMPLETED = (0, 4, 11, 15)  # the fields of a block device's `stat` that count reads, writes, discards and flushes


class Waiting(NamedTuple):
    """A minor with open requests. A *progress* is a text that changes whenever a request completes."""

    progress: str  # of its volume
    disks: list[str]  # the disks or partitions at the bottom of LVM and software RAID
    busy: dict[str, str]  # the progress of those that have requests, of any volume


def outstanding() -> dict[int, Waiting]:
    found = {}
    for minor, connection, counters in BUSY.findall(kernel.text_of(kernel.proc_drbd())):
        volumes, disks = _below(f"drbd{minor}"), sorted(set(_physical(f"drbd{minor}")))
        if connection.startswith(LOCKS_BLOCKS) and volumes and not any(map(_is_busy, volumes)):
            continue
        progress = " ".join([counters, *map(_progress, volumes)])  # DRBD's own counters miss flushes
        found[int(minor)] = Waiting(progress, disks, {disk: _progress(disk) for disk in disks if _is_busy(disk)})
    return found


def guests() -> dict[int, str]:
    """The guest of each minor."""
    return {minor: name for name, minors in kernel.minors(kernel.by_res()).items() for minor in minors}


def _folder(device: str) -> str:
    return system_path(f"/sys/class/block/{device}")


def _below(device: str) -> list[str]:
    return State(_folder(device)).names("slaves")


def _physical(device: str) -> list[str]:
    return [disk for lower in _below(device) for disk in _physical(lower)] or [device]


def _is_busy(device: str) -> bool:
    return any(count != "0" for count in kernel.text_of(f"{_folder(device)}/inflight").split())


def _progress(device: str) -> str:
    fields = kernel.text_of(f"{_folder(device)}/stat").split()
    return " ".join(field for number, field in enumerate(fields) if number in COMPLETED)
