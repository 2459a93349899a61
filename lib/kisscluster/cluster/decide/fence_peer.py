"""The answer of kc-fence-peer to DRBD. It is computed repeatedly until there is one."""

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.safety_rules import may_go_alone, overtaken, peer_yielded

WAIT, RESET, OVER, REFUSED = -1, -2, -3, 1
OUTDATED, UNREACHABLE, STONITHED = 4, 5, 7


def answer(node: NodeFacts, vm: VmFacts, promoting: bool) -> int:
    """An exit code for DRBD's fence-peer (docs/drbd.md, "Fencing"), or WAIT, RESET, OVER for a frozen primary."""
    if not promoting and vm.me.drbd is not None and not vm.frozen:
        return OVER
    if overtaken(node, vm):
        return REFUSED if promoting else RESET
    if may_go_alone(node, vm):
        return permission(node, vm)
    return REFUSED if promoting else WAIT


def permission(node: NodeFacts, vm: VmFacts) -> int:
    """The exit code that lets DRBD continue alone.

    The peer's death never promotes a copy that is only Consistent, as after a reboot (docs/drbd.md, "Fencing"). Such a
    copy gets 4 only if it is `ahead` or the peer has yielded.
    """
    consistent = vm.me.disk == "Consistent"
    ahead_after_reboot = consistent and vm.me.ahead
    if peer_yielded(node, vm) or ahead_after_reboot:
        return OUTDATED
    return STONITHED if node.proven and not consistent else UNREACHABLE
