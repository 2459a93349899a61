"""The cause of a failed migration, in the files of both nodes."""

import pytest

from kisscluster.cluster.decide.migration.protocol import declined, declining
from kisscluster.cluster.decide.migration.reasons import NEW_VARIABLES, TOO_BUSY, Cause, Reason
from kisscluster.cluster.decide.migration.sender import NO_ANSWER, failures_after


@pytest.mark.parametrize(("text", "passes", "blames_compression"), [
    ("the peer is silent; its QEMU does not answer", True, False),
    ("the disks are not connected any more", True, False),
    ("the target node cannot run it now", True, False),
    ("it no longer has to leave", True, False),
    ("it is too busy to migrate without being slowed down", True, False),
    ("kc-heartbeat has been silent for 2.0 s", True, False),
    ("its disk is held open by dd (process 7)", True, False),
    ('QEMU reports "Connection reset by peer"', False, True),
    ("it took too long", False, True),
    ("it was cancelled", False, False),
])
def test_reason_of_release_0_10_keeps_its_meaning(text: str, passes: bool, blames_compression: bool) -> None:
    reason = Reason.parse("", text)
    assert reason and (reason.passes, reason.blames_compression, str(reason)) == (passes, blames_compression, text)


@pytest.mark.parametrize("cause", Cause)
def test_refusal_carries_its_cause_whatever_its_text_is(cause: Cause) -> None:
    reason = Reason(cause, "it took too long: no: really")
    assert declined(declining(16010, reason)) == reason


def test_refusal_of_an_older_or_a_newer_release_is_read() -> None:
    assert declined("16010 no: the peer is silent") == Reason(Cause.LINK, "the peer is silent")
    assert declined("16010 unknown no: the peer is silent") == Reason(Cause.OTHER, "the peer is silent")


def test_writing_uefi_variables_counts_against_a_guest() -> None:
    """Otherwise one that keeps writing them would never leave its node."""
    assert failures_after(NEW_VARIABLES, 2, will_recur=False) == 3


def test_busy_guest_whose_qemu_does_not_answer_is_not_merely_busy() -> None:
    """kc-status reports no problem for a guest that is merely busy."""
    reason = TOO_BUSY.extended(NO_ANSWER)
    assert reason.cause is Cause.PASSING and Reason.parse("", reason.text) == reason
    assert Reason.parse("", TOO_BUSY.text) == TOO_BUSY
