"""Which problems of the catalogue the pair and its guests have, judged from the facts alone."""

from typing import NamedTuple

from kisscluster.base.node_names import ME, PEER, from_peer
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, GOOD_DISK, Drbd
from kisscluster.cluster.decide.facts import CONFIGURE, GONE, PARTED, STALE, START, Copy, NodeFacts, Side, VmFacts
from kisscluster.cluster.decide.migration.reasons import was_too_busy
from kisscluster.cluster.decide.peer_report import may_run_cut_off
from kisscluster.cluster.decide.promote import UNCHOSEN, describe_gap, may_promote
from kisscluster.cluster.decide.quorum import DUPLICATE, Decision, Share, decide, link_faults
from kisscluster.cluster.decide.safety_rules import (
    awaits_choice,
    is_overwritten,
    may_go_alone,
    may_thaw_peer,
    must_stay_frozen,
    only_by_failure,
    running_where,
)
from kisscluster.cluster.decide.unmet import may_lack_writes
from kisscluster.cluster.for_tools.snapshot_state import ACTIVE, ROLLBACK, SEALED, SnapshotState

STANDALONE = "StandAlone"
UNSEEN = "unseen"  # the topic of what only root can check
SHUTDOWN_CONTINUES = "this node is shutting down, and continues with that: see kc-status again after its boot"
REPORT_DELAY = 5.0  # seconds for the peer's new report, after a change of DRBD's state here has voided its last one
HALF_FENCED = problem("fences:one")
FIT_AGAIN = {"unfit:standby": "end that standby", "unfit:leaving": "wait until that node is back"}


class Pending(NamedTuple):
    """Why a guest that runs nowhere is not about to start."""

    reason: str = ""
    crowded: str = ""  # ME or PEER, if that node has no memory for it


NOT_PENDING = Pending()


def pair_problems(node: NodeFacts, decision: Decision, fix: str = "") -> list[Problem]:
    """`fix` replaces the usual command for stale facts."""
    if node.stale:
        stale = problem("facts:stale", reason=node.stale)
        return [stale._replace(command=fix or stale.command)]
    if node.unsupported and node.alive:  # the refusal must not hide the pair's other problems
        others = node._replace(peer_version="")
        refusal = problem("unsupported:peer", there=PEER, reason=node.unsupported)
        return [refusal, *pair_problems(others, decide(others))]
    out = _of_decision(node, decision)
    if not decision.alarm and node.alive and not node.peer.fit:
        out.append(_unfit(node.peer, PEER, ": it could not take over now"))
    # A flag must not hide a problem, or kc-notify would report it as ended
    me = node.me._replace(standby=False, leaving=False)
    peer = node.peer._replace(standby=False, leaving=node.peer.leaving and not node.alive)
    unflagged = node._replace(maintenance=False, me=me, peer=peer)
    topics = {one.topic for one in out if one.key not in FIT_AGAIN}
    out += [one for one in _of_decision(unflagged, decide(unflagged)) if one.topic not in topics]
    if node.maintenance:
        out.append(problem("maintenance:on"))
    if node.fence != node.me_fence:
        out.append(HALF_FENCED)
    if node.me.standby:
        out.append(problem("standby:suspended" if node.me.needed else "standby:on"))
    return out


def _of_decision(node: NodeFacts, decision: Decision) -> list[Problem]:
    if decision.alarm == "links":  # one problem each, because they begin and end separately
        return [
            problem(key, network=network, node="one of the nodes", effect="")
            for key, network, _ in link_faults(node)
            if key != "config:differs"  # differences.py names the files
        ]
    if decision.alarm == "unfit":
        holds = decision.kind == Share.HOLD
        effect = ": the peer has not reported yet whether it could run the guests" if holds else ""
        return [_unfit(node.peer, PEER) if decision.kind == Share.ALL else _unfit(node.me, ME, effect)]
    if decision.fence and node.peer.leaving:  # a guest that waits for the proof has its own line
        return [problem("peer:away")]
    if decision.alarm == "peer:silent" and not node.links.answered:
        return [problem("peer:fenced")]
    there = PEER if decision.alarm in ("peer:silent", "unsupported:peer") else ""
    advice = "it stays off until you bring it back" if node.proven else "switch it on: it comes back by itself"
    if node.may_be_back:
        advice = "check its cable and its switch port, and the device with the ping address"
    return [problem(decision.alarm, there=there, reason=decision.reason, advice=advice)] if decision.alarm else []


