"""The alarms that node1 derives from its facts."""

from __future__ import annotations

from kisscluster.base.problem import Problem
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.for_tools import problems
from kisscluster.monitoring.notify.alarms import Alarm, alarms_of


def alarms_for(facts: NodeFacts, *more: Problem) -> dict[str, Alarm]:
    return alarms_of([*problems.pair_problems(facts, decide(facts)), *more], facts, "node1", "node2")
