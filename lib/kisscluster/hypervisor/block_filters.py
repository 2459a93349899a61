"""Point-in-time views of a running guest's disks (docs/dev/platform.md, "Backups").

A filter in front of each disk copies old data to an unnamed file before it is overwritten. If that copy fails, the view
breaks, but the guest's write still succeeds.
"""

import os
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple

from kisscluster.base import clock
from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor import io_threads
from kisscluster.hypervisor.json_lines import Refused
from kisscluster.hypervisor.qmp import Qmp

GUARD, SAVED, VIEW, TARGET = "kc-guard", "kc-saved", "kc-view", "kc-target"
SNAP_FILTER, SNAP_TARGET = "kc-kept", "kc-keeper"  # snapshot nodes, below a backup's (backup/snapshot/old_blocks.py)
JOB = "kc-backup"
# Seconds that a guest write may wait for the old data to be saved. QEMU 7.2 stores it as 32-bit nanoseconds.
COPY_TIMEOUT = 4
WORKERS = 4  # concurrent 1 MiB reads; guest requests queue behind them, and QEMU's default is 64
REQUESTS = ("rd", "wr", "flush")
JOB_TIMEOUT, POLL_INTERVAL = 10.0, 0.1  # seconds to wait for a job to end, and between checks


class Disk(NamedTuple):
    number: int
    device: str  # QOM path of the guest device
    node: str  # block node that the device currently writes to
    size: int


def disks(qmp: Qmp) -> list[Disk]:
    """List the disks that the running guest has, even if its configuration has changed since."""
    found = []
    try:
        for block in qmp.items("query-block"):
            medium = block.get("inserted") or {}
            if name := re.fullmatch(rf"(?:disk|{SNAP_FILTER}|{GUARD})([0-9]+)", medium.get("node-name", "")):
                size = int(medium["image"]["virtual-size"])
                found.append(Disk(int(name[1]), block["qdev"], medium["node-name"], size))
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise Failure(Exit.UNAVAILABLE, f"{qmp.path}: query-block: not understood: {error!r}") from None
    return sorted(found)


class PausedGuest(NamedTuple):
    """A paused guest. Change a disk's block graph only through this class, because mistakes make QEMU abort."""

    qmp: Qmp

    def write_to(self, disk: Disk, node: str) -> None:
        """Attach the disk to `node`. QEMU aborts if it is already attached, or on a write beyond a filter's target."""
        if node in [one.node for one in disks(self.qmp) if one.device == disk.device]:
            return
        nodes = self.qmp.items("query-named-block-nodes", flat=True)
        sizes = {one.get("node-name"): one.get("image", {}).get("virtual-size") for one in nodes}
        targets = [sizes.get(f"{kind}{disk.number}") for kind in (SAVED, SNAP_TARGET)]
        own = f"disk{disk.number}"
        if node != own and any(size not in (sizes[own], None) for size in targets):
            raise Failure(Exit.AGAIN, "one of the guest's disks has just grown")
        self.qmp.request("qom-set", {"path": disk.device, "property": "drive", "value": node})


@contextmanager
def at_rest(qmp: Qmp) -> Iterator[PausedGuest]:
    """Pause the guest. QEMU 7.2 aborts if the block graph changes while a request is in flight."""
    runs = qmp.execute("query-status").get("status") == "running"
    if runs:
        try:
            io_threads.raise_priority(qmp)
            qmp.execute("stop")
        finally:
            io_threads.reset_priority(qmp)
    try:
        yield PausedGuest(qmp)
    finally:
        if runs:
            qmp.execute("cont")


def resume(qmp: Qmp) -> None:
    """Finish an at_rest() whose command was killed, or has given up on a busy disk."""
    io_threads.reset_priority(qmp)
    if qmp.execute("query-status").get("status") == "paused":
        qmp.execute("cont")


