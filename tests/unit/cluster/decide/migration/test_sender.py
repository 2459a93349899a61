"""The sender's next step, for any answer of QEMU and of the peer."""

from hypothesis import given, settings
from hypothesis import strategies as st

from kisscluster.cluster.decide.migration.sender import Facts, Phase, State, Step, next_step
from tests.unit.cluster.decide.migration.generated import GUESTS, NODES, OPTIONAL_REASONS, REASONS, SENDERS

TIME_LIMIT = 600
SECONDS = {Phase.WAITING: 90, Phase.SENDING: TIME_LIMIT, Phase.CANCELLING: 20, Phase.TAKING_BACK: 60,
           Phase.RESUMING: 0, Phase.RELEASING: 60, Phase.SETTLING: 60}
TRANSFERS = st.sampled_from(["", "none", "active", "pre-switchover", "cancelling", "completed", "failed", "unknown"])
FACTS = st.builds(
    Facts, NODES, SENDERS, TRANSFERS, GUESTS, REASONS, st.booleans(), st.booleans(), st.booleans(), st.booleans(),
    OPTIONAL_REASONS, OPTIONAL_REASONS, OPTIONAL_REASONS, time_limit=st.just(TIME_LIMIT))


def states(reason):
    with_reason = (Phase.CANCELLING, Phase.TAKING_BACK, Phase.RESUMING)
    return [State(Step.WAIT, phase, reason if phase in with_reason else None) for phase in SECONDS]


@settings(max_examples=300)
@given(FACTS, REASONS)
def test_each_phase_of_the_sender_ends_in_time_and_never_returns(facts, reason):
    assert {*SECONDS, Phase.ENDED} == set(Phase)
    for state in states(reason):
        assert next_step(state, facts, 0).phase.value >= state.phase.value
        assert next_step(state, facts, SECONDS[state.phase] + 0.1).phase.value > state.phase.value
