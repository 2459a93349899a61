"""How bad something is, what is one cause, and who tells it when."""

from __future__ import annotations

import itertools
from typing import Any

import pytest

from kisscluster.base.alarm_catalogue import Level, level_of
from kisscluster.base.problem import Problem
from kisscluster.cluster.decide.facts import Links, NodeFacts
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.observe.state_files import NOTIFY_OVERDUE
from kisscluster.monitoring.notify import due_messages
from kisscluster.monitoring.notify.alarms import Alarm, alarms_of, causes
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
    on_duty,
    repeated,
)
from kisscluster.monitoring.notify.flap_counter import QUIET, Series
from kisscluster.monitoring.status import problems
from tests.unit import facts as f
from tests.unit.facts import node, vm

NOW = 1_800_000_000
DOWN = Alarm("down", "web1", Level.CRITICAL, "not running")


def alarms_for(facts: NodeFacts, *more: Problem) -> dict[str, Alarm]:
    return alarms_of([*problems.pair_problems(facts, decide(facts)), *more], facts, "node1", "node2")


def sent(**changes: Any) -> Sent:
    return Sent(NOW - 900, 0, NOW - 800, NOW - 800, ME, (), Level.CRITICAL, "not running")._replace(**changes)


def test_each_link_fault_is_an_alarm_of_its_own() -> None:
    """They begin and end one by one, however the decision combines them."""
    faults = {"storage": Links(storage=False), "production": Links(production=False), "ping": Links(ping=False)}
    alone = {name: alarms_for(node(links)) for name, links in faults.items()}
    assert [[one.topic for one in its.values()] for its in alone.values()] == [[name] for name in faults]
    both = alarms_for(node(Links(storage=False, ping=False)))
    assert both == alone["storage"] | alone["ping"]
    (cause,) = causes(both.values())
    assert cause.text.startswith("; ".join(one.text for one in both.values()))


@pytest.mark.parametrize("asked", [{"maintenance": True}, {"me": {"standby": True}}, {"peer": {"standby": True}}])
@pytest.mark.parametrize(
    "links", [Links(storage=False), Links(ping=False), Links(storage_ip=False), f.DEAD, f.ISOLATED])
def test_maintenance_and_standby_end_no_alarm(links: Links, asked: dict[str, Any]) -> None:
    """During work on the network, no recovery may be reported while the cable is still out."""
    assert alarms_for(node(links)).keys() <= alarms_for(node(links, **asked)).keys()


@pytest.mark.parametrize(("facts", "worst"), [
    (node(f.DEAD), Level.CRITICAL),
    (node(f.ISOLATED), Level.CRITICAL),
    (node(f.SILENT), Level.CRITICAL),
    (node(f.NO_LAN), Level.CRITICAL),
    (node(stale="kc-heartbeat is not running"), Level.CRITICAL),
    (node(Links(storage=False)), Level.CRITICAL),                      # what the other one writes now would be lost
    (node(Links(ping=False)), Level.CRITICAL),                         # no failover would happen
    (node(Links(production=False)), Level.WARNING),
    (node(Links(storage_ip=False)), Level.WARNING),
    (node(maintenance=True), Level.WARNING),
    (node(me={"standby": True}), Level.WARNING),
    (node(peer={"standby": True}), Level.WARNING),
    (node(peer={"unable": True}), Level.CRITICAL),
    (node(f.NO_LAN, peer={"standby": True}), Level.CRITICAL),          # a standby excuses no fault of the other node
])
def test_fault_that_prevents_the_next_failover_is_critical(facts: NodeFacts, worst: Level) -> None:
    assert min(one.level for one in alarms_for(facts).values()) == worst


