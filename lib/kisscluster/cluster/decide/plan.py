"""Turn a decision and the facts into a list of actions for the guests."""

from enum import StrEnum
from typing import NamedTuple

from kisscluster.base.journal import AGAIN
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import RunFolder
from kisscluster.cluster.decide.drbd_state import GOOD_DISK
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.protocol import (
    LEFT,
    SENDING,
    in_progress,
    leaves_failed_disk,
    offered,
    should_move,
)
from kisscluster.cluster.decide.promote import Promotion, may_promote, verdict
from kisscluster.cluster.decide.quorum import Decision, Share
from kisscluster.cluster.decide.safety_rules import (
    belongs_here,
    both_ahead,
    is_mirrored,
    may_give_up,
    may_have_old_instance,
    must_detach,
    must_end,
    must_not_connect,
    only_copy,
    outdate_refusal,
)
from kisscluster.cluster.decide.unmet import is_met

FAILBACK = "its home node is healthy again"
FAILING = "this node keeps failing"
NO_DISK = "its disk has failed on this node"


class Verb(StrEnum):
    """What an action does. The words stand in the file `plan`, the journal and kc-failover's output."""

    # Queue a systemd job
    START = "start"
    STOP = "stop"
    DEMOTE = "demote"
    OUTDATE = "outdate"
    ADJUST = "adjust"
    MIGRATE = "migrate"
    TAKE = "take"
    # Record what the guest waits for
    ASK = "ask"
    WAIT = "wait"
    # For a guest that must leave
    LEAVE = "leave"  # deadline.py turns this into a stop, or into one of the next three
    SEND = "send"  # request a migration
    LATE = "late"  # nothing yet
    RETRY = "retry"  # nothing yet
    # Change state files
    AHEAD = "ahead"  # set that marker
    MIRRORED = "mirrored"  # remove `ahead`, after a second check
    IDLE = "idle"  # remove `running`, after a second check
    RESOLVED = "mended"  # remove `split-brain`
    STARTED = "started"  # remove `failed` and `off`
    DROP = "drop"  # remove the guest's file in the folder `Action.mark`


BUSY = (Verb.START, Verb.STOP, Verb.MIGRATE, Verb.SEND, Verb.TAKE)


def busy(summary: str) -> bool:
    """True if the summary in the file `plan` starts, stops or moves a guest."""
    return any(entry.partition(":")[0] in BUSY for entry in summary.split(","))


class Action(NamedTuple):
    """One step for one guest, with its reason."""

    verb: Verb
    vm: str
    reason: str
    claims: bool = False  # the peer only has to yield
    mark: RunFolder | None = None
    key: str = ""  # of base/journal.py, for the programs that must know the reason


def plan(decision: Decision, node: NodeFacts, vms: list[VmFacts], max_freeze: float) -> list[Action]:
    """All actions, in the order of the guests. `max_freeze`: seconds that a disk may be frozen without a handler."""
    out: list[Action] = []
    for vm in vms:
        out += _bookkeeping(decision, node, vm)
        out += _storage(decision, node, vm, max_freeze)
        if why := in_progress(node, vm):
            out.append(Action(Verb.MIGRATE, vm.name, why))
        out += _guest(decision, node, vm)
    return out


