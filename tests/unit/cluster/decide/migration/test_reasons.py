"""What the text of a released file, or of an older peer, means."""

import pytest

from kisscluster.cluster.decide.migration.reasons import NEW_VARIABLES, Reason
from kisscluster.cluster.decide.migration.sender import failures_after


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
    ("a reason of a newer release", False, False),
])
def test_reason_of_release_0_5_keeps_its_meaning(text: str, passes: bool, blames_compression: bool) -> None:
    reason = Reason.parse(text)
    assert reason and (reason.passes, reason.blames_compression, str(reason)) == (passes, blames_compression, text)


def test_writing_uefi_variables_counts_against_a_guest() -> None:
    """Otherwise one that keeps writing them would never leave its node."""
    assert failures_after(NEW_VARIABLES, 2, will_recur=False) == 3
