"""The sender's next step, for any answer of QEMU and of the peer."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kisscluster.cluster.decide.migration.deadline import Budget
from kisscluster.cluster.decide.migration.reasons import PEER_SILENT, TIMED_OUT
from kisscluster.cluster.decide.migration.sender import Facts, Phase, State, Step, next_step
from tests.unit import facts as f
from tests.unit.cluster.decide.migration.generated import (
    BOTH_PRIMARY,
    GUESTS,
    NODES,
    OPTIONAL_REASONS,
    REASONS,
    SENDERS,
)

TIME_LIMIT = 600
SECONDS = {Phase.WAITING: 90, Phase.SENDING: TIME_LIMIT, Phase.CANCELLING: 20, Phase.TAKING_BACK: 60,
           Phase.RESUMING: 0, Phase.RELEASING: 60, Phase.SETTLING: 60}
TRANSFERS = st.sampled_from(["", "none", "active", "pre-switchover", "cancelling", "completed", "failed", "unknown"])
FACTS = st.builds(
    Facts, NODES, SENDERS, TRANSFERS, GUESTS, REASONS, st.booleans(), st.booleans(), st.booleans(), st.booleans(),
    OPTIONAL_REASONS, OPTIONAL_REASONS, OPTIONAL_REASONS, st.just(TIME_LIMIT),
    st.sampled_from([Budget(), Budget(100, binding=True), Budget(-1, binding=True)]), st.sampled_from([0, 25, 91]))


def states(reason):
    with_reason = (Phase.CANCELLING, Phase.TAKING_BACK, Phase.RESUMING)
    return [State(Step.WAIT, phase, reason if phase in with_reason else None) for phase in SECONDS]


@settings(max_examples=300)
@given(FACTS, REASONS)
def test_each_phase_of_the_sender_ends_in_time_and_never_returns(facts, reason):
    assert {*SECONDS, Phase.ENDED} == set(Phase)
    for state in states(reason):
        assert next_step(state, facts, 0).phase.value >= state.phase.value
        awaits_flush = facts.guest == "postmigrate" and facts.vm.connected and facts.vm.peer.unflushed
        if not (state.phase is Phase.RELEASING and awaits_flush):
            assert next_step(state, facts, SECONDS[state.phase] + 0.1).phase.value > state.phase.value


@pytest.mark.parametrize("phase", [Phase.WAITING, Phase.SENDING])
@pytest.mark.parametrize("late", [{"budget": Budget(0, binding=True)}, {"silence": 91}])
def test_sender_cancels_at_the_deadline_and_after_a_long_silence_of_qemu(phase, late):
    facts = Facts(f.node(), f.vm(f.PRIMARY, outgoing="go"))
    assert next_step(State(Step.WAIT, phase), facts, 1).step is Step.WAIT
    assert next_step(State(Step.WAIT, phase), facts._replace(**late), 1).step is Step.CANCEL


@pytest.mark.parametrize(("node", "disk", "silence", "kills"), [
    (f.node(me={"leaving": True}), f.PRIMARY, 21, True),
    (f.node(me={"leaving": True}), f.PRIMARY, 19, False),
    (f.node(me={"leaving": True}), f.FROZEN, 99, False),
    (f.node(me={"leaving": True}, peer={"hung": ("web1",)}), f.PRIMARY, 99, False),
    (f.node(me={"standby": True}), f.PRIMARY, 99, False),
])
def test_only_a_shutdown_kills_a_qemu_and_never_one_that_may_wait_for_its_disk(node, disk, silence, kills):
    facts = Facts(node, f.vm(disk, outgoing="go"), silence=silence)
    assert (next_step(State(Step.CANCEL, Phase.CANCELLING, PEER_SILENT), facts, 5).step is Step.KILL) is kills


def test_failed_transfer_does_not_blame_the_guest_while_the_peer_is_silent():
    facts = Facts(f.node(f.SILENT), f.vm(f.PRIMARY, outgoing="go"), "failed", error=TIMED_OUT)
    assert next_step(State(Step.STEER, Phase.SENDING), facts, 1).reason == PEER_SILENT


@pytest.mark.parametrize(("node", "disk", "unflushed", "step"), [
    (f.node(), BOTH_PRIMARY, True, Step.WAIT),
    (f.node(f.DEAD._replace(starting=True)), BOTH_PRIMARY, False, Step.WAIT),
    (f.node(), BOTH_PRIMARY, False, Step.RELEASE),
    (f.node(f.SILENT), f.FROZEN, True, Step.RELEASE),
])
def test_sender_releases_a_connected_disk_only_after_the_receivers_flush(node, disk, unflushed, step):
    facts = Facts(node, f.vm(disk, f.copy(unflushed=unflushed), outgoing="gone"), guest="postmigrate")
    assert next_step(State(Step.REPORT, Phase.RELEASING), facts, 1).step is step


@pytest.mark.parametrize(("node", "unflushed", "step"), [
    (f.node(), True, Step.WAIT), (f.node(f.SILENT), False, Step.RELEASE)])
def test_sender_waits_without_a_limit_only_for_a_receiver_that_reports_its_flush(node, unflushed, step):
    facts = Facts(node, f.vm(BOTH_PRIMARY, f.copy(unflushed=unflushed), outgoing="gone"), guest="postmigrate")
    assert next_step(State(Step.WAIT, Phase.RELEASING), facts, 3600).step is step