def _bookkeeping(decision: Decision, node: NodeFacts, vm: VmFacts) -> list[Action]:
    mine = vm.me.drbd
    out = []
    if only_copy(node, vm) and not vm.me.ahead:
        out.append(Action(Verb.AHEAD, vm.name, "its disk continues without the other copy"))
    if vm.me.ahead and is_mirrored(node, vm):
        why = "both copies are the same again" if vm.me.same else "the peer's copy is the newer one"
        out.append(Action(Verb.MIRRORED, vm.name, why))
    elif both_ahead(vm):
        out.append(Action(Verb.MIRRORED, vm.name, "the peer may have the newer copy"))
    if vm.split and vm.me.same and vm.peer.same:
        out.append(Action(Verb.RESOLVED, vm.name, "both copies are the same again"))
    waits = decision.kind == Share.HOLD and node.alive  # a peer that returns gets a new attempt
    still_applies = vm.me.running and vm.me.tried == decision.kind and should_move(decision, node, vm)
    if vm.me.tried and not (waits or vm.moving or still_applies):
        out.append(Action(Verb.DROP, vm.name, "the reason for its migration is gone", mark=Run.MISSED))
    runs_here = vm.me.running and vm.primary and not vm.moving
    if vm.me.moved_away and runs_here:
        out.append(Action(Verb.DROP, vm.name, "it is at home", mark=Run.MOVED_AWAY))
    ended_here = vm.me.failed or vm.me.off
    runs_on_peer = node.alive and vm.peer.running
    if ended_here and runs_on_peer:
        out.append(Action(Verb.STARTED, vm.name, "it was started on the peer"))
    if vm.me.running and mine is not None and not mine.primary:
        out.append(Action(Verb.IDLE, vm.name, "nothing runs on a secondary disk"))
    # Also once the peer has yielded: without the claim, it takes that back before a slow kc-promote has run
    start_needs_claim = wanted(decision, node, vm) and verdict(node, vm).kind in (Promotion.CLAIM, Promotion.GO_ALONE)
    needs_claim = vm.frozen or vm.rewriting or vm.handler or start_needs_claim
    if vm.me.claim and not needs_claim:
        out.append(Action(Verb.DROP, vm.name, "the claim is no longer needed", mark=Run.CLAIM))
    if vm.me.missing and mine is not None:
        out.append(Action(Verb.DROP, vm.name, "its disk has appeared", mark=Run.MISSING_DISK))
    if vm.me.unmet and is_met(vm):
        out.append(Action(Verb.DROP, vm.name, "its copy has met the peer's", mark=Run.UNMET))
    if vm.pending and (vm.primary or not wanted(decision, node, vm)):
        out.append(Action(Verb.DROP, vm.name, "it is no longer waiting", mark=Run.PENDING))
    return out


def wanted(decision: Decision, node: NodeFacts, vm: VmFacts) -> bool:
    """True if the guest belongs here and nothing keeps it down."""
    return belongs_here(decision.kind, node, vm) and not vm.down


def _storage(decision: Decision, node: NodeFacts, vm: VmFacts, max_freeze: float) -> list[Action]:
    mine = vm.me.drbd
    if node.stale or vm.name in node.me.hung:  # drbdadm would wait for that disk, and block the other guests' calls
        return []
    if vm.deaf and vm.drbd_age >= max_freeze:
        return [Action(Verb.ADJUST, vm.name, "frozen, and no fence handler is running")]
    if vm.me.takeover and not may_have_old_instance(node, vm):
        return [Action(Verb.ADJUST, vm.name, "the peer no longer uses its disk")]
    if vm.me.takeover and mine is not None and mine.connection != "StandAlone":
        return [Action(Verb.ADJUST, vm.name, "the peer may still use its disk")]
    is_half_up = vm.me.unmet and vm.me.has_disk and mine is not None and mine.connection == "StandAlone"
    if node.maintenance and not (is_half_up and may_reconnect(node, vm)):  # it completes a typed kc-adjust
        return []
    if mine is None:
        return [Action(Verb.ADJUST, vm.name, "its DRBD resource is not up here")]
    is_left_behind = node.me.leaving and not vm.primary  # the shutdown disconnects it on purpose
    if mine.connection == "StandAlone" and may_reconnect(node, vm) and not is_left_behind:
        return [Action(Verb.ADJUST, vm.name, "StandAlone, and the peer is alive")]
    if must_detach(vm):
        return [Action(Verb.OUTDATE, vm.name, "one of its volumes has failed here, and the peer has all")]
    looks_good = mine.disk in GOOD_DISK
    peer_has_reported = vm.peer.drbd is not None
    if looks_good and peer_has_reported and not outdate_refusal(node, vm):
        return [Action(Verb.OUTDATE, vm.name, "this node has yielded, and the peer continues without this copy")]
    if orphan(decision, node, vm):
        return [Action(Verb.DEMOTE, vm.name, "primary here, and nothing runs on it")]
    return []


