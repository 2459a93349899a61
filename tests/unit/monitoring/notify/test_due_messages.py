"""Which notifications are due, and which node sends them, also while nodes die and return."""

from __future__ import annotations

import itertools
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kisscluster.base.alarm_catalogue import Level
from kisscluster.base.problem import Problem
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.observe.state_files import NOTIFY_OVERDUE
from kisscluster.monitoring.notify import due_messages
from kisscluster.monitoring.notify.alarms import Alarm
from kisscluster.monitoring.notify.due_messages import (
    ALL,
    GRACE,
    ME,
    MIN_DURATION,
    PEER,
    RECOVERY_TIME,
    REMINDER,
    WEEK,
    Sent,
    changed,
    due,
    list_sent,
    on_duty,
    repeated,
)
from tests.unit import facts as f
from tests.unit.facts import node
from tests.unit.monitoring.notify.pair_alarms import alarms_for

NOW = 1_800_000_000
DOWN = Alarm("down", "web1", Level.CRITICAL, "not running")
NO_BACKUP = {"backup.web1": Alarm("backup", "web1", Level.WARNING, "no good backup")}
INTERVAL = 40  # seconds between two runs of kc-notify
Steps = list[tuple[bool, bool, bool]]  # for some minutes each: is node1 up, is node2 up, is the guest healthy?
STEP = st.tuples(st.booleans(), st.booleans(), st.booleans())


def sent(**changes: Any) -> Sent:
    return Sent(NOW - 900, 0, NOW - 800, NOW - 800, ME, (), Level.CRITICAL, "not running")._replace(**changes)


def test_one_node_sends_notifications_but_both_do_if_neither_can_rely_on_the_other() -> None:
    """Each node decides from its own facts, which mirror those of the other."""
    lans = ("steady", "new", "lost", "gone")
    for mine, theirs in itertools.product(lans, lans):
        first = node(me={"lan": mine}, peer={"lan": theirs})
        second = node(me={"lan": theirs}, peer={"lan": mine})
        assert on_duty(first, False, GRACE, GRACE) != on_duty(second, True, GRACE, GRACE)
    for second_one in (True, False):
        for facts in (node(f.DEAD), node(f.SILENT), node(stale="no heartbeat")):
            assert on_duty(facts, second_one, 0, GRACE)
        assert on_duty(node(), second_one, GRACE, GRACE - 1), "the other one has just come back"
        assert not on_duty(node(), second_one, GRACE - 1, GRACE)
        assert on_duty(node(), second_one, 0, 0), "neither knows what the other one has sent"


def test_alarm_or_recovery_is_not_notified_before_it_has_lasted_a_minimum_time() -> None:
    assert due({DOWN.key: DOWN}, {}, {DOWN.key: MIN_DURATION - 1}, NOW, True) == {}
    assert due({}, {DOWN.key: sent()}, {DOWN.key: RECOVERY_TIME - 1}, NOW, True) == {}, "it may flap"
    news = due({DOWN.key: DOWN}, {}, {DOWN.key: 60}, NOW, True)
    assert news == {DOWN.key: Sent(NOW - 60, 0, NOW, NOW, ME, (ALL,), Level.CRITICAL, "not running")}


@pytest.mark.parametrize("facts", [
    node(maintenance=True), node(me={"standby": True}), node(peer={"standby": True}),
    node(f.DEAD, peer={"standby": True, "leaving": True}),              # and switched it off
])
def test_maintenance_and_standby_are_not_notified_until_the_reminder_interval_has_passed(facts: NodeFacts) -> None:
    now = alarms_for(facts)
    assert due(now, {}, dict.fromkeys(now, REMINDER - 1), NOW, True) == {}
    assert due(now, {}, dict.fromkeys(now, REMINDER), NOW, True).keys() == now.keys() != set()


@pytest.mark.parametrize("facts", [
    node(f.DEAD, peer={"standby": True}), node(f.DEAD, peer={"leaving": True}),
    node(me={"unable": True}, peer={"standby": True}),
])
def test_real_fault_during_a_standby_is_notified_without_waiting_for_the_reminder_interval(facts: NodeFacts) -> None:
    now = alarms_for(facts)
    assert due(now, {}, dict.fromkeys(now, MIN_DURATION), NOW, True)


def test_recovery_of_a_failed_disk_is_notified_only_when_all_its_guests_are_mirrored_again() -> None:
    """Their volumes are made, and filled, one after the other."""
    disks = [Problem("disk", f"web{number}", "its disk has failed") for number in (1, 2)]
    old = {key: sent() for key in alarms_for(node(), *disks)}
    for more in (disks[1:], [*disks[1:], Problem("resync", "web1", "")], [Problem("resync", "web2", "")]):
        assert changed(alarms_for(node(), *more), old, node()) == []
    assert changed({}, old, node()) == ["disk.web1", "disk.web2"]


def test_recovery_is_notified_by_the_node_that_sent_the_alarm_or_that_now_sends_notifications() -> None:
    for by, duty, mine in ((ME, False, True), (PEER, False, False), (PEER, True, True)):
        (new,) = due({}, {DOWN.key: sent(by=by)}, {DOWN.key: RECOVERY_TIME}, NOW, duty).values()
        assert (new.by == ME, new.owed, new.until) == (mine, (ALL,) if mine else (), NOW - RECOVERY_TIME)


