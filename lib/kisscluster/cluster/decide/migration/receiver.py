"""The receiver's phases in a live migration, and its next step. docs/dev/code.md has them on one screen."""

from enum import Enum, auto
from typing import NamedTuple

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.protocol import (
    CANCEL_TIMEOUT,
    DONE_TIMEOUT,
    LEFT,
    SENDING,
    abort_reason,
    awaits_demotion,
    handed_over,
    report_may_be_late,
)
from kisscluster.cluster.decide.migration.reasons import CANCELLED, QEMU_ENDED, Cause, Reason

INCOMING, PAUSED, RUNNING = "inmigrate", "paused", "running"  # states of query-status


class Phase(Enum):
    PREPARING = auto()
    RECEIVING = auto()  # while the sender reports `go`
    DECLINING = auto()  # the sender was asked to stop; only it knows whether the last of the memory is on its way
    ARRIVED = auto()  # until `gone` is heard, and the disk may be written
    BLOCKED = auto()  # the memory is only here, and the sender reports that its disk is still open
    DISCARDED = auto()
    REFUSING = auto()  # QEMU cannot start, and the sender has yet to hear that
    ENDED = auto()


class Step(Enum):
    WAIT = auto()
    PREPARE = auto()  # allow two primaries
    START = auto()  # a QEMU that waits for the memory
    LISTEN = auto()
    DECLINE = auto()  # send the reason to the sender
    DISCARD = auto()  # end QEMU, and demote the disk
    FLUSH = auto()  # store the sender's last writes, and end its precedence
    RESUME = auto()
    CLOSE = auto()


class State(NamedTuple):
    """The step to take now, and the phase that follows it."""

    step: Step
    phase: Phase
    reason: Reason | None = None  # why the guest must not run here


class Facts(NamedTuple):
    node: NodeFacts
    vm: VmFacts
    guest: str = ""  # QEMU's answer to query-status, or "" if it gives none
    ended: bool = False  # QEMU's process is gone, or has not started yet
    interrupted: bool = False  # by a signal
    error: Reason | None = None  # of the last step


def next_step(state: State, facts: Facts, seconds: float) -> State:
    """`seconds`: for how long the phase has lasted."""
    node, vm = facts.node, facts.vm
    peer_sends = node.alive and not node.stale and vm.peer.outgoing == SENDING
    match state.phase:
        case Phase.PREPARING if vm.me.running:  # the receiver was restarted after the handover
            return State(Step.RESUME, Phase.ENDED)
        case Phase.PREPARING if facts.ended:
            reason = _abort_reason(facts, arrived=False)
            return _discard(reason) if reason else State(Step.PREPARE, Phase.RECEIVING)
        case Phase.DECLINING | Phase.REFUSING if peer_sends and seconds < CANCEL_TIMEOUT:
            return state._replace(step=Step.WAIT)
        case Phase.DECLINING if vm.peer.outgoing != LEFT:
            return _discard(state.reason)
        case Phase.DISCARDED if state.reason and state.reason.cause is Cause.START:
            return State(Step.DECLINE, Phase.REFUSING, state.reason)
        case Phase.DISCARDED | Phase.REFUSING:
            return State(Step.CLOSE, Phase.ENDED)
    if facts.error:
        return _discard(facts.error)
    if vm.peer.outgoing == LEFT and vm.me.unflushed:
        return State(Step.FLUSH, Phase.ARRIVED)
    if handed_over(vm) and facts.guest in (PAUSED, RUNNING):
        return State(Step.RESUME, Phase.ENDED)
    if vm.peer.outgoing == LEFT or (facts.guest == PAUSED and report_may_be_late(node, vm)):
        return _handover_step(state.phase, facts, seconds)
    return _transfer_step(facts)


def _discard(reason: Reason | None) -> State:
    return State(Step.DISCARD, Phase.DISCARDED, reason)


def _abort_reason(facts: Facts, arrived: bool) -> Reason | None:
    return CANCELLED if facts.interrupted and not arrived else abort_reason(facts.node, facts.vm, arrived)


def _transfer_step(facts: Facts) -> State:
    if reason := _abort_reason(facts, arrived=facts.guest == PAUSED):
        may_yet_arrive = facts.guest == INCOMING and not _abort_reason(facts, arrived=True)
        return State(Step.DECLINE, Phase.DECLINING, reason) if may_yet_arrive else _discard(reason)
    if facts.ended:  # nothing else restarts a QEMU that has exited with 0
        return State(Step.START, Phase.RECEIVING)
    return State(Step.LISTEN if facts.guest == INCOMING else Step.WAIT, Phase.RECEIVING)


def _handover_step(phase: Phase, facts: Facts, seconds: float) -> State:
    if facts.ended or facts.guest == INCOMING:  # a new QEMU has none of the memory
        return _discard(QEMU_ENDED)
    if awaits_demotion(facts.vm) and not facts.interrupted:
        return State(Step.WAIT, Phase.BLOCKED)
    if phase is Phase.ARRIVED and seconds > DONE_TIMEOUT:
        return _discard(Reason(Cause.OTHER, "the switchover timed out"))
    return State(Step.WAIT, Phase.ARRIVED)