def orphan(decision: Decision, node: NodeFacts, vm: VmFacts) -> bool:
    """A primary disk on which no guest runs or is about to run."""
    busy = vm.me.running or vm.me.incoming or vm.frozen or vm.rewriting
    has_migrated = vm.me.outgoing == LEFT  # it stays paused on the peer until this disk is secondary
    return vm.primary and not busy and (has_migrated or not awaits_guest(decision, node, vm))


def awaits_guest(decision: Decision, node: NodeFacts, vm: VmFacts) -> bool:
    """True if a guest is about to start on this primary disk. During hold, a start that has begun is completed."""
    runs_on_peer = node.alive and vm.peer.running
    leaves = decision.kind == Share.NONE or runs_on_peer or how_to_move(decision, node, vm) == Verb.STOP
    return not vm.down and vm.me.disk in GOOD_DISK and (decision.kind == Share.HOLD or not leaves)


def may_reconnect(node: NodeFacts, vm: VmFacts) -> bool:
    """A StandAlone resource is reconnected unless it would meet a split brain, or unfreeze a guest wrongly."""
    both_primary = vm.primary and vm.peer.primary
    return node.alive and not (both_primary or vm.split_brain or must_not_connect(node, vm))


def _guest(decision: Decision, node: NodeFacts, vm: VmFacts) -> list[Action]:
    if vm.me.running:
        return _running(decision, node, vm) if vm.primary else []  # local/running may be a leftover
    if offered(node, vm):
        return [Action(Verb.TAKE, vm.name, "live migration from the peer")]
    migrates = vm.me.incoming or vm.me.outgoing
    disk_unusable = vm.frozen or vm.me.drbd is None
    if migrates or vm.down or disk_unusable:
        return []
    if vm.primary:
        again = Action(Verb.START, vm.name, "its disk is primary here", key=AGAIN)
        return [again] if awaits_guest(decision, node, vm) else []
    peer_has_it = node.alive and (vm.peer_primary or vm.peer.off)
    if not wanted(decision, node, vm) or node.stale or peer_has_it:
        return []
    if may_promote(node, vm):
        return [Action(Verb.START, vm.name, decision.reason)]
    found = verdict(node, vm)
    return [Action(Verb.ASK, vm.name, found.reason, found.kind == Promotion.CLAIM)]


def how_to_move(decision: Decision, node: NodeFacts, vm: VmFacts) -> Verb | None:
    """How a guest that runs here moves to the peer now: LEAVE, a failback by SEND or STOP, or None (it stays)."""
    other_migration_step = vm.moving and vm.me.outgoing != SENDING
    if not should_move(decision, node, vm) or not may_give_up(node, vm) or other_migration_step or vm.frozen:
        return None
    if decision.kind == Share.NONE:
        return Verb.LEAVE
    if not (vm.peer.same or leaves_failed_disk(node, vm)) or vm.me.tried == decision.kind:
        return None
    if node.failback == "restart":
        return Verb.STOP
    return None if vm.me.stays or vm.moving else Verb.SEND


def _running(decision: Decision, node: NodeFacts, vm: VmFacts) -> list[Action]:
    if vm.stopped:
        return [Action(Verb.STOP, vm.name, "an administrator stopped it")]
    if vm.unfinished:
        return [Action(Verb.STOP, vm.name, "its disks are to be overwritten")]
    being_sent = vm.me.outgoing == SENDING and not vm.me.missed
    if being_sent or vm.me.outgoing == LEFT or vm.peer.outgoing:
        return []  # kc-migrate makes sure that it ends on one of the nodes
    if must_end(node, vm):
        return [Action(Verb.STOP, vm.name, "it runs on both nodes, and the peer is its home")]
    how = how_to_move(decision, node, vm)
    own_reason = NO_DISK if not vm.me.same else FAILING if vm.at_home else FAILBACK
    why = decision.reason if decision.kind == Share.NONE else own_reason
    return [Action(how, vm.name, why, mark=Run.RESTART if how == Verb.STOP else None)] if how else []