def _unfit(side: Side, name: str, effect: str = "") -> Problem:
    if side.asked:
        key = "unfit:leaving" if side.leaving else "unfit:standby"
    elif not side.lan:
        key = "unfit:unknown"
    elif side.lan != GONE and side.unable:
        key = "unfit:unable"
    else:
        key = "unfit:no_lan"
    return problem(key, there=PEER if name == PEER else "", node=name, effect=effect)


def _needs_administrator(node: NodeFacts, vm: VmFacts, frozen: bool) -> Problem:
    """The guest is frozen or down, and cannot continue without the silent peer."""
    if node.missing and vm.me.disk in FAILED_DISK:
        return problem("disk:repair", vm.name, node=ME)
    if node.missing:
        return problem("down:first_copy", vm.name)
    if vm.me.disk in FAILED_DISK:
        return problem("frozen:no_disk" if frozen else "down:no_disk", vm.name)
    if node.dead:
        item = _undecided(node, vm, frozen)
    else:
        item = problem("frozen:peer_may_run" if frozen else "down:peer_may_run", vm.name)
    return item._replace(advice=f"{item.advice}; {SHUTDOWN_CONTINUES}") if node.me.leaving else item


def _undecided(node: NodeFacts, vm: VmFacts, frozen: bool) -> Problem:
    """The peer is dead. A gap in contact limits the loss only for a copy that was in sync when the gap began."""
    if vm.split and not frozen:
        return problem("down:split", vm.name)
    loss = "all that it wrote since the copies were last in sync"
    # A confirmation means that the peer stays off. Without a proof, it may be cut off and run the guest.
    back = "bring the peer back with its links" if node.proven else "reconnect the peer or switch it on"
    if node.may_be_back:
        back = "repair the LAN of this node and bring the peer back"
    looks_good = vm.me.disk in GOOD_DISK and not (vm.me.yields or vm.peer.ahead or vm.split)
    has_started = node.links.gap == START  # a boot forgets `even`
    if looks_good and not node.links.unbroken and (vm.me.even or has_started):
        if not has_started:
            since = "since then" if node.links.gap == PARTED else "after that gap began"
            loss = f"only what it wrote alone {since}: nothing if it died at once"
        reason = describe_gap(node.links)
        return problem("frozen:unsure" if frozen else "down:unsure", vm.name, reason=reason, loss=loss, back=back)
    if vm.me.disk == "Inconsistent":
        reason, loss = "a resync to this node is incomplete", "data anywhere on the disk"
    else:
        reason = "the copies were not known to be in sync when the peer fell silent"
    if may_run_cut_off(node, vm) and not frozen:
        return problem("down:cut_off", vm.name, reason=reason, loss=loss)
    return problem("frozen:old_copy" if frozen else "down:old_copy", vm.name, reason=reason, loss=loss, back=back)


def runs_twice(node: NodeFacts, vm: VmFacts) -> bool:
    """Just after a migration the peer's facts may be old. A guest that really runs twice has two primary copies."""
    both_primary = vm.primary and vm.peer_primary
    both_may_write = not vm.connected or both_primary
    return running_where(node, vm) == "both" and not vm.moving and both_may_write


def vm_problems(node: NodeFacts, vm: VmFacts, pending: Pending = NOT_PENDING) -> list[Problem]:
    """A guest that is stopped, or away from its home node, is no problem."""
    out, place = _copies(node, vm), running_where(node, vm)
    if runs_twice(node, vm):
        home, there = (ME, PEER) if vm.at_home else (PEER, "")
        out.append(problem("both:running", vm.name, there, home=home))
    for runs, copy, destination in (("here", vm.me, PEER), ("peer", vm.peer, ME)):
        if place == runs and not vm.stopped and copy.missed and not was_too_busy(copy):  # its row explains that
            missed = copy.missed if runs == "here" else from_peer(copy.missed)
            out.append(problem("unmoved:failed", vm.name, reason=missed, destination=destination))
    if place != "nowhere" or node.stale:
        return out
    if vm.unfinished:
        return out + _unfinished(node, vm)
    return out if vm.stopped else [*out, _down(node, vm, pending)]


def _unfinished(node: NodeFacts, vm: VmFacts) -> list[Problem]:
    if is_overwritten(node, vm) or vm.untouched:
        return []
    if vm.unfinished == CONFIGURE:
        return [problem("unfinished:removal", vm.name)]
    if vm.rewriting is None and not vm.begun_there:
        return [problem("unseen:restore", vm.name, command=vm.unfinished)]
    return [problem("unfinished:interrupted", vm.name, PEER if vm.begun_there else "", command=vm.unfinished)]


