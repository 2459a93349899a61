"""Make a guest's disk primary or secondary. The caller holds the guest's lock."""

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed
from kisscluster.base.state_names import Var
from kisscluster.cluster.act import drbd
from kisscluster.cluster.act.markers import clear_ahead, mark_ahead, set_takeover
from kisscluster.cluster.decide.identifiers import has_diverged
from kisscluster.cluster.decide.safety_rules import may_have_old_instance
from kisscluster.cluster.decide.sync_marks import was_needless
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.state_files import LocalNode

PROMOTE_TIMEOUT = 40.0  # seconds for drbdadm and its handler; if interrupted, both would start over


def promote_once(call: Call, local: LocalNode, vm: Vm, alone: bool) -> int:
    """Run `drbdadm primary` once. Return its exit status, or 75 if the second check forbids it."""
    fresh = alone and not local.state.has(Var.AHEAD / vm.name)
    if alone and not mark_ahead(call, local, vm):
        call.refuse(f"{vm.name}: not promoted: the state of the pair has just changed")
        return Exit.AGAIN
    ended = promote_alone(call, local, vm) if alone else drbd.primary(call.runner, vm.name)
    if ended.status:
        why = "no good copy of its disk is reachable: " if ended.status == drbd.NO_GOOD_COPY else ""
        call.error(f"{vm.name}: {why}drbdadm primary: {ended.status}: {ended.message}")
    if was_needless(fresh, is_refused=ended.status in (drbd.REFUSED, drbd.NO_GOOD_COPY, drbd.NOT_UP)):
        clear_ahead(call, local, vm.name)
    return ended.status


def keep_old_instance_out(call: Call, local: LocalNode, vm: Vm) -> bool:
    """Call this before a promotion without the peer. True if the disk must stay disconnected.

    In an ordinary failover the promotion renews the identifier, so DRBD itself refuses an old instance.
    """
    is_unheard = may_have_old_instance(*state_files.facts_of(local, vm))
    if not (is_unheard and has_diverged(drbd.identifiers(call.runner, vm.name))):
        return False
    set_takeover(call, local, vm.name)
    drbd.disconnect_from_primary(call.runner, vm.name)  # no force: a peer that has just become primary must win
    return True


def promote_alone(call: Call, local: LocalNode, vm: Vm) -> Completed:
    """Keep a living peer from connecting between two volumes: DRBD could then resync them in opposite directions."""
    disk = kernel.read().get(vm.name)
    is_waiting = disk is not None and not disk.connected and disk.connection != "StandAlone"
    may_connect = is_waiting and disk and disk.has_several_volumes and state_files.node_facts(local).alive
    if keep_old_instance_out(call, local, vm) or not may_connect:
        return drbd.primary(call.runner, vm.name)
    drbd.disconnect_from_primary(call.runner, vm.name)
    ended = drbd.primary(call.runner, vm.name)
    if not ended.status:  # otherwise the caller tries again, and the next tick connects
        drbd.connect(call.runner, vm.name)
    return ended


def take_back_half_promotion(call: Call, name: str) -> None:
    """It would keep the peer from starting the guest. If this fails, the next tick tries the promotion again."""
    disk = kernel.read().get(name)
    if disk is not None and disk.partly_primary and not disk.frozen:
        drbd.secondary(call.runner, name)


def demote(call: Call, name: str, end: float) -> Completed:
    """Retry `drbdadm secondary` while the disk is open. The kernel has no event for a close."""
    while True:
        ended = drbd.secondary(call.runner, name)
        if ended.status != drbd.REFUSED or clock.monotonic() + POLL_INTERVAL > end:
            return ended
        clock.sleep(POLL_INTERVAL)
