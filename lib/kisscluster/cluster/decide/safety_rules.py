"""When a node may give a guest up or continue alone, and where a guest belongs. See docs/dev/data-safety.md."""

from kisscluster.cluster.decide import sync_marks
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, GOOD_DISK
from kisscluster.cluster.decide.facts import GONE, OVERDUE, STALE, Copy, NodeFacts, VmFacts
from kisscluster.cluster.decide.identifiers import Standing
from kisscluster.cluster.decide.quorum import Share, decide


def may_give_up(node: NodeFacts, vm: VmFacts) -> bool:
    """The cluster stops or moves a running guest only while the peer has a good copy and can run it.

    A guest whose disk hangs could neither shut down nor finish a migration. A LAN that is only `lost` may return in
    a moment, so it costs no guest its snapshot.
    """
    if vm.name in node.me.hung or has_obsolete_ahead(node, vm):
        return False
    lan_may_return = node.lost_alone and not node.me.asked
    if lan_may_return and vm.me.snapshot:
        return False
    peer_can_run_it = node.alive and node.peer.fit and not node.conflict and not vm.peer.unready
    return peer_has_good_copy(vm) and peer_can_run_it and not stays_for_network(node, vm)


def has_obsolete_ahead(node: NodeFacts, vm: VmFacts) -> bool:
    """A resync has just ended, and its marker would outlive a move. A failing node may never be able to remove it."""
    return vm.me.ahead and vm.me.same and not node.me.unable


def peer_has_only_copy(vm: VmFacts) -> bool:
    """The guest's disk has failed here, and it can migrate to the peer's copy."""
    return vm.me.drbd is not None and vm.me.drbd.uses_peers_copy and not vm.me.ahead


def peer_has_good_copy(vm: VmFacts) -> bool:
    return vm.me.same or peer_has_only_copy(vm)


def is_held_by_failed_disk(vm: VmFacts) -> bool:
    """The guest cannot migrate until a person has repaired a disk."""
    drbd = vm.me.drbd
    if drbd is None:
        return False
    peer_cannot_help = drbd.peer_disk in ("Inconsistent", "Outdated")
    return drbd.peer_disk in FAILED_DISK or (drbd.disk in FAILED_DISK and peer_cannot_help)


def stays_for_network(node: NodeFacts, vm: VmFacts) -> bool:
    """True if the guest's network is dead only on the peer, and this node can continue to serve it."""
    goes_down = node.me.leaving or node.me.hung or (node.on_battery and node.me.asked)
    return vm.peer.offline and not (vm.me.offline or node.me.lan == GONE or goes_down)


def must_end(node: NodeFacts, vm: VmFacts) -> bool:
    """True if the guest runs on both nodes and must end here. The home node keeps it, unless it was overtaken."""
    runs_here = vm.me.running and vm.primary
    runs_on_peer = node.alive and vm.peer.running and vm.peer_primary
    peer_was_overtaken = vm.me.ahead and not vm.peer.ahead  # it resets itself
    keeps_it = vm.at_home or peer_was_overtaken
    return runs_here and runs_on_peer and not vm.moving and not keeps_it


def leaves_behind(node: NodeFacts, vm: VmFacts) -> bool:
    """True if our shutdown must disconnect this disk first.

    It receives a resync, which would otherwise look as if it had lost power. Or it is the second copy of a guest that
    runs on the peer, whose writes would wait. If the peer also shuts down, that guest ends soon anyway.
    """
    drbd = vm.me.drbd
    if drbd is None:
        return False
    if drbd.connected and not drbd.primary and (drbd.disk, drbd.peer_disk) == ("Inconsistent", "UpToDate"):
        return True
    if node.stale or not node.alive or node.peer.leaving:
        return False
    only_peer_is_primary = not drbd.primary and drbd.peer_role == "Primary"
    return drbd.even and only_peer_is_primary and not vm.me.ahead


def awaits_ahead(node: NodeFacts, vm: VmFacts) -> bool:
    """True if our shutdown waits until the peer is ahead. Otherwise the peer would fence us to run this guest."""
    peer_stays = node.alive and not node.stale and not node.peer.leaving
    return peer_stays and vm.me.same and not (vm.primary or vm.me.ahead or vm.peer.ahead)