def _down(node: NodeFacts, vm: VmFacts, pending: Pending) -> Problem:
    drbd = vm.me.drbd
    is_lone_secondary = drbd is not None and not drbd.connected and not vm.primary
    is_isolated = _silent(node) and not (node.links.ping or node.dead or node.missing)
    if is_lone_secondary and is_isolated and not vm.me.ahead:  # the peer also starts a guest that has ended here
        return _needs_administrator(node, vm, False)
    for copy, name, there in ((vm.me, ME, ""), (vm.peer, PEER, PEER)):
        if (copy.failed or copy.off) and (node.alive or not there):
            return problem("down:crashing" if copy.failed else "down:off", vm.name, there, node=name)
    if drbd is None and vm.me.unmet and not vm.me.missing and _silent(node):  # kc-adjust has failed to attach it
        return problem("down:no_disk", vm.name)
    if is_lone_secondary and _silent(node) and not may_promote(node, vm):
        return _needs_administrator(node, vm, False)
    peers_disk_failed = drbd is not None and drbd.peer_disk in FAILED_DISK
    if peers_disk_failed and vm.peer.ahead and only_by_failure(vm):
        return problem("down:newest_failed", vm.name)
    if is_lone_secondary and vm.peer.missing and vm.peer.ahead and (awaits_choice(node, vm) or not vm.me.ahead):
        return problem("down:newest_missing", vm.name)
    if unmet := unmet_problem(node, vm):
        return unmet
    if not node.maintenance and (waits := _awaits_good_copy(node, vm)):
        return waits
    if node.me.unable and (vm.at_home or not node.alive):
        pending = Pending("this node can start nothing now")
    if node.me.leaving and not node.alive:
        pending = Pending("this node is shutting down, and starts no guest")
    if not node.links.member:
        pending = Pending(DUPLICATE)
    if problem("split:disputed", vm.name) in _copies(node, vm) or (vm.split_brain and awaits_choice(node, vm)):
        return problem("down:pending", vm.name, reason=UNCHOSEN, advice="")
    if node.unsupported and not pending.reason:
        reason = "it does not start by itself until the peer is upgraded"
        return problem("down:pending", vm.name, reason=reason, advice="")._replace(command=f"kc-vm-start {vm.name}")
    idle = "nothing is started while maintenance is on" if node.maintenance else "it is about to start"
    advice = "\nor ".join(_ways_out(node, vm, pending) if pending.reason else [])
    waits = problem("down:pending", vm.name, reason=pending.reason or idle, advice=advice)
    return waits._replace(command=problem("maintenance:on").command) if node.maintenance else waits


def unmet_problem(node: NodeFacts, vm: VmFacts) -> Problem | None:
    if not may_lack_writes(node, vm):
        return None
    ways = (
        (vm.peer.missing == STALE, "return the right disk of its RAID"),
        (vm.peer.missing, "unlock or connect that disk"),
        (vm.peer.has_disk, "repair the storage link"),
        (vm.peer.disk, "repair that disk without replacing it"),
        (True, f"attach that disk with kc-adjust on {PEER}"),
    )
    return problem("down:unmet", vm.name, advice=next(way for applies, way in ways if applies))


def _awaits_good_copy(node: NodeFacts, vm: VmFacts) -> Problem | None:
    """Only one copy is good, and its node takes no guests ("The good copy first")."""
    drbd = vm.me.drbd
    is_here = vm.me.disk in GOOD_DISK
    side, name, other = (node.me, ME, PEER) if is_here else (node.peer, PEER, ME)
    if not (drbd and drbd.connected and node.alive and side.unfit) or is_here == (drbd.peer_disk in GOOD_DISK):
        return None
    has_failed = (drbd.peer_disk if is_here else drbd.disk) in FAILED_DISK
    mirror = f"repair that disk on {other}" if has_failed else f"wait until the copy on {other} is resynced"
    cause = _unfit(side, name)
    advice = f"{mirror}\nor {cause.advice or FIT_AGAIN.get(cause.key, 'repair that node')}"
    item = problem("down:good_copy", vm.name, cause.there, node=name, reason=cause.text, advice=advice)
    return item._replace(command=cause.command)


def _ways_out(node: NodeFacts, vm: VmFacts, pending: Pending) -> list[str]:
    """For a guest that one node does not start: what would let that node or the other start it."""
    ways = [f"free memory on {pending.crowded}: stop another guest there with kc-vm-stop"] if pending.crowded else []
    if node.alive and not (node.links.storage or vm.connected) and (vm.me.ahead or vm.peer.ahead):
        ways.append(f"repair the storage link: until then only {ME if vm.me.ahead else PEER} can run it")
    if not (node.alive or node.missing) and (pending.crowded or (node.me.leaving and node.links.member)):
        ways.append("bring the peer back")
    return ways


