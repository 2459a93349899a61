"""What DRBD leaves undone when a frozen disk with several volumes reconnects (docs/dev/drbd.md, "Several volumes")."""

from contextlib import nullcontext

from kisscluster.base.cli import Call
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Lock, Past, Run, Var
from kisscluster.cluster.act import drbd
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode

RECENT = 120.0  # seconds since a change of DRBD's state; several ticks


def _may_differ_by_comparison(local: LocalNode, name: str) -> bool:
    """A comparison also marks blocks, but does not show which copy is right. After a freeze, they may be writes."""
    if local.run.has(Run.FROZE / name):
        return False
    differs = (local.state.read(Var.PAST.folder(Past.COMPARE) / name) or "").partition(" ")[2][:1].isdecimal()
    return differs or name in (local.run.read(Run.COMPARING), local.run.read(Run.COMPARING.peer))


def resync_skipped(call: Call, local: LocalNode, name: str) -> bool:
    """Resync the volumes that count as up to date, although the peer lacks writes. True if there are any."""
    volumes = kernel.marked_volumes(name)
    if not volumes or _may_differ_by_comparison(local, name):
        return False
    call.syslog(f"{name}: the peer lacks blocks of {', '.join(volumes)}: resyncing them")
    drbd.resync_marked(call.runner, name, volumes).checked(f"{name}: drbdadm")
    return True


def _may_have_waiting_requests(disk: Drbd | None) -> bool:
    return disk is not None and disk.writable and all(volume.disk == "Diskless" for volume in disk.volumes)


def finish_reconnects(call: Call, local: LocalNode) -> None:
    """No fence handler waits for an incomplete copy, and that of a whole one may have ended too early."""
    recent = {name: disk for name, disk in kernel.read().items() if disk.has_several_volumes
              and ((local.run.age(Run.DRBD / name) or 0.0) < RECENT or local.run.has(Run.FROZE / name))}
    lacking = kernel.out_of_sync() if recent else {}
    for name, disk in recent.items():
        if _may_have_waiting_requests(disk) or (disk.connected and lacking.get(name) and kernel.marked_volumes(name)):
            try:
                _finish(call, local, name)
            except Failure as failure:  # the next tick tries again
                call.refuse(str(failure))
        elif disk.even and lacking.get(name) == 0:
            call.remove(local.run, Run.FROZE / name)


def _finish(call: Call, local: LocalNode, name: str) -> None:
    """The lock keeps kc-adjust from attaching a repaired disk meanwhile. A sender holds it, and waits for QEMU."""
    with nullcontext() if local.run.has(Run.OUTGOING / name) else call.locked(Lock.GUEST.of(name), 0):
        if not resync_skipped(call, local, name) and _may_have_waiting_requests(kernel.read().get(name)):
            # A volume with open requests is awake. Its `detach` would wait for them, and block all DRBD commands
            for volume in kernel.idle_volumes(name):
                drbd.wake_requests(call.runner, volume)
