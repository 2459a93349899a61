"""The receiver's next step, for any answer of QEMU and of the peer; and both sides together."""

import random
from collections import Counter

from hypothesis import given, settings
from hypothesis import strategies as st

from kisscluster.cluster.decide.migration import sender
from kisscluster.cluster.decide.migration.reasons import CANCELLED, Cause, Reason
from kisscluster.cluster.decide.migration.receiver import Facts, Phase, State, Step, next_step
from tests.unit import facts as f
from tests.unit.cluster.decide.migration.generated import (
    BOTH_PRIMARY,
    GUESTS,
    NODES,
    OPTIONAL_REASONS,
    REASONS,
    RECEIVERS,
)

SECONDS = {Phase.PREPARING: 0, Phase.DECLINING: 20, Phase.ARRIVED: 60, Phase.DISCARDED: 0, Phase.REFUSING: 20}
FACTS = st.builds(Facts, NODES, RECEIVERS, GUESTS, st.booleans(), st.booleans(), OPTIONAL_REASONS)


@settings(max_examples=300)
@given(FACTS, REASONS)
def test_each_phase_of_the_receiver_ends_in_time_or_with_the_senders_report(facts, reason):
    """The sender's own phases limit its `go`. A guest whose memory is only here waits until the disk is closed."""
    assert {*SECONDS, Phase.RECEIVING, Phase.BLOCKED, Phase.ENDED} == set(Phase)
    for phase, seconds in SECONDS.items():
        assert next_step(State(Step.WAIT, phase, reason), facts, seconds + 0.1).phase is not phase
    node, vm = facts.node, facts.vm
    if next_step(State(Step.WAIT, Phase.RECEIVING), facts, 0).phase is Phase.RECEIVING:
        assert node.alive and not node.stale and vm.peer.outgoing == "go"
    if next_step(State(Step.WAIT, Phase.BLOCKED), facts, 0).phase is Phase.BLOCKED:
        assert vm.connected and vm.peer_primary and vm.peer.outgoing == "gone"


class Pair:
    """Two QEMUs that may fail or not answer, reports that come late, and commands that may be killed."""

    def __init__(self, seed):
        self.rng = random.Random(seed)
        self.trouble = self.rng.choice((0, 0.01, 0.03, 0.1))
        self.source, self.transfer, self.target = "running", "none", ""  # "" if there is no QEMU
        self.outgoing, self.incoming = ["go"], ["16010"]  # the reports that the other side has yet to hear
        self.is_demoted = self.has_resumed = False
        self.sender, self.receiver = sender.State(sender.Step.WAIT, sender.Phase.WAITING), None
        self.seconds = Counter()

    def fails(self):
        return self.rng.random() < self.trouble

    def heard(self, reports):
        if len(reports) > 1 and self.rng.random() < 0.5:
            del reports[0]
        return reports[0]

    def node(self):
        return self.rng.choice([f.node(f.SILENT), f.node(stale="late")]) if self.fails() else f.node()

    def disk(self):
        if self.fails():  # the link is cut, and this node may even have been allowed to continue alone
            return self.rng.choice([f.FROZEN, f.ALONE])
        return BOTH_PRIMARY if self.target and not self.is_demoted else f.PRIMARY

    def qemus_work(self):
        if self.transfer == "active" and (self.fails() or not self.target):
            self.source, self.transfer = "running", "failed"
        elif self.transfer == "active" and self.source == "running":
            self.source, self.target = "finish-migrate", "paused"
        elif self.transfer == "active":
            self.transfer = "completed"
        elif self.source == "finish-migrate":
            self.source = "postmigrate"

    def sender_works(self):
        steps, phases = sender.Step, sender.Phase
        if self.fails() or self.sender.step in (steps.GIVE_UP, steps.POSTPONE):
            self.sender = sender.State(steps.WAIT, phases.WAITING if self.outgoing[-1] == "go" else phases.RELEASING)
        if self.sender.phase is phases.ENDED:
            return
        vm = f.vm(self.disk(), f.copy(incoming=self.heard(self.incoming)), outgoing=self.outgoing[-1])
        facts = sender.Facts(
            self.node(), vm, "" if self.fails() else self.transfer, "" if self.fails() else self.source, CANCELLED,
            not self.source, self.fails(), held=Reason(Cause.HELD, "held open") if self.fails() else None)
        self.sender = self.timed(self.sender, sender.next_step, facts)
        match self.sender.step:
            case steps.BEGIN:
                self.transfer = "active"
            case steps.CANCEL if self.transfer == "active" and not self.fails():
                self.source, self.transfer = "running", "cancelled"
            case steps.RESUME if self.source == "postmigrate" and not self.fails():
                self.source = "running"
            case steps.REPORT:
                self.outgoing.append("over" if self.sender.reason else "gone")
            case steps.RELEASE:
                self.outgoing.append("gone")
                self.source, self.is_demoted = "", True

    def receiver_works(self):
        if not self.receiver or (self.fails() and self.receiver.phase is not Phase.ENDED):
            self.receiver = State(Step.WAIT, Phase.PREPARING)
        if self.receiver.phase is Phase.ENDED:
            return
        vm = f.vm(self.disk(), f.copy(outgoing=self.heard(self.outgoing)), incoming=self.incoming[-1])
        facts = Facts(self.node(), vm, "" if self.fails() else self.target, not self.target, self.fails())
        self.receiver = self.timed(self.receiver, next_step, facts)
        match self.receiver.step:
            case Step.START:
                self.target = "inmigrate"
            case Step.LISTEN | Step.DECLINE:
                self.incoming.append("16010 ready" if self.receiver.step is Step.LISTEN else "16010 no: it cannot")
            case Step.DISCARD:
                self.target = ""
            case Step.RESUME:
                self.target, self.has_resumed = "running", True
        if self.receiver.phase is Phase.ENDED:
            self.incoming[:] = [""]

    def timed(self, state, step, facts):
        self.seconds[state.phase] += 1
        new = step(state, facts, self.seconds[state.phase])
        if new.phase is not state.phase:
            self.seconds[new.phase] = 0
        return new


def test_guest_never_resumes_on_both_nodes_and_both_sides_end():
    outcomes = Counter()
    for seed in range(1000):
        pair = Pair(seed)
        for _ in range(5000):
            pair.rng.choice([pair.qemus_work, pair.sender_works, pair.receiver_works])()
            assert not (pair.has_resumed and pair.source == "running"), f"seed {seed}"
            if pair.sender.step is sender.Step.CLOSE and pair.receiver and pair.receiver.phase is Phase.ENDED:
                break
        else:
            raise AssertionError(f"seed {seed} does not end: {pair.sender}, {pair.receiver}")
        outcomes["moved" if pair.has_resumed else pair.source] += 1
    assert outcomes["moved"] > 200 and outcomes["running"] > 200