@pytest.mark.parametrize(("ago", "duty", "again"), [(GRACE - 1, True, True), (GRACE, True, False), (1, False, False)])
def test_alarm_that_the_peer_should_have_sent_just_before_it_died_is_sent_by_the_survivor(
        ago: int, duty: bool, again: bool) -> None:
    left = {DOWN.key: sent(by=PEER, at=NOW - ago)}
    assert bool(due({DOWN.key: DOWN}, left, {}, NOW, duty)) == again


def test_window_for_resending_a_dead_peers_alarms_exceeds_the_time_needed_to_notice_its_death() -> None:
    assert GRACE > NOTIFY_OVERDUE + 3 * 40


def test_alarm_does_not_end_while_this_node_cannot_check_it() -> None:
    known = {key: sent() for key in ("down.web1", "space.node2", "production.pair", "peer.node2")}
    assert changed({}, known, node()) == sorted(known)
    assert changed({}, known, node(stale="kc-heartbeat is not running")) == []
    assert "production.pair" not in changed({}, known, node(f.DEAD))


def test_return_of_a_dead_peer_is_notified_only_after_the_resync() -> None:
    resync = Alarm("resync", "web1", Level.WARNING, "disks are SyncSource")
    known = {"peer.node2": sent()}
    assert changed({resync.key: resync}, known, node()) == []
    assert changed({}, known, node()) == ["peer.node2"]


def test_record_of_a_sent_notification_is_read_back_unchanged() -> None:
    for one in (sent(), sent(owed=("mail", "pager"), until=NOW, text="a=b text=c  d")):
        assert Sent.parse(str(one)) == one
    assert not [line for line in (None, "", "since=1", str(sent())[:40]) if Sent.parse(line)]


@pytest.mark.parametrize(("ago", "again"), [
    (due_messages.RETRY_INTERVAL, True), (due_messages.RETRY_INTERVAL - 1, False), (-3600, True)])
def test_notification_hook_that_failed_is_called_again_after_the_retry_interval(ago: int, again: bool) -> None:
    """Also where the clock was an hour ahead at that time."""
    owed = {DOWN.key: sent(owed=("mail",), tried=NOW - ago)}
    assert bool(due({DOWN.key: DOWN}, owed, {}, NOW, True)) == again


def test_record_of_an_ended_alarm_expires() -> None:
    over = sent(until=NOW - 60, at=NOW)
    assert over.over(NOW) and not sent().over(NOW + 10 * due_messages.DAY)
    assert not over._replace(owed=("mail",)).over(NOW + 60)
    assert over._replace(owed=("mail",)).over(NOW + due_messages.DAY)
    assert not over._replace(by=PEER).over(NOW + 60) and over._replace(by=PEER).over(NOW + GRACE)


@pytest.mark.parametrize(("age", "again"), [(-60, False), (WEEK - 1, False), (WEEK, True), (-9 * WEEK, True)])
def test_missing_backups_are_reported_again_each_week(age: int, again: bool) -> None:
    old = {"backup.web1": sent(at=NOW - age), DOWN.key: sent(at=NOW - age)}
    assert repeated({**NO_BACKUP, DOWN.key: DOWN}, old, NOW) == (["backup.web1"] if again else [])
    assert not repeated({}, old, NOW)


@pytest.mark.parametrize(("duty", "lasted", "peer_sent", "by", "at"), [
    (True, MIN_DURATION, NOW - WEEK, ME, NOW),
    (False, MIN_DURATION, NOW - WEEK, None, None),          # it waits for the peer
    (False, due_messages.DUTY_TIMEOUT, NOW - WEEK, ME, NOW),         # which is an older release, and repeats nothing
    (False, MIN_DURATION, NOW - 10, PEER, NOW - 10),
    (True, MIN_DURATION, NOW - WEEK // 2, PEER, NOW - WEEK // 2),  # the nodes' weeks began on different days
])
def test_only_one_node_sends_the_weekly_reminder_of_an_alarm(
        duty: bool, lasted: int, peer_sent: int, by: str | None, at: int | None) -> None:
    old = sent(since=NOW - 2 * WEEK, at=NOW - WEEK)
    theirs = {due_messages.LISTS: "yes", "backup.web1": str(peer_sent)}
    news = due(NO_BACKUP, {"backup.web1": old}, {"backup.web1": lasted}, NOW, duty, WEEK, theirs)
    owed = (ALL,) if by == ME else ()
    expected = [(by, at, old.since, owed)] if by else []
    assert [(one.by, one.at, one.since, one.owed) for one in news.values()] == expected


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


def is_alarm_last(notifications: list[tuple[int, str, bool]], key: str) -> bool:
    """Was the last notification with that key an alarm?"""
    return [False, *(wrong for _, its, wrong in notifications if its == key)][-1]


@settings(max_examples=100)
@given(st.lists(STEP, max_size=8))
def test_lasting_fault_is_never_left_notified_as_recovered_after_any_sequence_of_node_failures(before: Steps) -> None:
    assert is_alarm_last(play([*before, (True, True, False)]), DOWN.key)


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
