"""Decide from the current facts whether this node may become primary for a guest."""

from enum import StrEnum
from typing import NamedTuple

from kisscluster.base import decision_reasons as reasons
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, GOOD_DISK, Drbd
from kisscluster.cluster.decide.facts import PARTED, PING, STALL, START, Links, NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.protocol import SENDING
from kisscluster.cluster.decide.quorum import DUPLICATE
from kisscluster.cluster.decide.safety_rules import awaits_choice, may_go_alone, only_by_failure, runs_unheard
from kisscluster.cluster.decide.unmet import may_lack_writes

UNFINISHED = "its disks are being overwritten, or are partly overwritten"
UNCHOSEN = "it waits until you choose a copy"
NO_GOOD_COPY = "the copy of its disk on this node is not up to date"


class Promotion(StrEnum):
    DONE = "done"
    GO = "go"
    GO_ALONE = "go-alone"  # after writing `ahead`
    CLAIM = "claim"  # the peer has to yield first
    WAIT = "wait"
    STALE_COPY = "stale-copy"
    REFUSE = "refuse"


class Verdict(NamedTuple):
    kind: Promotion
    reason: str


def verdict(node: NodeFacts, vm: VmFacts) -> Verdict:
    """For a guest's start. Only GO and GO_ALONE lead to `drbdadm primary`."""
    if vm.unfinished:
        return Verdict(Promotion.WAIT, UNFINISHED)
    found = verdict_for_tools(node, vm)
    # Without a connection DRBD refuses such a copy itself, and kc-promote then takes a half promotion back
    lacks_copy = found.kind == Promotion.GO and vm.connected and vm.me.disk not in GOOD_DISK
    return Verdict(Promotion.WAIT, NO_GOOD_COPY) if lacks_copy else found


def verdict_for_tools(node: NodeFacts, vm: VmFacts) -> Verdict:
    """The first matching rule applies. A tool may also write to a stopped guest's disks through the peer's copy."""
    drbd = vm.me.drbd
    if vm.partly_primary and vm.frozen:
        return Verdict(Promotion.WAIT, "only some of its volumes are primary here, and they are frozen")
    if vm.partly_primary:  # DRBD asks kc-fence-peer if it needs a permission
        return Verdict(Promotion.GO, "some of its volumes are already primary here")
    if vm.primary:
        return Verdict(Promotion.DONE, "already primary here")
    if node.stale or node.links.starting:
        return Verdict(Promotion.WAIT, node.stale or reasons.STARTING)
    if not node.links.member:
        return Verdict(Promotion.WAIT, DUPLICATE)
    if drbd is None and vm.me.missing:
        return Verdict(Promotion.WAIT, "its disk on this node is missing: see kc-status")
    if drbd is None:
        return Verdict(Promotion.WAIT, "its DRBD disk is not up on this node")
    is_used_there = vm.peer_primary and (node.alive or drbd.connected)
    if awaits_choice(node, vm) and not is_used_there:
        return Verdict(Promotion.WAIT, UNCHOSEN)
    if may_lack_writes(node, vm) and not is_used_there:
        return Verdict(Promotion.WAIT, "the peer's copy may have the last writes: see kc-resolve")
    return _connected(vm) if drbd.connected else _disconnected(node, vm, drbd)


def _connected(vm: VmFacts) -> Verdict:
    if vm.peer_primary:
        if vm.me.incoming and vm.peer.outgoing == SENDING:
            return Verdict(Promotion.GO, "live migration from the peer")
        return Verdict(Promotion.REFUSE, "the peer uses its disk")
    if only_by_failure(vm):
        why = "data that the other copy lacks" if vm.peer.drbd is not None else "data that may be newer"
        return Verdict(Promotion.WAIT, f"a disk failed with {why}")
    return Verdict(Promotion.GO, "connected, the peer is secondary")


def _disconnected(node: NodeFacts, vm: VmFacts, drbd: Drbd) -> Verdict:
    """A living peer must have reported since the last change here: it may be primary, or also ahead."""
    if drbd.disk not in GOOD_DISK:
        state = "has failed" if drbd.disk in FAILED_DISK else "lacks what the peer wrote last"
        return Verdict(Promotion.STALE_COPY, f"its disk on this node {state}")
    if (vm.peer_primary and node.alive) or runs_unheard(node, vm):
        return Verdict(Promotion.REFUSE, "the disks are not connected, and the peer uses its own")
    heard = not node.alive or vm.peer.drbd is not None or vm.peer.yields or vm.peer.ahead
    if heard and may_go_alone(node, vm):
        return Verdict(Promotion.GO_ALONE, "the disks are not connected, and the other copy cannot be newer")
    if vm.peer.ahead:
        return Verdict(Promotion.WAIT, "the disks are not connected, and the peer continued without this copy")
    return Verdict(Promotion.CLAIM, f"the disks are not connected{_alone_refusal(node, vm)}")


def may_promote(node: NodeFacts, vm: VmFacts) -> bool:
    return verdict(node, vm).kind in (Promotion.DONE, Promotion.GO, Promotion.GO_ALONE)


def describe_gap(links: Links) -> str:
    """Why this node cannot know whether the peer continued alone. A gap may have no cause."""
    length = f" for {links.gap_seconds:.1f} s" if links.gap_seconds else ""
    if links.gap == START:
        return "this node or its kc-heartbeat has started, and has not heard the peer's state since"
    if links.gap == PARTED:
        return "the LAN between the nodes was already down when the peer fell silent"
    if links.gap == PING and not links.ping:  # the length lacks the gap that still lasts
        return "pings got no answer when the peer fell silent, and get none now"
    causes = {PING: "pings got no answer", STALL: "this node stalled"}
    return f"{causes.get(links.gap, 'this node was out of contact')}{length} when the peer fell silent"


def _alone_refusal(node: NodeFacts, vm: VmFacts) -> str:
    """Name the condition of safety_rules.peer_yielded or safety_rules.by_death that is not met."""
    if node.alive:
        return "; asked the peer not to use its own"
    if not node.dead:
        return ", and it is unknown whether the peer is off"
    if vm.me.yields:
        why = "the peer was allowed to continue alone before it died"
    elif not node.links.unbroken:
        why = describe_gap(node.links)
    else:
        why = "the copies were not the same when the peer died"
    return f"; {why}: the peer may have newer data"
