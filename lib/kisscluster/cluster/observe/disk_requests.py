"""The requests that DRBD has passed to this node's disks (docs/dev/drbd.md, "A disk that hangs").

Only /proc, /sys and /dev are read, so this works while the system disk hangs.
"""

import re
from typing import NamedTuple

from kisscluster.base.state import State, system_path
from kisscluster.cluster.decide.hung_disk import Raid
from kisscluster.cluster.observe import kernel

BUSY = re.compile(r"^ *(\d+): cs:(\w+) .*\n.* (dw:\d+ dr:\d+ .*?)lo:[1-9]", re.M)
LOCKS_BLOCKS = ("Sync", "PausedSync", "Verify")  # in these connection states, a request can wait for the peer's disk
# Fields of a block device's `stat`. Discards and flushes count as writes
READS, WRITES = (0,), (4, 11, 15)
TIMED, MILLISECONDS = (0, 4), (3, 7)  # without discards, which may be slow on a good disk


class Waiting(NamedTuple):
    """A minor with open requests.

    A *progress* has one word for the open reads, and one for the open writes. Each changes when one of them completes.
    """

    progress: str  # of its volume
    disks: list[str]  # the disks or partitions at the bottom of LVM and software RAID
    busy: dict[str, str]  # the progress of those that have requests, of any volume
    raids: tuple[Raid, ...] = ()  # between the volume and the disks
    completed: int = 0  # the volume's requests so far
    took: float = 0.0  # their seconds in all


def outstanding() -> dict[int, Waiting]:
    found = {}
    for minor, connection, counters in BUSY.findall(kernel.text_of(kernel.proc_drbd())):
        device = f"drbd{minor}"
        volumes, disks = _below(device), sorted(set(_physical(device)))
        progress = " ".join(filter(None, map(_progress, volumes)))
        if connection.startswith(LOCKS_BLOCKS) and volumes and not progress:
            continue
        stat = [sum(field) for field in zip(*(_numbers(volume, "stat") for volume in volumes), strict=False)]
        # A suspended volume shows no request. DRBD's own counters miss flushes
        progress = progress or ",".join([*counters.split(), str(_sum(stat, READS + WRITES))])
        busy = {disk: words for disk in disks if (words := _progress(disk))}
        took = _sum(stat, MILLISECONDS) / 1000
        found[int(minor)] = Waiting(progress, disks, busy, tuple(_raids(device)), _sum(stat, TIMED), took)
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


def _raids(device: str) -> list[Raid]:
    lower = _below(device)
    found = [raid for one in lower for raid in _raids(one)]
    if len(lower) > 1 and (spare := _redundancy(device)) > 0:
        found.append(Raid([_physical(one) for one in lower], spare))
    return found


def _redundancy(device: str) -> int:
    """How many more members a software RAID could lose, at best."""
    members, missing = (sum(_numbers(device, f"md/{name}")) for name in ("raid_disks", "degraded"))
    by_level = {"raid1": members - 1, "raid4": 1, "raid5": 1, "raid6": 2, "raid10": members // 2}
    return by_level.get(kernel.text_of(f"{_folder(device)}/md/level").strip(), 0) - missing


def _numbers(device: str, file: str) -> list[int]:
    return [int(word) for word in kernel.text_of(f"{_folder(device)}/{file}").split() if word.isdecimal()]


def _sum(stat: list[int], fields: tuple[int, ...]) -> int:
    return sum(count for field, count in enumerate(stat) if field in fields)


def _progress(device: str) -> str:
    """Empty without an open request."""
    stat = _numbers(device, "stat")
    words = f"read:{_sum(stat, READS)}", f"written:{_sum(stat, WRITES)}"
    return " ".join(word for word, count in zip(words, _numbers(device, "inflight"), strict=False) if count)
