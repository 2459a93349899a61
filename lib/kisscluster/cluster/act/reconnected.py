"""What DRBD leaves undone when a frozen disk with several volumes reconnects (docs/dev/drbd.md, "Several volumes")."""

from kisscluster.base.cli import Call
from kisscluster.base.state_names import Run
from kisscluster.cluster.act import drbd
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode

RECENT = 120.0  # seconds since a change of DRBD's state; several ticks


def resync_skipped(call: Call, name: str) -> bool:
    """Resync the volumes that count as up to date, although the peer lacks writes. True if there are any."""
    disk, volumes = kernel.read().get(name), kernel.marked_volumes(name)
    if not (disk and disk.has_several_volumes and volumes):
        return False
    call.syslog(f"{name}: the peer lacks blocks of {', '.join(volumes)}: resyncing them")
    drbd.resync_marked(call.runner, name, volumes, disk.primary).checked(f"{name}: drbdadm")
    return True


def tend_incomplete_copies(call: Call, local: LocalNode) -> None:
    """No fence handler waits for these to reconnect."""
    for name, disk in kernel.read().items():
        if not (disk.has_several_volumes and disk.writable and disk.connected) or disk.disk == "UpToDate":
            continue
        resync_skipped(call, name)
        if disk.is_detached and (local.run.age(Run.DRBD / name) or 0.0) < RECENT:
            drbd.wake_requests(call.runner, name)
