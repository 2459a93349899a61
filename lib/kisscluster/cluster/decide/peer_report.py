"""What still counts of the last report of a peer that is no longer heard. Its files stay, possibly for days."""

from kisscluster.cluster.decide.facts import PARTED, Copy, NodeFacts, VmFacts
from kisscluster.cluster.decide.safety_rules import by_death


def still_valid(node: NodeFacts, vm: VmFacts) -> Copy:
    """The peer's report about a guest, without what is known to be outdated.

    An arriving guest keeps all of it: the sender's `gone` is a promise that outlives the sender.
    """
    if node.alive or vm.me.incoming:
        return vm.peer
    cannot_run = _cannot_run_there(node, vm)
    if not (cannot_run or node.dead):
        return vm.peer
    may_run = vm.peer.running and not cannot_run  # a peer that is only cut off also seems dead
    return vm.peer._replace(running=may_run, failed=False, off=False, outgoing="", incoming="")


def may_run_cut_off(node: NodeFacts, vm: VmFacts) -> bool:
    """A peer that is only cut off seems dead. Its guest freezes, unless it continues without our copy, or has won."""
    may_have_won = node.links.gap == PARTED and not vm.me.ahead
    continues_alone = may_have_won or vm.me.yields or (vm.may_run_there and vm.me.disk != "UpToDate")
    return node.dead and not node.proven and continues_alone


def may_run_unheard(node: NodeFacts, vm: VmFacts) -> bool:
    """For a node that has not heard its peer since the boot: nothing else shows that the guest does not run there."""
    is_away = node.missing or node.proven or (node.silent_machine and not node.links.starting)
    is_unused_there = vm.me.running or vm.me.ahead or (vm.connected and not vm.peer_primary)
    return not (node.alive or is_away or is_unused_there)


def is_old_instance(vm: VmFacts) -> bool:
    """The guest that the peer reports is frozen, because this node has continued without it."""
    return vm.peer.running and vm.me.ahead and not (vm.peer.ahead or vm.connected)


def _cannot_run_there(node: NodeFacts, vm: VmFacts) -> bool:
    """The peer is proven off, or only this node may continue with the guest's disk."""
    if vm.connected and vm.peer_primary:
        return False
    has_good_copy = vm.me.disk == "UpToDate" and not vm.split_brain
    return node.proven or (has_good_copy and (vm.me.ahead or by_death(node, vm)))
