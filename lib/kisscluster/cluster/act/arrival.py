"""The sender's copy wins a power cut until a migration's handover (docs/dev/drbd.md, "Two primaries")."""

from contextlib import suppress

from kisscluster.base.cli import Call
from kisscluster.base.run import Completed
from kisscluster.base.state_names import Run, Var
from kisscluster.cluster.act import drbd, markers
from kisscluster.cluster.decide.migration.protocol import DONE_TIMEOUT
from kisscluster.cluster.observe import kernel


def begin(call: Call, name: str) -> None:
    """Call this before the receiver's disk becomes primary."""
    markers.set_durably(call, call.state, Var.ARRIVING / name)
    call.write(call.run, Run.UNFLUSHED / name, "")


def finish(call: Call, name: str, disks: list[str]) -> None:
    """Store the sender's last writes, and let it demote its disk. `disks`: those below DRBD, which may be frozen."""
    if disks and (ended := call.runner.do("sync", *disks, timeout=DONE_TIMEOUT)).status:
        call.warn(f"{name}: its disk on this node could not be flushed: {ended.message}")
        if ended.timed_out:  # the caller tries again. After an error the guest can run on the peer's copy
            return
    if not call.remove(call.state, Var.ARRIVING / name):
        call.state.make_durable(Var.ARRIVING / name)
    call.remove(call.run, Run.UNFLUSHED / name)


def cancel(call: Call, name: str) -> None:
    """The disk is secondary, so the marker does no harm until kc-promote tries again."""
    with suppress(OSError):
        call.remove(call.state, Var.ARRIVING / name)
    call.remove(call.run, Run.UNFLUSHED / name)


def give_way(call: Call, name: str) -> Completed | None:
    """Before an attach, keep DRBD from taking a receiver's copy for a crashed primary. Return the call that failed."""
    if not call.state.has(Var.ARRIVING / name):
        return None
    call.log(f"{name}: this disk went off while the guest migrated to it: it no longer counts as a crashed primary")
    for volume in drbd.volumes(call.runner, name):
        if kernel.is_attached(volume):
            continue
        ended = drbd.forget_primary(call.runner, volume)
        if ended.status and drbd.may_attach(call.runner, volume):
            return ended
    cancel(call, name)
    return None
