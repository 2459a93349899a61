"""Whether a guest can still leave a node in standby without a person's help."""

from typing import NamedTuple

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.failing import suspends_standby
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.decide.safety_rules import is_held_by_failed_disk


class StandbyFlags(NamedTuple):
    mine: Flag
    peers: Flag
    peer_fails: Flag


def lasting_obstacle(node: NodeFacts, vm: VmFacts, flags: StandbyFlags) -> str:
    """What keeps the guest here until a person acts, or "". A dead peer may return by itself."""
    if node.stale or vm.moving or vm.down:
        return ""
    if not flags.mine.yes:
        return "the standby was ended"
    if suspends_standby(flags.mine, flags.peer_fails, False):
        return "the standby is suspended, because the peer keeps failing"
    if node.maintenance:
        return "maintenance is on"
    if node.unsupported:
        return node.unsupported
    was_typed_there = flags.peers.yes and not flags.peers.text  # kc-power ends its own standby
    if node.alive and was_typed_there and not node.peer.needed:
        return "the peer is in standby too"
    if vm.split_brain and not vm.connected:
        return "both copies of its disks were written to"
    return "one copy of its disks has failed" if is_held_by_failed_disk(vm) else ""
