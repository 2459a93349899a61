"""Which notifications are due, also while nodes die and return."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kisscluster.base.alarm_catalogue import Level
from kisscluster.base.problem import Problem
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.monitoring.notify import due_messages, sent_causes
from kisscluster.monitoring.notify.alarms import Alarm
from kisscluster.monitoring.notify.due_messages import (
    ALL,
    MIN_DURATION,
    RECOVERY_TIME,
    REMINDER,
    WEEK,
    Sent,
    changed,
    due,
    repeated,
)
from tests.unit import facts as f
from tests.unit.facts import node
from tests.unit.monitoring.notify.pair_alarms import alarms_for

NOW = 1_800_000_000
KEY = "down.web1"
DOWN = Alarm.of(KEY, Level.CRITICAL, "not running")
NO_BACKUP = {"backup.web1": Alarm.of("backup.web1", Level.WARNING, "no good backup")}
INTERVAL = 40  # seconds between two runs of kc-notify
Steps = list[tuple[bool, bool, bool]]  # for some minutes each: is node1 up, is node2 up, is the guest healthy?
STEP = st.tuples(st.booleans(), st.booleans(), st.booleans())


def sent(**changes: Any) -> Sent:
    return Sent(NOW - 900, 0, NOW - 800, NOW - 800, (), Level.CRITICAL, "not running")._replace(**changes)


def test_alarm_or_recovery_is_not_notified_before_it_has_lasted_a_minimum_time() -> None:
    assert due({KEY: DOWN}, {}, {KEY: MIN_DURATION - 1}, NOW) == {}
    assert due({}, {KEY: sent()}, {KEY: RECOVERY_TIME - 1}, NOW) == {}, "it may flap"
    news = due({KEY: DOWN}, {}, {KEY: 60}, NOW)
    assert news == {KEY: Sent(NOW - 60, 0, NOW, NOW, (ALL,), Level.CRITICAL, "not running", sent_causes.of(DOWN))}


@pytest.mark.parametrize("facts", [
    node(maintenance=True), node(me={"standby": True}), node(peer={"standby": True}),
    node(f.DEAD, peer={"standby": True, "leaving": True}),              # and switched it off
])
def test_maintenance_and_standby_are_not_notified_until_the_reminder_interval_has_passed(facts: NodeFacts) -> None:
    now = alarms_for(facts)
    assert due(now, {}, dict.fromkeys(now, REMINDER - 1), NOW) == {}
    assert due(now, {}, dict.fromkeys(now, REMINDER), NOW).keys() == now.keys() != set()


@pytest.mark.parametrize("facts", [
    node(f.DEAD, peer={"standby": True}), node(f.DEAD, peer={"leaving": True}),
    node(me={"unable": True}, peer={"standby": True}),
])
def test_real_fault_during_a_standby_is_notified_without_waiting_for_the_reminder_interval(facts: NodeFacts) -> None:
    now = alarms_for(facts)
    assert due(now, {}, dict.fromkeys(now, MIN_DURATION), NOW)


def test_recovery_of_a_failed_disk_is_notified_only_when_all_its_guests_are_mirrored_again() -> None:
    """Their volumes are made, and filled, one after the other."""
    disks = [Problem("disk", f"web{number}", "its disk has failed") for number in (1, 2)]
    old = {key: sent() for key in alarms_for(node(), *disks)}
    for more in (disks[1:], [*disks[1:], Problem("resync", "web1", "")], [Problem("resync", "web2", "")]):
        assert changed(alarms_for(node(), *more), old, node()) == []
    assert changed({}, old, node()) == ["disk.web1", "disk.web2"]


def test_alarm_does_not_end_while_this_node_cannot_check_it() -> None:
    known = {key: sent() for key in ("down.web1", "space.node2", "production.pair", "peer.node2")}
    assert changed({}, known, node()) == sorted(known)
    assert changed({}, known, node(stale="kc-heartbeat is not running")) == []
    assert "production.pair" not in changed({}, known, node(f.DEAD))


def test_return_of_a_dead_peer_is_notified_only_after_the_resync() -> None:
    resync = Alarm.of("resync.web1", Level.WARNING, "disks are SyncSource")
    known = {"peer.node2": sent()}
    assert changed({"resync.web1": resync}, known, node()) == []
    assert changed({}, known, node()) == ["peer.node2"]


def test_record_of_a_sent_notification_is_read_back_unchanged() -> None:
    for one in (sent(causes={}), sent(causes={"a:": 0, "b:c": NOW}),
                sent(owed=("mail", "pager"), until=NOW, text="a=b text=c  d")):
        assert Sent.parse(str(one)) == one
    assert not [line for line in (None, "", "since=1", str(sent())[:40]) if Sent.parse(line)]


@pytest.mark.parametrize(("ago", "again"), [
    (due_messages.RETRY_INTERVAL, True), (due_messages.RETRY_INTERVAL - 1, False), (-3600, True)])
def test_notification_hook_that_failed_is_called_again_after_the_retry_interval(ago: int, again: bool) -> None:
    """Also where the clock was an hour ahead at that time."""
    owed = {KEY: sent(owed=("mail",), tried=NOW - ago)}
    assert bool(due({KEY: DOWN}, owed, {}, NOW)) == again


def test_record_of_an_ended_alarm_expires() -> None:
    over = sent(until=NOW - 60, at=NOW)
    assert over.over(NOW) and not sent().over(NOW + 10 * due_messages.DAY)
    assert not over._replace(owed=("mail",)).over(NOW + 60)
    assert over._replace(owed=("mail",)).over(NOW + due_messages.DAY)


@pytest.mark.parametrize(("age", "again"), [(-60, False), (WEEK - 1, False), (WEEK, True), (-9 * WEEK, True)])
def test_missing_backups_are_reported_again_each_week(age: int, again: bool) -> None:
    old = {"backup.web1": sent(at=NOW - age, text="no good backup"), KEY: sent(at=NOW - age)}
    assert repeated({**NO_BACKUP, KEY: DOWN}, old, NOW) == (["backup.web1"] if again else [])
    assert not repeated({}, old, NOW)


def test_weekly_reminder_keeps_the_time_at_which_the_problem_began() -> None:
    old = sent(since=NOW - 2 * WEEK, at=NOW - WEEK)
    (new,) = due(NO_BACKUP, {"backup.web1": old}, {"backup.web1": MIN_DURATION}, NOW).values()
    assert (new.since, new.at, new.owed) == (old.since, NOW, (ALL,))


class NotifyingNode:
    """kc-notify on one node. Its record of sent notifications survives a power loss, and /run does not."""

    def __init__(self, name: str, other: str) -> None:
        self.name, self.other = name, other
        self.sent: dict[str, Sent] = {}
        self.news: dict[str, int] = {}
        self.works = False
        self.notifications: list[tuple[int, str, bool]] = []

    def power(self, on: bool) -> None:
        if not on:
            self.news = {}
        self.works = on

    def run(self, clock: int, peer: NotifyingNode, healthy: bool) -> None:
        facts = node() if peer.works else node(f.DEAD)
        dead = Alarm.of(f"peer.{self.other}", Level.CRITICAL, "dead")
        now = {one.keys[0]: one for one, wrong in ((DOWN, not healthy), (dead, not peer.works)) if wrong}
        changing = changed(now, self.sent, facts)
        self.news = {key: self.news.get(key, clock) for key in changing}
        ages = {key: float(clock - since) for key, since in self.news.items()}
        for key, one in due(now, self.sent, ages, clock).items():
            self.notifications.append((clock, key, one.until == 0))
            self.sent[key] = one._replace(owed=())
        self.sent = {key: one for key, one in self.sent.items() if not one.over(clock)}


def play(steps: Steps) -> list[tuple[int, str, bool]]:
    """All notifications: the time, the alarm's key, and whether it was an alarm or a recovery."""
    one, two = NotifyingNode("node1", "node2"), NotifyingNode("node2", "node1")
    clock = 0
    for first, second, healthy in steps:
        one.power(first)
        two.power(second)
        for _ in range(30 if (first, second, healthy) == steps[-1] else 4):
            clock += INTERVAL
            for me, peer in ((one, two), (two, one)):
                if me.works:
                    me.run(clock, peer, healthy)
    return sorted(one.notifications + two.notifications)


