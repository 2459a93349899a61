"""The drill's decisions: whether it may run, and where a failover is stuck. All functions are pure."""

from typing import NamedTuple

from kisscluster.base.exits import Exit, Failure
from kisscluster.cluster.decide.facts import STEADY, NodeFacts, VmFacts
from kisscluster.cluster.decide.quorum import Share, decide, link_faults

# The steps of a failover, in their order
DETECTION, VOTES, FENCING, PROMOTION = "detection", "votes", "fencing", "promotion"
QEMU, DISK, NETWORK = "QEMU", "disk", "network"
STEP_TIME = 25.0  # seconds for each step, in addition to the three deadtimes that a failover may wait on purpose
MIGRATION_TIME = 3600.0  # seconds for each real guest


class Situation(NamedTuple):
    """What the node that is to be reset knows."""

    node: NodeFacts
    vms: list[VmFacts]  # the real guests
    power_on: bool = False  # the peer has a command to switch this node on
    foreign: tuple[str, ...] = ()  # DRBD resources that are in use, and belong to no guest
    jobs: tuple[str, ...] = ()  # what works on this node, and must not be cut off
    battery: bool = False  # on either node
    other_drill: bool = False
    boot_in_log: bool = False  # changes to /boot may not have left the file system's log
    raid: str = ""  # a fault of this node's software RAID; Linux does not start a degraded RAID 5 or 6 after a reset
    peer_raid: str = ""  # the peer would hold the only copy


def impossible(now: Situation) -> str:
    """Why this pair cannot have a drill until it is changed, or ""."""
    reasons = (
        (now.node.missing, "the peer is not installed yet"),
        (now.node.unsupported, now.node.unsupported),
        (not now.vms, "the pair has no guest"),
        (
            now.node.me_fence and not now.power_on,
            "the fence command would switch this node off: set power_on for it in kisscluster.conf",
        ),
        (now.foreign, f"a reset would disturb DRBD resources that belong to no guest: {', '.join(now.foreign)}"),
    )
    return next((reason for applies, reason in reasons if applies), "")


def _unhealthy(now: Situation) -> str:
    node = now.node
    reasons = (
        (node.stale or node.links.starting or not node.links.member, decide(node).reason),
        (not node.alive, "the peer is silent"),
        (node.maintenance, "maintenance is on"),
        (now.battery, "a node runs on battery"),
        (now.raid, f"on this node, {now.raid}"),
        (now.peer_raid, f"on the peer, {now.peer_raid}"),
        (node.me.leaving, "this node is shutting down"),
        # not this node's LAN: an upgrade has just restarted its heartbeat
        (not node.peer.fit or node.peer.lan != STEADY, "the peer cannot run guests now, or its LAN has not settled"),
        (now.boot_in_log, "/boot has just changed, and a boot loader does not read the log of XFS: wait two minutes"),
        (now.other_drill, "another drill is running"),
        (now.jobs, f"this node is busy with {', '.join(now.jobs)}"),
        *((True, reason) for _, _, reason in link_faults(node)),
    )
    return next((reason for applies, reason in reasons if applies), "")


def _of_guest(vm: VmFacts, empty: bool, detached: bool) -> str:
    drbd = vm.me.drbd
    left = detached and drbd is not None and not drbd.connected and vm.peer.ahead and not vm.me.ahead
    reasons = (
        (not (vm.me.same or left), "its copies are not in sync"),
        (vm.moving, "it is migrating"),
        (vm.unfinished, "its disks are being overwritten"),
        (vm.me.snapshot, "its snapshot on this node would be lost"),
        (vm.me.running and vm.me.stays, "it cannot migrate live"),
        (empty and (vm.me.running or vm.primary), "it runs on this node"),
        (detached and vm.connected and vm.peer_primary, "its disk is still connected, and would freeze"),
    )
    return next((f"{vm.name}: {reason}" for applies, reason in reasons if applies), "")


def refusal(now: Situation, empty: bool = False, detached: bool = False) -> Failure | None:
    """Why the drill must not continue. `empty`: the guests have left. `detached`: their disks are disconnected."""
    if why := impossible(now):
        return Failure(Exit.UNAVAILABLE, f"no drill is possible: {why}")
    why = _unhealthy(now) or next(filter(None, (_of_guest(vm, empty, detached) for vm in now.vms)), "")
    return Failure(Exit.UNSAFE, f"no drill now: {why}") if why else None


class Sight(NamedTuple):
    """What the surviving node sees after the reset."""

    node: NodeFacts
    guest: VmFacts
    fence_status: str = ""  # of a fence command that has failed since the reset
    pending: str = ""
    qemu: bool = False  # the guest's QEMU has opened its sockets
    wrote: bool = False
    answered: bool = False  # the guest's network works, or cannot be tested


class Stuck(NamedTuple):
    step: str
    reason: str
    error: bool = False  # something has failed; otherwise the step may only be slow
    final: bool = False  # waiting is useless


def _before_promotion(seen: Sight) -> Stuck:
    node, decision = seen.node, decide(seen.node)
    seems_on = node.links.trace and not node.dead
    if node.alive or seems_on:
        return Stuck(DETECTION, "the peer still showed signs of life after its reset; its network card may answer ARP")
    if decision.fence and seen.fence_status:
        return Stuck(FENCING, f"the fence command on this node ended with {seen.fence_status}", error=True)
    if decision.fence:
        return Stuck(FENCING, "kc-fence.service on this node did not start, or the fence command did not end")
    if decision.kind != Share.ALL:
        return Stuck(VOTES, decision.reason)
    if seen.pending:
        return Stuck(PROMOTION, seen.pending, error=True)
    return Stuck(PROMOTION, "this node did not make the disk primary; kc-promote@ failed, or was not started")


def stuck_at(seen: Sight) -> Stuck | None:
    """The first step of the failover that is not done. None once all are."""
    if seen.node.unreachable and not seen.node.proven:
        reason = f"the fence command on this node ended with {seen.fence_status}"
        return Stuck(FENCING, reason, error=True, final=True)
    if seen.guest.me.failed:
        return Stuck(QEMU, "the guest did not start on this node", error=True, final=True)
    if not (seen.guest.primary or seen.qemu):
        return _before_promotion(seen)
    if not seen.qemu:
        return Stuck(QEMU, "the guest did not start on this node")
    if not seen.wrote:
        return Stuck(DISK, "the guest started on this node, but completed no write; check QEMU's firmware")
    if not seen.answered:
        return Stuck(NETWORK, "the ping address answered the guest on the peer, but not on this node")
    return None


def is_too_early(stuck: Stuck, returned: float, deadtime: float) -> bool:
    """True if the node was back so soon that a healthy peer need not have begun the failover."""
    return not stuck.error and returned < 3 * deadtime + 5
