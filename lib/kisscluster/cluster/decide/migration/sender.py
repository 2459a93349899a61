"""The sender's phases in a live migration, and its next step. docs/dev/code.md has them on one screen."""

from enum import Enum, auto
from math import inf
from typing import NamedTuple

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.compression import method_of
from kisscluster.cluster.decide.migration.deadline import ATTEMPTS, Budget
from kisscluster.cluster.decide.migration.protocol import (
    CANCEL_TIMEOUT,
    DONE_TIMEOUT,
    READY_TIMEOUT,
    abort_reason,
    awaits_flush,
    port_of,
    settled,
)
from kisscluster.cluster.decide.migration.reasons import (
    CANCELLED,
    DISK_WAIT,
    QEMU_ENDED,
    TIMED_OUT,
    Cause,
    Reason,
    why_missed,
)

# States of query-status. In both, the guest is stopped because its memory was sent.
FINISHING, FINISHED = SENT = ("finish-migrate", "postmigrate")
# States of query-migrate
IDLE = ("none", "completed", "failed", "cancelled")
SWITCHOVER = "pre-switchover"  # the guest is stopped, and QEMU waits before it sends the devices' state
NO_ANSWER = "its QEMU does not answer"


class Phase(Enum):
    WAITING = auto()  # until the receiver's QEMU listens
    SENDING = auto()
    CANCELLING = auto()
    TAKING_BACK = auto()  # all is sent, but the guest might not continue on the peer
    RESUMING = auto()  # QEMU was asked to run the guest here again
    RELEASING = auto()  # the result is reported; a guest that was sent still has its QEMU and its disk here
    SETTLING = auto()  # until the receiver has finished
    ENDED = auto()


TRANSFERRING = (Phase.WAITING, Phase.SENDING, Phase.CANCELLING)


class Step(Enum):
    WAIT = auto()
    BEGIN = auto()
    STEER = auto()
    SWITCH_OVER = auto()
    CANCEL = auto()
    RESUME = auto()
    REPORT = auto()  # `over` with a reason, `gone` without one
    RELEASE = auto()  # end QEMU, and demote the disk
    CLOSE = auto()
    # These leave the result open, and kc-failover starts the sender again
    GIVE_UP = auto()  # record the attempt as failed
    KILL = auto()  # the same, and end a QEMU that hangs
    POSTPONE = auto()


class State(NamedTuple):
    """The step to take now, and the phase that follows it."""

    step: Step
    phase: Phase
    reason: Reason | None = None  # why the guest stays


class Facts(NamedTuple):
    node: NodeFacts
    vm: VmFacts
    transfer: str = ""  # QEMU's answer to query-migrate, or "" if it gives none
    guest: str = ""  # likewise to query-status
    error: Reason | None = None  # QEMU's reason, if its transfer has ended
    ended: bool = False  # QEMU's process is gone
    interrupted: bool = False  # by a signal
    stopping: bool = False  # the guest is being shut down here
    stays_paused: bool = False  # a person had paused it
    held: Reason | None = None  # another program has its disk open
    refusal: Reason | None = None  # BEGIN has failed, and nothing was sent
    verdict: Reason | None = None  # STEER has found that the migration must end
    time_limit: float = inf  # seconds for sending this guest
    budget: Budget = Budget()  # for all guests of this node
    silence: float = 0.0  # seconds since QEMU's last answer
    unsent: Reason | None = None  # the peer may lack a change to the UEFI variables


def next_step(state: State, facts: Facts, seconds: float) -> State:
    """`seconds`: for how long the phase has lasted."""
    is_finishing = facts.guest == FINISHING and seconds < DONE_TIMEOUT
    # A receiver that is not heard may never report its flush
    is_sent = facts.guest == FINISHED and (facts.vm.peer.unflushed or seconds < DONE_TIMEOUT)
    match state.phase:
        case Phase.TAKING_BACK | Phase.RELEASING if is_finishing:
            return state._replace(step=Step.WAIT)
        case Phase.TAKING_BACK:
            return State(Step.RESUME, Phase.RESUMING, state.reason)
        case Phase.RESUMING if state.reason and not (facts.guest or facts.ended):
            return State(Step.POSTPONE, Phase.ENDED, state.reason.extended(NO_ANSWER))
        case Phase.RESUMING:
            return _report(None if facts.guest in SENT else state.reason)
        case Phase.RELEASING if is_sent and awaits_flush(facts.node, facts.vm):
            return state._replace(step=Step.WAIT)
        case Phase.RELEASING:
            return State(Step.RELEASE if facts.guest == FINISHED else Step.WAIT, Phase.SETTLING)
        case Phase.SETTLING if settled(facts.node, facts.vm):
            return State(Step.CLOSE, Phase.ENDED)
        case Phase.SETTLING if seconds >= DONE_TIMEOUT:
            reason = Reason(Cause.OTHER, "the peer has not finished its part of the migration")
            return State(Step.POSTPONE, Phase.ENDED, reason)
        case Phase.SETTLING:
            return State(Step.WAIT, Phase.SETTLING)
    return _transfer_step(state, facts, seconds)