def awaits_failover(node: NodeFacts, vm: VmFacts) -> bool:
    """True if this node shuts down, and the peer is about to boot a guest that was stopped here for that.

    Without our heartbeat, the peer would leave that guest to us until our machine is off. A marker `ahead` would
    outlive this shutdown, and reset a peer that has booted the guest.
    """
    if not node.me.leaving or node.stale:
        return False
    stays_down = vm.down or vm.peer.failed or vm.peer.off or node.maintenance
    disk_is_free = not vm.me.ahead and not vm.peer_primary
    return disk_is_free and not stays_down and may_give_up(node, vm)


def only_copy(node: NodeFacts, vm: VmFacts) -> bool:
    return sync_marks.is_only_copy(vm.me, vm.peer, node.alive and node.peer.leaving)


def is_mirrored(node: NodeFacts, vm: VmFacts) -> bool:
    """An unused disk can stay connected for longer than the leaving peer's heartbeat runs."""
    return sync_marks.is_mirrored(vm.me, vm.peer, node.peer.leaving)


def may_drop_ahead(node: NodeFacts, vm: VmFacts, fresh: bool) -> bool:
    """A `fresh` marker is obsolete as soon as this kernel sees both copies in sync; the peer need not confirm that."""
    void = fresh and vm.me.same and not node.peer.leaving  # a leaving peer disconnects without asking
    return void or is_mirrored(node, vm)


def both_ahead(vm: VmFacts) -> bool:
    """Both nodes are ahead. A command here may have been killed between writing the marker and its second check."""
    drbd = vm.me.drbd
    disconnected_secondary = drbd is not None and not drbd.primary and not drbd.connected
    return vm.me.ahead and vm.peer.ahead and disconnected_secondary


def knows_split_brain(node: NodeFacts, vm: VmFacts) -> bool:
    """Of a copy that is rightly ahead: the peer's has continued alone too. DRBD may never meet that copy."""
    its = vm.peer.drbd
    return both_ahead(vm) and node.alive and its is not None and (its.running_alone or its.peer_disk == "Outdated")


def awaits_choice(node: NodeFacts, vm: VmFacts) -> bool:
    """No guest starts in a known split brain, unless a person has chosen this copy.

    The peer has then removed its marker. If it lacks its disk, kc-resolve has removed `split-brain` and `unmet` here.
    """
    if vm.me.drbd is None or vm.me.drbd.has_met:
        return False
    if not (vm.me.ahead and (node.alive or vm.connected)):
        return vm.split
    peer_may_be_ahead = vm.peer.ahead or (vm.connected and vm.peer.drbd is None)
    return peer_may_be_ahead and (vm.split or vm.peer.has_disk or bool(vm.me.unmet))


def is_overwritten(node: NodeFacts, vm: VmFacts) -> bool:
    """True while a command on either node is overwriting the guest's disks."""
    on_peer = node.alive and vm.begun_there and vm.peer_primary
    return vm.rewriting or on_peer


def outdate_refusal(node: NodeFacts, vm: VmFacts) -> str:
    """Why our copy must not be outdated, or "" ("The newest copy is never outdated")."""
    if vm.me.ahead:
        return "the newest copy may be here: this node continued without the peer"
    if vm.primary:
        return "it is primary here"
    if not vm.me.yields:
        return "this node did not yield it"
    peer = vm.peer.drbd
    runs_alone = peer is not None and peer.primary and not peer.connected
    if node.alive and (peer is None or runs_alone):
        return ""
    return "the peer does not report that it is primary and disconnected"


def must_detach(vm: VmFacts) -> bool:
    """True if one volume has failed here, and the others must follow ("A copy fails as a whole")."""
    drbd = vm.me.drbd
    if drbd is None or not drbd.partly_failed or drbd.frozen:
        return False
    return drbd.connected and drbd.peer_disk == "UpToDate"


def peer_yielded(node: NodeFacts, vm: VmFacts) -> bool:
    """The peer has promised not to use its copy, and this node has made no such promise."""
    return node.alive and vm.peer.yields and not vm.me.yields