def is_alarm_last(notifications: list[tuple[int, str, bool]], key: str) -> bool:
    """Was the last notification with that key an alarm?"""
    return [False, *(wrong for _, its, wrong in notifications if its == key)][-1]


@settings(max_examples=100)
@given(st.lists(STEP, max_size=8))
def test_lasting_fault_is_never_left_notified_as_recovered_after_any_sequence_of_node_failures(before: Steps) -> None:
    assert is_alarm_last(play([*before, (True, True, False)]), KEY)


@settings(max_examples=100)
@given(st.lists(STEP, max_size=8), st.booleans(), st.booleans())
def test_node_that_stays_dead_is_never_left_notified_as_recovered(before: Steps, first: bool, healthy: bool) -> None:
    assert is_alarm_last(play([*before, (first, not first, healthy)]), "peer.node2" if first else "peer.node1")


@settings(max_examples=100)
@given(st.lists(STEP, max_size=8))
def test_every_ended_alarm_is_notified_as_recovered_after_any_sequence_of_node_failures(before: Steps) -> None:
    notifications = play([*before, (True, True, True)])
    assert not [key for _, key, _ in notifications if is_alarm_last(notifications, key)]


@settings(max_examples=100)
@given(st.lists(STEP, max_size=8))
def test_number_of_notifications_is_bounded_by_the_number_of_changes(before: Steps) -> None:
    notifications = play([*before, (True, True, False)])
    for key in (KEY, "peer.node1", "peer.node2"):
        assert len([one for one in notifications if one[1] == key]) <= 2 * (len(before) + 1)


def test_each_node_sends_each_alarm_and_recovery_once() -> None:
    notifications = play([(True, True, True)] * 5 + [(True, True, False), (True, True, True)])
    assert [wrong for _, _, wrong in notifications] == [True, True, False, False]