def _report(reason: Reason | None) -> State:
    return State(Step.REPORT, Phase.RELEASING, reason)


def _transfer_step(state: State, facts: Facts, seconds: float) -> State:
    """The result needs QEMU's answer or its end: until then the peer may have all of the memory."""
    if facts.refusal:
        return _report(facts.refusal)
    reason = state.reason or facts.verdict
    is_completed = facts.transfer == "completed"
    if is_completed and facts.guest in SENT:
        doubt = take_back_reason(reason, facts)
        return State(Step.WAIT, Phase.TAKING_BACK, doubt) if doubt else _report(None)
    if facts.ended:
        return _report(reason or QEMU_ENDED)
    # `completed` may also refer to the guest's earlier arrival here
    is_idle = facts.transfer in IDLE and (bool(facts.guest) or not is_completed)
    if is_idle and (reason or state.phase is Phase.SENDING):
        return _report(reason or passing_fault(facts) or facts.error or QEMU_ENDED)
    # systemd would stop the guest only after the shutdown's migrations, and this one would never end
    if state.reason and facts.node.me.leaving and _qemu_hangs(facts):
        return State(Step.KILL, Phase.ENDED, state.reason.extended(NO_ANSWER))
    if state.reason and seconds > CANCEL_TIMEOUT:
        return State(Step.GIVE_UP, Phase.ENDED, state.reason.extended(NO_ANSWER))
    if reason := reason or _abort_reason(facts) or _timeout(state.phase, facts, seconds):
        return State(Step.CANCEL, Phase.CANCELLING, reason)
    if facts.transfer not in ("", *IDLE):  # also after a restart of the sender
        return State(Step.SWITCH_OVER if facts.transfer == SWITCHOVER else Step.STEER, Phase.SENDING)
    if is_idle and _peer_listens(facts.vm):
        return State(Step.BEGIN, Phase.SENDING)
    return State(Step.WAIT, state.phase)


def _may_wait_for_disk(facts: Facts) -> bool:
    """A healthy QEMU is also silent then."""
    return bool(facts.vm.frozen or facts.node.me.hung or facts.node.peer.hung)


def _qemu_hangs(facts: Facts) -> bool:
    return facts.silence > CANCEL_TIMEOUT and not _may_wait_for_disk(facts)


def _timeout(phase: Phase, facts: Facts, seconds: float) -> Reason | None:
    if facts.budget.binding and facts.budget.seconds <= 0:
        return Reason(Cause.OTHER, "no time is left")
    limit = READY_TIMEOUT if phase is Phase.WAITING else facts.time_limit
    if seconds > limit or facts.silence > READY_TIMEOUT:
        return DISK_WAIT if _may_wait_for_disk(facts) and not facts.transfer else TIMED_OUT
    return None


def _abort_reason(facts: Facts) -> Reason | None:
    if facts.stopping:
        return Reason(Cause.OTHER, "it is being shut down here")  # it would power off on the peer, and stay off
    return CANCELLED if facts.interrupted else abort_reason(facts.node, facts.vm)


def _peer_listens(vm: VmFacts) -> bool:
    return port_of(vm.peer.incoming)[0] != 0 and method_of(vm.peer.incoming) is not None


def passing_fault(facts: Facts) -> Reason | None:
    """The peer may notice a fault first, and end its QEMU. Our QEMU's failure then shows nothing about the guest."""
    reason = _abort_reason(facts)
    return reason if reason and reason.passes else None


def take_back_reason(cancelled: Reason | None, facts: Facts) -> Reason | None:
    """Why a guest that was sent must resume here. That is safe until `gone` is reported."""
    if facts.stays_paused:
        return None
    if cancelled and cancelled.cause is Cause.LINK:
        return cancelled
    return why_missed(facts.vm.me) or facts.held or facts.unsent


def failures_after(reason: Reason, before: int, will_recur: bool) -> int:
    """A reason that passes begins a new count. One that is certain to recur ends the attempts."""
    if reason.passes:
        return 0
    return ATTEMPTS if will_recur or reason.cause is Cause.PERMANENT else before + 1
