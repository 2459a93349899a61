"""Whether a guest's disks may be overwritten from this node, and when an interrupted attempt is over."""

from __future__ import annotations

from kisscluster.cluster.decide.facts import CONFIGURE, NodeFacts, VmFacts
from kisscluster.cluster.decide.safety_rules import is_overwritten
from kisscluster.cluster.for_tools.snapshot_state import ROLLBACK, VOID, SnapshotState


def refusal(node: NodeFacts, vm: VmFacts) -> str:
    """Why the disks must not be overwritten, or "". A running guest is no obstacle: it is stopped first."""
    drbd = vm.me.drbd
    if node.stale or drbd is None:
        return node.stale or "its DRBD disk is not up on this node"
    if vm.split_brain:
        return f"both copies of its disks were written to: first kc-resolve {vm.name}"
    if vm.unfinished == CONFIGURE:
        return f"the import or removal of one of its disks is not finished: first type {CONFIGURE}"
    if vm.moving:
        return "it is migrating: try again afterwards"
    if is_overwritten(node, vm):
        return f"its disks are being overwritten already, by {vm.unfinished}"
    if drbd.frozen:
        return "its writes are frozen: see kc-status"
    if drbd.connected:
        return "" if "UpToDate" in (drbd.disk, drbd.peer_disk) else "neither copy of its disks is good: see kc-status"
    if drbd.disk not in ("UpToDate", "Consistent"):
        return f"its copy on this node is {drbd.disk}, and not connected to the other: see kc-status"
    peer_is_newer = node.alive and (vm.peer_primary or vm.peer.ahead)
    if peer_is_newer and not vm.primary:
        return "the newer copy of its disks is on the peer, and the two are not connected: type this there"
    return ""


def abandoned(node: NodeFacts, vm: VmFacts, snapshot: SnapshotState | None) -> bool:
    """Has the command ended before its first write? Then the guest may start again.

    A command on a peer that is merely silent sees the release, and writes nothing. A rollback writes only from a
    sealed snapshot, and a sealed one never becomes void.
    """
    if vm.rewriting is not False:
        return False
    if vm.begun_there:
        peer_is_silent = not (node.alive or node.stale or node.links.starting)
        return vm.untouched and peer_is_silent
    is_rollback = vm.unfinished.startswith(f"{ROLLBACK} ")
    is_void = snapshot is not None and snapshot.phase == VOID
    return vm.untouched or (is_rollback and is_void)
