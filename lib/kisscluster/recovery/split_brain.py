"""Each node's half of the end of a split brain: one discards its copy, and the other offers its own."""

from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed
from kisscluster.base.state_names import Lock, Var
from kisscluster.base.systemd import unit, wait_for
from kisscluster.cluster.act import cut_resync, drbd, markers, stale_raid
from kisscluster.cluster.decide.drbd_state import FAILED_DISK
from kisscluster.cluster.decide.safety_rules import must_not_connect
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, facts_of

TRIES = 3
STOP_MARGIN = 30.0  # seconds in addition to the guest's stop_timeout


def take_peers_copy(call: Call, local: LocalNode, vm: Vm) -> None:
    """Discard our copy. The lock keeps kc-failover from starting the guest on it again."""
    for _ in range(TRIES):
        for kind in ("vm", "promote"):
            wait_for(call.runner, "stop", unit(kind, vm.name), vm.stop_timeout + STOP_MARGIN)
        with call.locked(Lock.GUEST.of(vm.name)):
            if _discard(call, local, vm.name):
                return
    raise Failure(Exit.AGAIN, f"{vm.name}: its disk is still in use here: try again")


def _discard(call: Call, local: LocalNode, name: str) -> bool:
    """Return false if the disk is in use again."""
    disk = kernel.read().get(name)
    if disk is None:
        raise Failure(Exit.AGAIN, f"{name}: its DRBD disk is not up here: see kc-status")
    if why := stale_raid.refusal(call, name):
        raise Failure(Exit.UNSAFE, f"{name}: {why}")
    if disk.primary and not call.dry:
        return False
    _check(drbd.disconnect_from_primary(call.runner, name), f"{name}: drbdadm disconnect")
    if disk.has_several_volumes:
        _mark_inconsistent(call, name)
    call.remove(local.state, Var.SPLIT_BRAIN / name)
    markers.drop_ahead(call, local, name)
    if disk.has_several_volumes:
        ended = drbd.adjust(call.runner, name)
        if disk.disk not in FAILED_DISK:
            ended.checked(f"{name}: drbdadm adjust")
    else:
        _check(drbd.connect(call.runner, name, discard=True), f"{name}: drbdadm connect")
    return True


def _mark_inconsistent(call: Call, name: str) -> None:
    """Make every volume the target of the next resync. DRBD may overrule --discard-my-data for each of them."""
    cut_resync.begin_anew(call, name).checked(f"{name}: drbdadm invalidate")
    drbd.detach(call.runner, name).checked(f"{name}: drbdadm detach")
    for volume in drbd.volumes(call.runner, name):
        ended = drbd.mark_inconsistent(call.runner, volume)
        if ended.status and drbd.may_attach(call.runner, volume):
            ended.checked(f"{volume}: drbdadm set-gi")


def _check(ended: Completed, what: str) -> None:
    if ended.status not in (0, drbd.NOT_UP):  # it may already be in that state
        raise Failure(Exit.UNAVAILABLE, f"{what}: {ended.status}: {ended.message}")


def offer_copy(call: Call, local: LocalNode, vm: Vm) -> None:
    """Let the peer resync from this copy. While it may still have an old instance, a later tick connects."""
    with call.locked(Lock.GUEST.of(vm.name)):
        call.remove(local.state, Var.SPLIT_BRAIN / vm.name)
        node, facts = facts_of(local, vm)
        if call.dry or not (facts.connected or must_not_connect(node, facts)):
            drbd.connect(call.runner, vm.name)