def _nobody_else(node: NodeFacts, vm: VmFacts) -> bool:
    """The peer cannot have continued alone since the copies were last in sync."""
    return node.links.unbroken and vm.me.even and not vm.me.yields


def by_death(node: NodeFacts, vm: VmFacts) -> bool:
    """The peer is off, and went off before it could continue alone."""
    return node.dead and _nobody_else(node, vm)


def may_go_alone(node: NodeFacts, vm: VmFacts) -> bool:
    """True if the disk may become primary, or resume after a freeze, without the peer.

    A node with a stale heartbeat, or one that has just stalled, knows too little. A replaced machine has old data.
    """
    if node.stale or node.links.starting or not node.links.member:
        return False
    return vm.me.ahead or peer_yielded(node, vm) or by_death(node, vm)


def runs_unheard(node: NodeFacts, vm: VmFacts) -> bool:
    """The peer last reported the guest as running, and its machine shows life. A start here would reset it.

    Once this node has continued alone, DRBD calls the other copy Outdated, and that reset is due anyway.
    """
    shows_life = node.links.trace and not (node.alive or node.proven)
    has_taken_over = vm.me.drbd is not None and vm.me.drbd.peer_disk == "Outdated"
    return vm.last_report.running and shows_life and not has_taken_over


def overtaken(node: NodeFacts, vm: VmFacts) -> bool:
    """A current report shows that the peer has continued without us. Our frozen writes must never reach the disk."""
    report_is_current = node.alive and not node.stale
    return report_is_current and vm.peer.ahead and not vm.me.ahead


def may_have_old_instance(node: NodeFacts, vm: VmFacts) -> bool:
    """True unless DRBD or a current report shows that no frozen QEMU on the peer waits for a connection."""
    reports_secondary = vm.peer.has_reported and not vm.peer.primary
    return not (vm.connected or node.missing or (node.alive and not node.stale and reports_secondary))


def keeps_old_instance_out(node: NodeFacts, vm: VmFacts) -> bool:
    """Any connection unfreezes a primary that has no good copy ("An old instance never writes again")."""
    return vm.me.takeover and may_have_old_instance(node, vm)


def depends_on_peer(vm: VmFacts) -> bool:
    """True if the peer's copy stands in for a bad volume here. It cannot if it is older, or is bad too."""
    needs_own_disk = vm.frozen and (vm.me.ahead or vm.connected)
    return vm.primary and not needs_own_disk


def must_stay_frozen(node: NodeFacts, vm: VmFacts) -> bool:
    """If a rebooted peer connects to a partly good copy, DRBD confirms writes that no whole copy has.

    A reboot leaves the peer's copy only Consistent.
    """
    drbd = vm.me.drbd
    is_partly_good = drbd is not None and drbd.waiting and drbd.partly_good and depends_on_peer(vm)
    may_have_rebooted = not node.alive or vm.peer.disk in ("", "Consistent")
    return is_partly_good and may_have_rebooted


def may_thaw_peer(node: NodeFacts, vm: VmFacts) -> bool:
    """A frozen disk confirms its waiting writes when a rebooted peer calls ("A booted node listens first").

    A primary that still counts as connected is about to freeze. One without any good volume needs the connection.
    """
    mine, its = vm.me.drbd, vm.peer.drbd
    if node.missing or (mine is not None and (mine.connection, mine.disk) != ("StandAlone", "Consistent")):
        return False
    if node.stale or not node.alive or its is None:
        return True
    has_good_volume = its.disk in GOOD_DISK or vm.peer.partly_good
    return its.primary and has_good_volume and not (its.running_alone or vm.peer.ahead)


def must_not_connect(node: NodeFacts, vm: VmFacts) -> bool:
    return keeps_old_instance_out(node, vm) or must_stay_frozen(node, vm) or may_thaw_peer(node, vm)


def attach_refusal(node: NodeFacts, vm: VmFacts) -> str:
    """The small volumes would be resynced long before the large ones ("No guest on a partly good copy")."""
    uses_peers_copy = vm.has_several_volumes and vm.me.disk in FAILED_DISK and depends_on_peer(vm)
    if must_stay_frozen(node, vm):
        return "it stays frozen, because only a part of its disk is good on this node: see kc-status"
    why = "refused to attach its disk while it depends on the copy on the peer"
    return f"{why}; stop it, or first type: kc-migrate {vm.name} --to the peer" if uses_peers_copy else ""


