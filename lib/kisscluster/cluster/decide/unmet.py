"""The rules for the marker `unmet` (docs/dev/data-safety.md, "Both copies are read after a boot")."""

from kisscluster.cluster.decide.drbd_state import GOOD_DISK, Drbd
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.identifiers import Standing


def may_lack_writes(node: NodeFacts, vm: VmFacts) -> bool:
    """This node has booted, and the peer's copy is unread or may be newer."""
    drbd = vm.me.drbd
    if drbd is None or drbd.disk not in GOOD_DISK or vm.me.ahead or drbd.has_met:
        return False
    peer_may_be_newer = vm.peer.drbd is None or vm.peer.unmet >= max(vm.me.unmet, Standing.WAS_PRIMARY)
    return (node.alive or drbd.connected) and bool(vm.me.unmet) and peer_may_be_newer


def is_met(vm: VmFacts) -> bool:
    """DRBD has compared the copies, or the connected peer has run all the time, so that its `ahead` tells."""
    peer_knows = vm.connected and vm.peer.drbd is not None and not (vm.peer.unmet or vm.split_brain)
    has_a_disk = vm.me.has_disk or vm.peer.has_disk
    return vm.me.drbd is not None and (vm.me.drbd.has_met or (peer_knows and has_a_disk))


def has_written_alone(before: bool, drbd: Drbd) -> bool:
    """kc-heartbeat reports such a copy as unmet while it lacks `ahead`: kc-failover may be unable to set that."""
    return drbd.only_copy or (before and not drbd.has_met)
