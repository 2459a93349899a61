"""The answer of kc-fence-peer to DRBD. It is computed repeatedly until there is one."""

from enum import Enum, IntEnum, auto

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.safety_rules import is_incomplete, may_go_alone, overtaken, peer_yielded


class DrbdAnswer(IntEnum):
    """The exit codes of DRBD's handler fence-peer (docs/dev/drbd.md, "Fencing")."""

    REFUSED = 1
    OUTDATED = 4
    UNREACHABLE = 5
    STONITHED = 7


class Step(Enum):
    """What the handler of a frozen primary does if it has no answer."""

    WAIT = auto()
    RESET = auto()
    OVER = auto()  # the disk is no longer frozen


def is_promoting(vm: VmFacts) -> bool:
    """True if DRBD asks for a promotion, and not for a frozen primary. It may ask again for each volume."""
    return not vm.primary or (vm.partly_primary and not vm.frozen)


def answer(node: NodeFacts, vm: VmFacts, promoting: bool) -> DrbdAnswer | Step:
    if not promoting and vm.me.drbd is not None and not vm.frozen:
        return Step.OVER
    if is_incomplete(vm):
        return DrbdAnswer.REFUSED
    if overtaken(node, vm):
        return DrbdAnswer.REFUSED if promoting else Step.RESET
    if may_go_alone(node, vm):
        return permission(node, vm)
    return DrbdAnswer.REFUSED if promoting else Step.WAIT


def permission(node: NodeFacts, vm: VmFacts) -> DrbdAnswer:
    """The exit code that lets DRBD continue alone.

    The peer's death never promotes a copy that is only Consistent, as after a reboot (docs/dev/drbd.md, "Fencing").
    Such a copy gets 4 only if it is `ahead` or the peer has yielded.
    """
    consistent = vm.me.disk == "Consistent"
    ahead_after_reboot = consistent and vm.me.ahead
    if peer_yielded(node, vm) or ahead_after_reboot:
        return DrbdAnswer.OUTDATED
    return DrbdAnswer.STONITHED if node.proven and not consistent else DrbdAnswer.UNREACHABLE