def is_incomplete(vm: VmFacts) -> bool:
    """A frozen guest needs all volumes, so only the peer can help. A permission for a failed one crashes the kernel."""
    return vm.frozen and vm.me.disk not in GOOD_DISK


def may_keep_ahead(node: NodeFacts, vm: VmFacts, fresh: bool) -> bool:
    """The check after `ahead` was written. A `fresh` marker is no reason for itself.

    If the copies have reconnected meanwhile, the peer may be `even` again while its old `yields` is still visible here.
    """
    vm = vm._replace(me=vm.me._replace(ahead=not fresh))
    reconnected = vm.me.same and not vm.frozen
    obsolete = fresh and (overtaken(node, vm) or reconnected)
    return may_go_alone(node, vm) and not (vm.me.yields or obsolete or is_incomplete(vm))


def only_by_failure(vm: VmFacts) -> bool:
    """True if a copy may only look good: next to a failed disk, the kernel calls any copy UpToDate."""
    drbd = vm.me.drbd
    if drbd is None or not drbd.connected:
        return False
    unknown = vm.peer.drbd is None
    if drbd.peer_disk in FAILED_DISK:
        return not vm.me.ahead and (unknown or vm.peer.ahead)
    newest_was_here = vm.me.ahead and not vm.peer.ahead
    return drbd.disk in FAILED_DISK and (unknown or newest_was_here)


def waits_for_proof(node: NodeFacts, vm: VmFacts) -> bool:
    """True if this guest can run here, but only with proof that the peer is off.

    A copy that is ahead needs no proof, and no proof makes a copy the newest. A node that shuts down starts no guest.
    """
    if vm.me.ahead or not _nobody_else(node, vm):
        return False
    runs = vm.me.running and vm.primary
    can_start = not (runs or node.me.leaving or vm.down or vm.me.disk in FAILED_DISK)
    return vm.frozen or can_start


def preferred_here(node: NodeFacts, vm: VmFacts) -> bool:
    """The guest prefers its home node, unless a start there would end its snapshot."""
    mine = vm.me.snapshot and not vm.me.unready
    peers = node.alive and vm.peer.snapshot and not vm.peer.unready
    return mine if mine != peers else vm.at_home


def belongs_here(decision: Share, node: NodeFacts, vm: VmFacts) -> bool:
    """True if the guest should run here under this decision.

    If the peer is unfit, a guest that runs nowhere does not wait until this node's LAN is steady.
    """
    if decision == Share.HOLD:  # a copy that is ahead does not wait for a fence command
        return vm.me.ahead and not vm.split_brain and decide(node).fence
    if decision == Share.NONE:
        return False
    only_fit_node = node.alive and node.me.fit and node.peer.unfit
    return decision == Share.ALL or only_fit_node or is_first_choice(node, vm)


def is_first_choice(node: NodeFacts, vm: VmFacts) -> bool:
    """A sole good copy beats home ("The good copy first")."""
    drbd = vm.me.drbd
    if drbd is not None and drbd.connected:
        mine, peers = drbd.disk == "UpToDate", drbd.peer_disk == "UpToDate"
    else:
        mine, peers = _rank(vm.me) > _rank(vm.peer), _rank(vm.me) < _rank(vm.peer)
    return mine if mine != peers else preferred_here(node, vm)


def _rank(copy: Copy) -> tuple[bool, bool, str]:
    """Of two copies that are not connected."""
    return copy.ahead, copy.missing not in (OVERDUE, STALE), max(copy.unmet if copy.has_disk else "", Standing.MIRROR)


def running_where(node: NodeFacts, vm: VmFacts) -> str:
    """Return here, peer, both or nowhere. For a silent peer, only DRBD's state counts."""
    there = vm.peer.running if node.alive else vm.connected and vm.peer_primary
    if vm.me.running:
        return "both" if there else "here"
    return "peer" if there else "nowhere"