def test_stopped_guest_and_failed_disk_are_critical_and_a_resync_is_not() -> None:
    (down,) = problems.vm_problems(node(), vm(), "")
    assert level_of(down.topic) == Level.CRITICAL
    syncing = vm("SyncSource Primary/Secondary UpToDate/Inconsistent r", running=True)
    (resync,) = problems.vm_problems(node(), syncing, "")
    assert level_of(resync.topic) == Level.WARNING
    (failed,) = problems.vm_problems(node(), vm("Connected Primary/Secondary UpToDate/Diskless r", running=True), "")
    assert level_of(failed.topic) == Level.CRITICAL
    assert level_of("a topic that nobody has thought of") == Level.CRITICAL


def test_consequences_of_a_dead_peer_get_no_alarm_of_their_own() -> None:
    apart = problems.vm_problems(node(f.DEAD), vm(f.ALONE, running=True), "")
    assert [one.topic for one in apart] == ["apart"]
    assert list(alarms_for(node(f.DEAD), *apart)) == ["peer.node2"]
    assert list(alarms_for(node(), *apart)) == ["apart.web1"]


def test_alarm_about_a_node_is_keyed_by_that_node() -> None:
    mine, theirs = Problem("state", "pair", "node1 is full"), Problem("state", "node2", "node2 is full")
    assert list(alarms_for(node(), mine, theirs)) == ["state.node1", "state.node2"]


def test_alarms_with_the_same_text_are_one_cause() -> None:
    items = [Problem("down", f"web{number}", "not running: no bridge", f"ip {number}") for number in range(12)]
    (cause,) = causes(alarms_for(node(), *items).values())
    assert str(cause).startswith("web0, web1, ") and str(cause).endswith("web9 and 2 more: not running: no bridge")
    assert len(cause.commands) == 12


def test_exactly_one_node_is_on_duty_and_in_doubt_both_are() -> None:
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


def test_only_a_lasting_alarm_or_recovery_is_notified() -> None:
    assert due({DOWN.key: DOWN}, {}, {DOWN.key: MIN_DURATION - 1}, NOW, True) == {}
    assert due({}, {DOWN.key: sent()}, {DOWN.key: RECOVERY_TIME - 1}, NOW, True) == {}, "it may flap"
    news = due({DOWN.key: DOWN}, {}, {DOWN.key: 60}, NOW, True)
    assert news == {DOWN.key: Sent(NOW - 60, 0, NOW, NOW, ME, (ALL,), Level.CRITICAL, "not running")}


@pytest.mark.parametrize("facts", [
    node(maintenance=True), node(me={"standby": True}), node(peer={"standby": True}),
    node(f.DEAD, peer={"standby": True, "leaving": True}),              # and switched it off
])
def test_maintenance_and_standby_are_notified_only_as_a_late_reminder(facts: NodeFacts) -> None:
    now = alarms_for(facts)
    assert due(now, {}, dict.fromkeys(now, REMINDER - 1), NOW, True) == {}
    assert due(now, {}, dict.fromkeys(now, REMINDER), NOW, True).keys() == now.keys() != set()


@pytest.mark.parametrize("facts", [
    node(f.DEAD, peer={"standby": True}), node(f.DEAD, peer={"leaving": True}),
    node(me={"unable": True}, peer={"standby": True}),
])
def test_real_fault_during_a_standby_is_notified_at_once(facts: NodeFacts) -> None:
    now = alarms_for(facts)
    assert due(now, {}, dict.fromkeys(now, MIN_DURATION), NOW, True)


def test_failed_disk_recovers_once_for_all_its_guests() -> None:
    """Their volumes are made, and filled, one after the other."""
    disks = [Problem("disk", f"web{number}", "its disk has failed") for number in (1, 2)]
    old = {key: sent() for key in alarms_for(node(), *disks)}
    for more in (disks[1:], [*disks[1:], Problem("resync", "web1", "")], [Problem("resync", "web2", "")]):
        assert changed(alarms_for(node(), *more), old, node()) == []
    assert changed({}, old, node()) == ["disk.web1", "disk.web2"]


