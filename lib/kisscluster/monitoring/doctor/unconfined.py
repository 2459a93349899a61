"""Name what the QEMUs on this node can reach beyond their guests' disks and taps."""

import os
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.confinement import FILES, FOLDER, LIMITS, NETWORK, PEER, Record, parse
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import qemu

REACHES = {
    FOLDER: "all space of /run/kisscluster",
    FILES: "the node's public sockets and /dev/shm",
    NETWORK: "the node's networks",
}
NOT_MOUNTED = "a mount was not possible; see its unit's journal"
FAILED = {
    FOLDER: NOT_MOUNTED,
    FILES: NOT_MOUNTED,
    NETWORK: "IPAddressDeny= had no effect; the kernel may lack BPF for cgroups",
}
OPEN_DISPLAY = "its `vnc` is not `socket`, so whoever reaches that address can also connect to its display"
UNUSUAL = "it has an `extra`, or a `vnc` that is no plain address"
REMEDY = "it gets its limits when it migrates or restarts"
SHARED_USER = "their QEMUs share a user, and so reach each other's disks; with `hardware` 2 or later each has its own"


class Gap(NamedTuple):
    limits: tuple[str, ...]
    reason: str


def gaps(record: Record, migrates: bool) -> Iterator[Gap]:
    if not record:
        yield Gap(LIMITS, f"an older version has started it; {REMEDY}")
        return
    if left_out := tuple(limit for limit in LIMITS if limit not in record):
        yield Gap(left_out, UNUSUAL if FILES in left_out else OPEN_DISPLAY)
    yield from (Gap((limit,), why) for limit, why in FAILED.items() if record.get(limit) is False)
    if record.get(NETWORK) and not record.get(PEER) and not migrates:
        yield Gap((NETWORK,), f"its last migration has left the filter open; {REMEDY}")


def find_gaps(local: LocalNode) -> dict[Gap, list[str]]:
    """The running guests that have each gap."""
    found: dict[Gap, list[str]] = {}
    for name in local.run.names(Run.RUNNING):
        migrates = local.run.has(Run.OUTGOING / name) or local.run.has(Run.INCOMING / name)
        for gap in gaps(parse(local.run.read(Run.CONFINED / name)), migrates):
            found.setdefault(gap, []).append(name)
    return found


def find_shared_users(local: LocalNode) -> list[list[str]]:
    """Groups of running guests. A folder's owner is the user of its QEMU, whatever the definition says by now."""
    by_user: dict[int, list[str]] = {}
    for name in local.run.names(Run.RUNNING):
        with suppress(OSError):
            by_user.setdefault(os.stat(qemu.folder(local.run.root, name)).st_uid, []).append(name)
    return [names for names in by_user.values() if len(names) > 1]


def remarks(local: LocalNode) -> Iterator[str]:
    for gap, names in find_gaps(local).items():
        yield f"{', '.join(names)}: QEMU can use {', '.join(REACHES[limit] for limit in gap.limits)}: {gap.reason}"
    for names in find_shared_users(local):
        yield f"{', '.join(names)}: {SHARED_USER}"
