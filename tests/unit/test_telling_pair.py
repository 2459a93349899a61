"""Two nodes that die and come back: whatever is wrong for long is told, and so is its end."""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st

from kisscluster.base.alarm_catalogue import Level
from kisscluster.monitoring.notify.alarms import Alarm
from kisscluster.monitoring.notify.due_messages import ALL, GRACE, ME, Sent, changed, due, list_sent, on_duty
from tests.unit import facts as f
from tests.unit.facts import node

INTERVAL = 40  # seconds between two runs of kc-notify
DOWN = Alarm("down", "web1", Level.CRITICAL, "not running")
Steps = list[tuple[bool, bool, bool]]  # for some minutes each: is node1 up, is node2 up, is the guest healthy?


class NotifyingNode:
    """kc-notify on one node. Its record of sent notifications survives a power loss, and /run does not."""

    def __init__(self, name: str, other: str) -> None:
        self.name, self.other = name, other
        self.sent: dict[str, Sent] = {}
        self.news: dict[str, int] = {}
        self.works = False
        self.lan = "steady"
        self.running_since: int | None = None
        self.notifications: list[tuple[int, str, bool]] = []

    def power(self, on: bool) -> None:
        if not on:
            self.news, self.running_since = {}, None
        self.works = on

    def run(self, clock: int, peer: NotifyingNode, healthy: bool) -> None:
        facts = node(me={"lan": self.lan}, peer={"lan": peer.lan}) if peer.works else node(f.DEAD)
        dead = Alarm("peer", self.other, Level.CRITICAL, "dead")
        now = {one.key: one for one, wrong in ((DOWN, not healthy), (dead, not peer.works)) if wrong}
        changing = changed(now, self.sent, facts)
        self.news = {key: self.news.get(key, clock) for key in changing}
        ages = {key: float(clock - since) for key, since in self.news.items()}
        mine, peers = (0 if one.running_since is None else clock - one.running_since for one in (self, peer))
        duty = on_duty(facts, self.name == "node2", mine, peers)
        theirs = list_sent(peer.sent)
        for key, one in due(now, self.sent, ages, clock, duty, peers if peer.works else 0.0, theirs).items():
            if one.by == ME and one.owed == (ALL,):
                self.notifications.append((clock, key, one.until == 0))
            self.sent[key] = one._replace(owed=())
        self.sent = {key: one for key, one in self.sent.items() if not one.over(clock)}
        self.running_since = clock if self.running_since is None else self.running_since


def play(steps: Steps) -> list[tuple[int, str, bool]]:
    """All notifications: the time, the alarm's key, and whether it was an alarm or a recovery."""
    one, two = NotifyingNode("node1", "node2"), NotifyingNode("node2", "node1")
    clock = 0
    for first, second, healthy in steps:
        one.power(first)
        two.power(second)
        for _ in range(2 * GRACE // INTERVAL if (first, second, healthy) == steps[-1] else 4):
            clock += INTERVAL
            for me, peer in ((one, two), (two, one)):
                if me.works:
                    me.run(clock, peer, healthy)
    return sorted(one.notifications + two.notifications)


STEP = st.tuples(st.booleans(), st.booleans(), st.booleans())


def is_alarm_last(notifications: list[tuple[int, str, bool]], key: str) -> bool:
    """Was the last notification with that key an alarm?"""
    return [False, *(wrong for _, its, wrong in notifications if its == key)][-1]


@settings(max_examples=100)
@given(st.lists(STEP, max_size=8))
def test_lasting_fault_ends_with_an_alarm_however_the_nodes_fail(before: Steps) -> None:
    assert is_alarm_last(play([*before, (True, True, False)]), DOWN.key)


@settings(max_examples=100)
@given(st.lists(STEP, max_size=8), st.booleans(), st.booleans())
def test_lasting_death_of_a_node_ends_with_an_alarm(before: Steps, first: bool, healthy: bool) -> None:
    assert is_alarm_last(play([*before, (first, not first, healthy)]), "peer.node2" if first else "peer.node1")


@settings(max_examples=100)
@given(st.lists(STEP, max_size=8))
def test_every_alarm_gets_its_recovery_however_the_nodes_fail(before: Steps) -> None:
    notifications = play([*before, (True, True, True)])
    assert not [key for _, key, _ in notifications if is_alarm_last(notifications, key)]


@settings(max_examples=100)
@given(st.lists(STEP, max_size=8))
def test_number_of_notifications_is_bounded_by_the_number_of_changes(before: Steps) -> None:
    notifications = play([*before, (True, True, False)])
    for key in (DOWN.key, "peer.node1", "peer.node2"):
        assert len([one for one in notifications if one[1] == key]) <= 2 * (len(before) + 1)


def test_healthy_pair_sends_each_alarm_and_recovery_once() -> None:
    notifications = play([(True, True, True)] * 5 + [(True, True, False), (True, True, True)])
    assert [wrong for _, _, wrong in notifications] == [True, False]


@settings(max_examples=100, deadline=None)
@given(st.lists(st.sampled_from(["steady", "new", "lost", "gone"]), max_size=30), st.integers(1, INTERVAL))
def test_alarm_is_sent_once_even_if_a_lan_flaps(lans: list[str], apart: int) -> None:
    """The duty changes between the runs on the two nodes, which are not simultaneous."""
    one, two = NotifyingNode("node1", "node2"), NotifyingNode("node2", "node1")
    for each in (one, two):
        each.power(True)
        each.running_since = -2 * GRACE
    for number, lan in enumerate([*lans, *["steady"] * 2 * GRACE]):
        if number * INTERVAL > 4 * GRACE:
            break
        one.lan = lan
        me, peer = (one, two) if number % 2 else (two, one)
        me.run(number // 2 * INTERVAL + number % 2 * apart, peer, healthy=number * INTERVAL / 2 > GRACE)
    assert sorted(wrong for _, _, wrong in one.notifications + two.notifications) == [False, True]
