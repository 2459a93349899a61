"""The problems that a drill causes on purpose."""

from kisscluster.base.problem import problem
from kisscluster.monitoring.status.during_drill import RESET, explained


def test_silent_peer_is_a_real_fault_until_its_reset_was_agreed() -> None:
    silent, other = problem("peer:card"), problem("keys:old", "win")
    assert explained([silent, other], peer_resets=False) == [silent, other]
    assert explained([silent, other], peer_resets=True) == [RESET, other]