def test_node_that_sent_an_alarm_sends_its_recovery() -> None:
    for by, duty, mine in ((ME, False, True), (PEER, False, False), (PEER, True, True)):
        (new,) = due({}, {DOWN.key: sent(by=by)}, {DOWN.key: RECOVERY_TIME}, NOW, duty).values()
        assert (new.by == ME, new.owed, new.until) == (mine, (ALL,) if mine else (), NOW - RECOVERY_TIME)


@pytest.mark.parametrize(("ago", "duty", "again"), [(GRACE - 1, True, True), (GRACE, True, False), (1, False, False)])
def test_recent_alarm_of_a_dead_peer_is_sent_again(ago: int, duty: bool, again: bool) -> None:
    left = {DOWN.key: sent(by=PEER, at=NOW - ago)}
    assert bool(due({DOWN.key: DOWN}, left, {}, NOW, duty)) == again


def test_grace_period_outlasts_the_detection_of_a_peer_that_does_not_notify() -> None:
    assert GRACE > NOTIFY_OVERDUE + 3 * 40


def test_alarm_does_not_end_while_this_node_cannot_check_it() -> None:
    known = {key: sent() for key in ("down.web1", "space.node2", "production.pair", "peer.node2")}
    assert changed({}, known, node()) == sorted(known)
    assert changed({}, known, node(stale="kc-heartbeat is not running")) == []
    assert "production.pair" not in changed({}, known, node(f.DEAD))


def test_dead_peer_recovers_only_after_the_resync() -> None:
    resync = Alarm("resync", "web1", Level.WARNING, "disks are SyncSource")
    known = {"peer.node2": sent()}
    assert changed({resync.key: resync}, known, node()) == []
    assert changed({}, known, node()) == ["peer.node2"]


def test_sent_record_survives_formatting_and_parsing() -> None:
    for one in (sent(), sent(owed=("mail", "pager"), until=NOW, text="a=b text=c  d")):
        assert Sent.parse(str(one)) == one
    assert not [line for line in (None, "", "since=1", str(sent())[:40]) if Sent.parse(line)]


@pytest.mark.parametrize(("ago", "again"), [
    (due_messages.RETRY_INTERVAL, True), (due_messages.RETRY_INTERVAL - 1, False), (-3600, True)])
def test_failed_hook_is_retried_after_the_interval(ago: int, again: bool) -> None:
    """Also where the clock was an hour ahead at that time."""
    owed = {DOWN.key: sent(owed=("mail",), tried=NOW - ago)}
    assert bool(due({DOWN.key: DOWN}, owed, {}, NOW, True)) == again


def test_flapping_ends_after_a_quiet_period_or_if_the_clock_is_set_back() -> None:
    often = Series(9, 9, NOW - 90, NOW)
    assert often.goes_on(NOW + 60) and not often.goes_on(NOW - 3600) and not often.goes_on(NOW + QUIET)


def test_record_of_an_ended_alarm_expires() -> None:
    over = sent(until=NOW - 60, at=NOW)
    assert over.over(NOW) and not sent().over(NOW + 10 * due_messages.DAY)
    assert not over._replace(owed=("mail",)).over(NOW + 60)
    assert over._replace(owed=("mail",)).over(NOW + due_messages.DAY)
    assert not over._replace(by=PEER).over(NOW + 60) and over._replace(by=PEER).over(NOW + GRACE)


NO_BACKUP = {"backup.web1": Alarm("backup", "web1", Level.WARNING, "no good backup")}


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
def test_only_one_node_repeats_an_alarm(
        duty: bool, lasted: int, peer_sent: int, by: str | None, at: int | None) -> None:
    old = sent(since=NOW - 2 * WEEK, at=NOW - WEEK)
    theirs = {due_messages.LISTS: "yes", "backup.web1": str(peer_sent)}
    news = due(NO_BACKUP, {"backup.web1": old}, {"backup.web1": lasted}, NOW, duty, WEEK, theirs)
    owed = (ALL,) if by == ME else ()
    expected = [(by, at, old.since, owed)] if by else []
    assert [(one.by, one.at, one.since, one.owed) for one in news.values()] == expected
