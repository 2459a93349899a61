"""The model of DRBD agrees with the kernel. docs/dev/drbd-model.md describes the steps."""

from argparse import ArgumentTypeError

import pytest

from tests.lab.agreement.__main__ import sequence
from tests.lab.agreement.on_model import report
from tests.lab.agreement.recording import Trace, drawn, record
from tests.lab.standin import handshake, model

ONE_VOLUME = (
    "crash 0 writing; primary 1 5; write 1; boot 0 slowly; cut writing; mend; compare 1",
    "secondary 0; fail 1; primary 0 5; leave 1; answer 0 7; replace 1",
    "fail 0; crash 1; boot 1; leave 1; migrate 1; write 0; cut; answer 1 5; secondary 1; mend",
    "leave 1; force 1 4; write 1; write 0; adjust 1; secondary 1; discard 1; adjust 0",
    "cut; primary 1 4; secondary 1; primary 1 7; mend",
    "crash 0; crash 1; boot 0; outdate 0; force 0 5; boot 1",
    "fail 1; crash 1; boot 1; fail 0; again 0; write 0",
    "write 0; crash 0; boot 0; cut; primary 0 4; secondary 0; primary 1 4; secondary 1; mend",
)
TWO_VOLUMES = (
    "crash 1 writing; boot 1; migrate 1; cut; secondary 1; answer 0 4; write 0; mend",
    "fail 0; cut; write 0; mend; repair 0",
    "fail 0; cut writing; takeover 1; write 1; secondary 1; mend; crash 0; repair 0; connect 1",
)
PLANTED = {
    "a lost peer renews no identifier": (model, "_has_lost_contact", lambda *_: False),
    "a crashed primary needs no resync": (handshake, "_compare_equal", lambda *_: 0),
    "the only good copy may leave": (model.Resource, "can_part_gracefully", lambda self: self.linked),
}


@pytest.fixture(scope="module")
def sample():
    texts = enumerate(ONE_VOLUME + TWO_VOLUMES)
    return record([Trace(seed, 2 if text in TWO_VOLUMES else 1, text.split("; ")) for seed, text in texts])


def differences(traces):
    return "\n".join(filter(None, map(report, traces)))


@pytest.mark.hours
def test_model_agrees_on_the_sample(sample):
    assert ["; ".join(trace.steps) for trace in sample] == [*ONE_VOLUME, *TWO_VOLUMES]
    assert sample[0].seen[3][0].startswith("SyncTarget"), "the next step must interrupt a resync"
    assert not (found := differences(sample)), found


@pytest.mark.hours
@pytest.mark.parametrize("error", PLANTED)
def test_sample_finds_a_planted_error(sample, monkeypatch, error):
    monkeypatch.setattr(*PLANTED[error])
    assert differences(sample)


@pytest.mark.long
def test_typed_sequence_is_read_as_meant_or_refused():
    assert sequence("crash 1  writing;boot 1; ") == ["crash 1 writing", "boot 1"]
    for text in ("crash node1", "crash 2", "cut writting", "answer 0", "cut mend", ""):
        with pytest.raises(ArgumentTypeError, match="expected a step"):
            sequence(text)


@pytest.mark.hours
def test_model_predicts_the_write_that_never_ends_and_the_next_sequence_still_runs():
    steps = sequence("fail 1; cut; answer 0 7; fail 0 writing; mend; crash 0")
    stuck, following = record([Trace(0, 1, ["write 0", *steps]), Trace(1, 1, steps)])
    assert (stuck.steps[-1], following.steps[-1]) == ("mend", "crash 0")
    assert not (found := differences([stuck, following])), found


@pytest.mark.hours
@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_model_agrees_on_drawn_sequences(suite):
    assert not (found := differences(record(drawn(range(1000, 1050)), suite))), found
