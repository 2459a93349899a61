"""What is a new cause of an open alarm."""

import pytest

from kisscluster.base.finding import Finding, finding
from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.monitoring.notify.due_messages import MIN_DURATION, Sent, due, repeated
from kisscluster.monitoring.status import readiness
from tests.unit.facts import node
from tests.unit.monitoring.notify.pair_alarms import alarms_for

NOW = 1_800_000_000


def from_file(key: str, what: str, **values: str) -> Problem:
    return readiness.node({key.partition(":")[0]: finding(key, what, **values)}, "", "node1", "node2", True)[0]


def overdue(day: int) -> Problem:
    return problem("backup:overdue", "web1", since=f"since 2027-01-{day}", reason=f"error {day}")


LOOSE = from_file("restless:flapping", "storage.pair", counts="the cable: 5 times")
CHANGES = [
    (problem("backup:held", "web1", reason="9 backups are held"), overdue(10), True),
    (overdue(10), overdue(11), False),
    (problem("down:peer_may_run", "web1"),
     problem("down:unsure", "web1", reason="a gap", loss="all", back="on", caution=""), True),
    (problem("disk:replace", "web1", node=ME), problem("disk:repair", "web1", node=PEER), True),
    (from_file("raid:inactive", "md9", arrays="md9"), from_file("raid:degraded", "md0", arrays="md0"), True),
    (from_file("space:low", "/var"), from_file("space:low", "/srv"), True),
    (LOOSE, from_file("restless:flapping", "frozen.web1+storage.pair", counts="the cable: 9 times"), False),
    (LOOSE, from_file("restless:flapping", "down.web1+storage.pair", counts="web1 failed: 9 times"), True),
]


def is_sent_again(first: Problem, then: Problem, by_0_6: bool = False) -> bool:
    before, after = alarms_for(node(), first), alarms_for(node(), then)
    ((key, record),) = due(before, {}, dict.fromkeys(before, MIN_DURATION), NOW).items()
    sent = {key: Sent.parse(str(record._replace(causes=None) if by_0_6 else record))}
    assert key in after and not repeated(before, sent, NOW)
    assert not repeated(after, due(after, sent, {key: MIN_DURATION}, NOW), NOW), "only once"
    return bool(repeated(after, sent, NOW))


@pytest.mark.parametrize("by_0_6", [False, True])
@pytest.mark.parametrize(("first", "then", "is_news"), CHANGES)
def test_new_cause_is_sent_once_and_a_new_number_is_not(
        first: Problem, then: Problem, is_news: bool, by_0_6: bool) -> None:
    assert is_sent_again(first, then, by_0_6) is is_news


def test_steps_of_replacing_a_disk_are_no_new_causes() -> None:
    (blank,) = readiness.describe_unready("web1", "", ("node1", "node2"), finding("disk:blank"), Finding())
    assert not is_sent_again(problem("disk:replace", "web1", node=ME), blank)
