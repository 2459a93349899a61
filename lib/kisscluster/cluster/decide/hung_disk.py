"""When a node whose disk hangs resets itself (docs/dev/data-safety.md, "A hung node leaves only good copies behind").

The reset permits no write. The peer sees a dead node, and takes over by the usual rules.
"""

from typing import NamedTuple

from kisscluster.cluster.decide.facts import Copy, NodeFacts, VmFacts
from kisscluster.cluster.decide.quorum import Share

WHOLE = ("UpToDate", "Consistent", "Outdated")  # disk states of a copy that could be used, if only by force
# Seconds. Linux tries a SCSI request six times, and some controllers' drivers give each attempt 90 seconds
RAID_TIME = 600.0


class Raid(NamedTuple):
    """A software RAID that could lose a member."""

    members: list[list[str]]  # the disks of each
    spare: int  # how many it could lose


class Successor(NamedTuple):
    """What the peer reports about a failover."""

    decision: str = Share.ALL  # `all` confirms that it knows of the hang, and that its kc-failover works
    has_quorum: bool = True  # it would still have it without this node
    can_fence: bool = True  # or it does not have to


def reset_refusal(node: NodeFacts, vms: list[VmFacts], peer: Successor) -> str:
    """Why this node must not reset itself, or "". A missing copy comes first: it also forbids a reset by hand."""
    if not node.alive:
        return "the peer is silent"
    for vm in vms:
        if _holds_data(vm.me) and not _peer_has_good_copy(vm):
            return f"the peer has no good copy of {vm.name}"
    if not any(vm.primary and vm.name in node.me.hung and not vm.stopped for vm in vms):
        return "no guest needs that to continue"
    if why := _pair_refusal(node, peer):
        return why
    for vm in vms:
        if vm.primary and vm.peer.unready:
            return f"{vm.name} could not start on the peer"
    return ""


def raid_may_recover(raids: tuple[Raid, ...], stuck: set[str], seconds: float) -> bool:
    """Linux will drop the `stuck` disks, and complete their requests on the others."""
    enough_left = [raid for raid in raids if sum(not stuck.isdisjoint(one) for one in raid.members) <= raid.spare]
    covered = {disk for raid in enough_left for member in raid.members for disk in member}
    return bool(covered) and stuck <= covered and seconds < RAID_TIME


def _pair_refusal(node: NodeFacts, peer: Successor) -> str:
    if node.maintenance:
        return "maintenance is on"
    if node.peer.hung:
        return "a disk of the peer hangs too"
    if node.conflict:
        return "the nodes' configuration differs"
    if not node.peer.fit or peer.decision != Share.ALL:
        return "the peer is not ready to take over"
    if not peer.has_quorum:
        return "the peer does not reach the ping address"
    return "" if peer.can_fence else "the peer could not run the fence command"


def _holds_data(copy: Copy) -> bool:
    return copy.primary or copy.ahead or copy.disk in WHOLE


def _peer_has_good_copy(vm: VmFacts) -> bool:
    """The peer has every confirmed write, and a marker that lets it continue once this node is dead."""
    has_all_writes = vm.peer.disk == "UpToDate" and not vm.me.ahead
    has_marker = vm.peer.even or vm.peer.ahead
    return has_all_writes and has_marker


def awaits_migration(emptying: bool, seconds: float, timeout: float) -> bool:
    """Guests whose disks answer still migrate or shut down. They get as much time again, because other guests wait."""
    return emptying and seconds < 2 * timeout
