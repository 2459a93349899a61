"""The rules for the markers `even` (the copies were in sync), `yields` (the peer may continue alone) and `ahead`."""

from kisscluster.cluster.decide.drbd_state import FAILED_DISK, GOOD_DISK, Drbd
from kisscluster.cluster.decide.facts import Copy
from kisscluster.cluster.decide.identifiers import Volume, has_own_writes


def may_differ(state: Drbd | None) -> bool:
    """True if the copies may differ in this state. A lost connection alone does not make them differ."""
    if state is None or state.even:
        return False
    return state.connected or state.disk != "UpToDate" or state.peer_disk != "DUnknown" or state.running_alone


def next_even(before: bool, me: Copy, peer: Copy, last: Copy) -> bool:
    """`even` is set when both nodes report it, survives a lost connection, and is cleared when either disagrees.

    `last` is the peer's last report, however old. An old report may clear the marker but never set it. `peer.drbd` is
    None until a report is newer than our last change; `me.drbd` is None if the resource is down. Our own `ahead` does
    not clear `even`: it is written before the second check, which needs `even`, and is removed if that check fails.
    """
    peer_may_be_ahead = last.ahead or me.yields
    copies_may_differ = me.drbd is None or may_differ(me.drbd) or may_differ(last.drbd)
    if peer_may_be_ahead or copies_may_differ:
        return False
    both_report_it = me.same and peer.same
    return before or (both_report_it and not me.ahead)


def next_yields(before: bool, me: Copy, peer: Copy, known: bool, gives_way: bool, may_be_off: bool) -> bool:
    """`yields` allows the peer to continue alone. It stays until the peer neither claims the disk nor is ahead.

    A frozen primary counts as a claim, because its state arrives before its handler has started. A peer with a failed
    disk is refused: yielding would outdate the only good copy ("The only good copy"). `known`: the peer's markers are
    newer than our last change. `gives_way`: this node loses if both claim (it is not the home node). `may_be_off`:
    the peer is silent, or being fenced. After a new promise to it, neither node could run the guest.
    """
    if me.ahead or me.primary:
        return False
    if not known:
        return before
    good = peer.disk in ("", *GOOD_DISK)
    is_frozen = peer.drbd is not None and peer.drbd.waiting
    asks = good and (peer.claim or is_frozen)
    if before:
        return asks or peer.ahead
    return asks and not may_be_off and (not me.claim or gives_way)


def is_only_copy(me: Copy, peer: Copy, leaving: bool) -> bool:
    """True if `ahead` must be set: the guest's writes reach only this disk, now or soon.

    `leaving`: the peer is shutting down. It has cleared its own `even` first, so it will not use its copy. An unused
    disk also needs our `even`, so of two nodes that shut down, at most one is ahead.
    """
    drbd = me.drbd
    if drbd is None:
        return False
    peer_gave_up_its_copy = leaving and peer.drbd is not None and not peer.even
    soon_alone = peer_gave_up_its_copy and drbd.even and drbd.peer_role == "Secondary" and (drbd.primary or me.even)
    return drbd.only_copy or soon_alone or peer_lost_disk(me, peer) or resync_was_cut(drbd, peer)


def resync_was_cut(drbd: Drbd, peer: Copy) -> bool:
    """True if the source of a resync froze only because one volume had finished. Otherwise DRBD continues unasked."""
    peer_is_incomplete = drbd.peer_disk in ("Inconsistent", "Outdated")
    return drbd.waiting and drbd.disk == "UpToDate" and peer_is_incomplete and not peer.ahead


def peer_lost_disk(me: Copy, peer: Copy) -> bool:
    """True if the peer lost its disk, and then the connection before we set `ahead`. Its guest is still frozen."""
    mine, its = me.drbd, peer.drbd
    if mine is None or its is None:
        return False
    good_secondary = not mine.connected and not mine.primary and mine.disk == "UpToDate"
    frozen_without_disk = its.waiting and its.disk in FAILED_DISK
    return good_secondary and frozen_without_disk and not me.yields and not peer.ahead


def is_mirrored(me: Copy, peer: Copy, leaving: bool) -> bool:
    """True if our `ahead` is obsolete: the copies are in sync again, or the peer's has replaced ours."""
    both = me.same and peer.same and not is_only_copy(me, peer, leaving)
    return both or is_replaced(me.drbd)


def is_replaced(drbd: Drbd | None) -> bool:
    """This copy is being overwritten, or it has failed and its guest writes to the peer's."""
    if drbd is None:
        return False
    writes_to_peer = drbd.writable and drbd.connected and drbd.disk in FAILED_DISK and drbd.peer_disk == "UpToDate"
    return drbd.disk == "Inconsistent" or writes_to_peer


def ahead_lags(me: Copy, peer: Copy, leaving: bool) -> bool:
    """True if `ahead` is missing or obsolete."""
    return is_mirrored(me, peer, leaving) if me.ahead else is_only_copy(me, peer, leaving)


def was_needless(fresh: bool, is_refused: bool) -> bool:
    """True if `ahead` was set for a step that has certainly not happened. An older marker has its own reason."""
    return fresh and is_refused


def may_clear_ahead(drbd: Drbd | None) -> bool:
    """A marker that was needless stays if the guest's writes reach only this disk by now."""
    return drbd is None or not drbd.only_copy


def may_lack_ahead(drbd: Drbd, yields: bool) -> bool:
    """In a shutdown: the peer's disk has failed, or the peer has gone off since. The identifiers tell the rest.

    The source of a refused resync has the same identifiers, but it knows the peer's copy as Inconsistent.
    """
    return drbd.serves_peer or ((drbd.disk, drbd.peer_disk) == ("UpToDate", "DUnknown") and not yields)


def is_newer(drbd: Drbd, volumes: list[Volume]) -> bool:
    """Of a copy that `may_lack_ahead`: it has writes that the peer's lacks."""
    return (drbd.connected and drbd.only_copy) or has_own_writes(volumes)