def _silent(node: NodeFacts) -> bool:
    """The peer is silent, and this node is a member of the pair that has listened long enough to know it."""
    return not node.alive and not node.stale and not node.links.starting and node.links.member


def _peer_still_resyncs(node: NodeFacts, vm: VmFacts) -> bool:
    """DRBD's target announces the end only once, and the source can miss it (docs/dev/drbd.md, "Resync")."""
    is_source = vm.peer.drbd is not None and vm.peer.drbd.connection in ("SyncSource", "PausedSyncS")
    return node.alive and is_source and vm.drbd_age >= REPORT_DELAY


def _why_down(copy: Copy) -> str:
    return {"": "resource:down", STALE: "disk:stale"}.get(copy.missing, "disk:missing")


def _copies(node: NodeFacts, vm: VmFacts) -> list[Problem]:
    drbd = vm.me.drbd
    if node.stale:  # the kernel's state is still current
        return [problem("frozen:waiting", vm.name)] if vm.frozen else []
    missing = [problem(_why_down(vm.peer), vm.name, PEER, node=PEER)] if node.alive and vm.peer.missing else []
    if drbd is None:
        return [problem(_why_down(vm.me), vm.name, node=ME), *missing]
    if vm.split_brain and not missing:
        return [problem("split:both", vm.name)]
    if drbd.even:
        return [problem("apart:missed_end", vm.name, node=PEER)] if _peer_still_resyncs(node, vm) else []
    if node.alive and any(copy.ahead and copy.disk == "Outdated" for copy in (vm.me, vm.peer)):
        return [problem("split:disputed", vm.name)]
    other_is_complete = drbd.connected and "UpToDate" in (drbd.disk, drbd.peer_disk) and not only_by_failure(vm)
    other_is_complete |= node.alive and not drbd.connected and vm.peer.ahead and vm.peer.disk in GOOD_DISK
    other_is_complete &= not (vm.me.unmet and vm.peer.unmet) or vm.me.ahead or vm.peer.ahead
    failed = missing + [
        problem("disk:replace" if other_is_complete else "disk:repair", vm.name, node=name)
        for disk, name in ((drbd.disk, ME), (drbd.peer_disk, PEER))
        if disk in FAILED_DISK
    ]
    if not drbd.frozen:
        return failed if failed or node.missing else [_not_mirrored(node, vm, drbd)]
    if node.alive and vm.peer.disk and must_stay_frozen(node, vm):
        return [*failed, problem("frozen:partly_good", vm.name)]
    if drbd.connected or not _silent(node) or may_go_alone(node, vm):
        return [*failed, problem("frozen:waiting", vm.name)]
    return [_needs_administrator(node, vm, True)]


def _not_mirrored(node: NodeFacts, vm: VmFacts, drbd: Drbd) -> Problem:
    if not drbd.connected:
        if node.me.leaving or node.peer.leaving:  # it has disconnected, and reconnects after its boot
            return problem("apart:leaving", vm.name)
        if vm.me.takeover and node.alive and vm.peer.primary:
            return problem("apart:old_instance", vm.name)
        if drbd.connection == STANDALONE and not (vm.me.takeover or may_thaw_peer(node, vm)):
            return problem("apart:standalone", vm.name)
        if node.alive and vm.peer.drbd is None:
            if vm.drbd_age < REPORT_DELAY:
                return problem("apart:unreported", vm.name, PEER)
            return problem("resource:down", vm.name, PEER, node=PEER)
        if may_thaw_peer(node, vm):
            return problem("apart:listening", vm.name)
        if vm.peer.drbd is not None and vm.peer.drbd.connection == STANDALONE and not vm.peer.takeover:
            return problem("apart:standalone", vm.name, PEER)
        is_deliberate = vm.me.takeover or vm.peer.takeover
        return problem("apart:unreported" if is_deliberate else "apart:unreachable", vm.name)
    if drbd.disk == drbd.peer_disk == "UpToDate":
        return problem("resync:verify", vm.name)
    name, disk = (ME, drbd.disk) if drbd.disk != "UpToDate" else (PEER, drbd.peer_disk)
    if drbd.connection == "Connected":
        return problem("apart:no_resync", vm.name, node=name, state=disk)
    return problem("resync:running", vm.name, node=name)


def void_snapshot(name: str, snapshot: SnapshotState | None, created: str, unfinished: str) -> list[Problem]:
    """`unfinished` is the command that has begun to overwrite the disks: a rollback still needs its snapshot."""
    if snapshot is None:
        return []
    is_in_rollback = snapshot.phase == SEALED and ROLLBACK in unfinished
    if snapshot.phase == ACTIVE or is_in_rollback:
        return []
    return [problem("snapshot:void", name, reason=snapshot.lost(created))]
