"""The problems that a drill causes on purpose."""

from kisscluster.base.problem import problem
from kisscluster.monitoring.status.during_drill import RESET, explained


def test_silent_peer_during_a_drill_is_a_fault_unless_the_drill_is_resetting_it() -> None:
    silent, other = problem("peer:card"), problem("keys:old", "win")
    assert explained([silent, other], peer_resets=False) == [silent, other]
    assert explained([silent, other], peer_resets=True) == [RESET, other]
