"""When a node whose disk hangs resets itself (docs/data-safety.md, "A hung node leaves only good copies behind").

The reset permits no write. The peer sees a dead node, and takes over by the usual rules.
"""

from kisscluster.cluster.decide.facts import Copy, NodeFacts, VmFacts
from kisscluster.cluster.decide.quorum import ALL

WHOLE = ("UpToDate", "Consistent", "Outdated")  # disk states of a copy that could be used, if only by force


def reset_refusal(node: NodeFacts, vms: list[VmFacts], peer_decision: str) -> str:
    """Why this node must not reset itself, or "". By deciding `all`, the peer confirms that it would take over."""
    if why := _pair_refusal(node, peer_decision):
        return why
    for vm in vms:
        if _holds_data(vm.me) and not _peer_has_good_copy(vm):
            return f"the peer has no good copy of {vm.name}"
        if vm.primary and vm.peer.unready:
            return f"{vm.name} could not start on the peer"
    in_use = {vm.name for vm in vms if vm.primary}
    if in_use and in_use.isdisjoint(node.me.hung):
        return "the disks of the guests that it runs still answer"
    return ""


def _pair_refusal(node: NodeFacts, peer_decision: str) -> str:
    if node.maintenance:
        return "maintenance is on"
    if not node.alive:
        return "the peer is silent"
    if node.peer.hung:
        return "a disk of the peer hangs too"
    if not node.links.ping:
        return "the ping address does not answer"
    if node.conflict:
        return "the nodes' configuration differs"
    if not node.peer.fit or peer_decision != ALL:
        return "the peer is not ready to take over"
    return ""


def _holds_data(copy: Copy) -> bool:
    return copy.primary or copy.ahead or copy.disk in WHOLE


def _peer_has_good_copy(vm: VmFacts) -> bool:
    """The peer has every confirmed write, and a marker that lets it continue once this node is dead."""
    return vm.peer.disk == "UpToDate" and (vm.peer.even or vm.peer.ahead) and not vm.me.ahead


def awaits_migration(node: NodeFacts, vms: list[VmFacts], seconds: float, timeout: float) -> bool:
    """A guest whose disks answer is on its way to the peer. It gets as much time again, because other guests wait."""
    return seconds < 2 * timeout and any(vm.me.outgoing and vm.name not in node.me.hung for vm in vms)