def attach_backup(guest: PausedGuest, found: Sequence[Disk], folder: str) -> None:
    """Insert the backup filters. The backup shows the disks as they are at this moment."""
    for disk in found:
        _add_filter(guest.qmp, disk, folder)
    for disk in found:
        guest.write_to(disk, f"{GUARD}{disk.number}")
        _add(guest.qmp, "snapshot-access", VIEW, disk, file=f"{GUARD}{disk.number}", **{"read-only": True})


def _add_filter(qmp: Qmp, disk: Disk, folder: str) -> None:
    fd = os.open(folder, os.O_TMPFILE | os.O_RDWR | os.O_CLOEXEC, 0o600)
    try:
        os.ftruncate(fd, disk.size)
        number = qmp.execute("add-fd", (fd,), opaque=JOB).get("fdset-id")
    finally:
        os.close(fd)
    _add(qmp, "raw", SAVED, disk, file={"driver": "file", "filename": f"/dev/fdset/{number}"})
    # By default the guest's write would fail if saving the old data fails.
    rule = {"on-cbw-error": "break-snapshot", "cbw-timeout": COPY_TIMEOUT}
    _add(qmp, "copy-before-write", GUARD, disk, file=disk.node, target=f"{SAVED}{disk.number}", **rule)


def attach_snapshot(guest: PausedGuest, found: Sequence[Disk], path: str) -> None:
    """From now on, send old data to the snapshot's keeper process before it is overwritten."""
    for disk in found:
        for driver, kind, options in snapshot_nodes(disk.number, path):
            _add(guest.qmp, driver, kind, disk, **options)
    for disk in found:
        guest.write_to(disk, f"{SNAP_FILTER}{disk.number}")


def snapshot_nodes(number: int, path: str) -> list[tuple[str, str, dict[str, object]]]:
    """Return driver, name and options of a disk's nodes. The keeper has its own timeout: QEMU's expires silently."""
    server = {"type": "unix", "path": path}
    rule: dict[str, object] = {"on-cbw-error": "break-snapshot", "cbw-timeout": 0}
    return [
        ("nbd", SNAP_TARGET, {"server": server, "export": str(number)}),
        ("copy-before-write", SNAP_FILTER, {"file": f"disk{number}", "target": f"{SNAP_TARGET}{number}", **rule}),
    ]


def detach_snapshot(connect: Callable[[], Qmp]) -> None:
    """Remove the snapshot filters. No backup of the guest may be running."""
    detach_backup(connect)
    with connect() as qmp:
        if _our_nodes(qmp, SNAP_FILTER, SNAP_TARGET):
            with at_rest(qmp) as guest:
                for disk in disks(qmp):
                    guest.write_to(disk, f"disk{disk.number}")
                _remove(qmp, SNAP_FILTER, SNAP_TARGET)


def _add(qmp: Qmp, driver: str, kind: str, disk: Disk, **options: object) -> None:
    qmp.request("blockdev-add", {"driver": driver, "node-name": f"{kind}{disk.number}", **options})


def copy(qmp: Qmp, disk: Disk, path: str, speed: int) -> None:
    """Start sending one disk's view to an NBD server. `speed` is in bytes per second, and 0 means unlimited.

    QEMU acts as the client, because QEMU 7.2 can exit when a reader of its own NBD server goes away.
    """
    server = {"type": "unix", "path": path}
    _add(qmp, "nbd", TARGET, disk, server=server, export="disk")
    limit = {"x-perf": {"max-workers": WORKERS}}
    names = {"device": f"{VIEW}{disk.number}", "target": f"{TARGET}{disk.number}", "job-id": f"{JOB}{disk.number}"}
    qmp.request("blockdev-backup", {**names, "sync": "full", "speed": speed, "auto-dismiss": False, **limit})


def _jobs(qmp: Qmp) -> dict[str, dict[str, Any]]:
    return {str(job["id"]): job for job in qmp.items("query-jobs") if str(job.get("id", "")).startswith(JOB)}


def read_progress(qmp: Qmp, disk: Disk) -> tuple[int, bool, str]:
    """Return the bytes read so far, whether the job has ended, and its error. Raises Failure NO if it is gone."""
    job = _jobs(qmp).get(f"{JOB}{disk.number}")
    if job is None:
        raise Failure(Exit.NO, "another program has ended the backup job")
    done = job.get("current-progress", 0)
    return done if isinstance(done, int) else 0, job.get("status") == "concluded", str(job.get("error", ""))


def io_wait(qmp: Qmp) -> float:
    """Return the total seconds that the guest's requests have taken on all its disks."""
    stats = [block.get("stats") for block in qmp.items("query-blockstats")]
    times = [one.get(f"{kind}_total_time_ns") for one in stats if isinstance(one, dict) for kind in REQUESTS]
    return sum(time for time in times if isinstance(time, int) and 0 <= time < 1 << 64) / 1e9


def pause(qmp: Qmp, disk: Disk, paused: bool) -> None:
    name = f"{JOB}{disk.number}"
    before = "running" if paused else "paused"
    if _jobs(qmp).get(name, {}).get("status") != before:
        return
    with suppress(Refused):  # it has just ended, or is already pausing
        qmp.request("job-pause" if paused else "job-resume", {"id": name})


def finish_copy(qmp: Qmp, disk: Disk) -> None:
    """Remove a finished job. Its server must be gone: otherwise QEMU waits for the server, and the guest for QEMU."""
    qmp.request("job-dismiss", {"id": f"{JOB}{disk.number}"})
    qmp.request("blockdev-del", {"node-name": f"{TARGET}{disk.number}"})


def detach_backup(connect: Callable[[], Qmp]) -> None:
    """Remove all backup jobs and filters, including those of earlier runs. Raises Failure if any remain.

    Each poll opens a new connection, because QEMU serves only one at a time.
    """
    with connect() as qmp:
        jobs = _jobs(qmp)
        for name in jobs:
            with suppress(Refused):  # it has ended, perhaps just now
                qmp.request("block-job-cancel", {"device": name, "force": True})
    end = clock.monotonic() + JOB_TIMEOUT
    while any(job.get("status") != "concluded" for job in jobs.values()):
        if clock.monotonic() > end:
            raise Failure(Exit.UNAVAILABLE, "a backup job does not end: check that the store still responds")
        clock.sleep(POLL_INTERVAL)
        with connect() as qmp:
            jobs = _jobs(qmp)
    with connect() as qmp:
        if jobs or _our_nodes(qmp, GUARD, SAVED, VIEW, TARGET):
            _release(qmp, jobs)


def _release(qmp: Qmp, jobs: dict[str, dict[str, Any]]) -> None:
    for name in jobs:
        qmp.request("job-dismiss", {"id": name})
    with at_rest(qmp) as guest:
        _remove(qmp, TARGET, VIEW)
        below = _our_nodes(qmp, SNAP_FILTER)
        for disk in disks(qmp):
            own = f"{SNAP_FILTER}{disk.number}"
            guest.write_to(disk, own if own in below else f"disk{disk.number}")
        _remove(qmp, GUARD, SAVED)
    for files in qmp.items("query-fdsets"):
        if f"'opaque': '{JOB}'" in str(files.get("fds")):
            qmp.request("remove-fd", {"fdset-id": files.get("fdset-id")})


def _our_nodes(qmp: Qmp, *kinds: str) -> list[str]:
    names = [str(node.get("node-name")) for node in qmp.items("query-named-block-nodes", flat=True)]
    return [name for name in names if re.fullmatch(rf"({'|'.join(kinds)})[0-9]+", name)]


def _remove(qmp: Qmp, *kinds: str) -> None:
    """Remove the nodes in the given order, because a node in use cannot be removed."""
    for kind in kinds:
        for name in _our_nodes(qmp, kind):
            qmp.request("blockdev-del", {"node-name": name})
