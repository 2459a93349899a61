"""Which nightly jobs are due or overdue, and when they may run."""

from __future__ import annotations

import pytest

from kisscluster.backup.nightly.schedule import (
    MAX_DURATION,
    RETRY_DELAY,
    SETTLE_TIME,
    START_WINDOW,
    Task,
    due,
    is_expected,
    may_work,
)
from kisscluster.cluster.decide.facts import VmFacts
from kisscluster.cluster.decide.peer_report import still_valid
from tests.unit.facts import ALONE, DEAD, FROZEN, PRIMARY, copy, node, vm

HOUR, DAY = 3600, 86400
NIGHT = 1_798_000_000.0  # at 02:00
TIMES = tuple(NIGHT - ago * DAY for ago in (3, 2, 1, 0))
DONE = Task("backup", "mail", TIMES, good=TIMES[2] + 60, since=1)


@pytest.mark.parametrize(("task", "now", "wanted"), [
    (DONE, NIGHT + 60, True),
    (DONE._replace(times=TIMES[:3]), NIGHT - 60, False),
    (DONE._replace(good=NIGHT + 600), NIGHT + HOUR, False),
    (DONE, NIGHT + START_WINDOW + 1, False),  # people come to the office
    (DONE._replace(good=0), NIGHT + START_WINDOW + 1, False),
    (DONE._replace(failed=NIGHT + 60), NIGHT + 120, False),
    (DONE._replace(failed=NIGHT + 60), NIGHT + 61 + RETRY_DELAY, True),
    (DONE._replace(tried=NIGHT + 60), NIGHT + 120, False),  # killed, or the result could not be written
    (DONE._replace(tried=NIGHT + DAY), NIGHT + 120, True),  # the clock was set back
    (DONE._replace(times=()), NIGHT, False),
])
def test_nightly_job_is_due_in_its_start_window_until_it_succeeds_with_a_delay_after_a_failure(
        task: Task, now: float, wanted: bool) -> None:
    assert task.is_due(now) == wanted


def test_guest_with_the_oldest_backup_is_backed_up_first() -> None:
    tasks = [DONE, DONE._replace(vm="new", good=0), DONE._replace(vm="late", good=TIMES[0]),
             DONE._replace(vm="done", good=NIGHT + 60)]
    assert [task.vm for task in due(tasks, NIGHT + HOUR)] == ["new", "late", "mail"]


@pytest.mark.parametrize(("task", "now", "wanted"), [
    (DONE, NIGHT + MAX_DURATION + 1, False),  # one bad night
    (DONE._replace(good=TIMES[1] + 60), NIGHT + START_WINDOW + 1, False),  # it may still be running
    (DONE._replace(good=TIMES[1] + 60), NIGHT + MAX_DURATION + 1, True),
    (DONE._replace(good=TIMES[1] + 60, failed=NIGHT + 60), NIGHT + START_WINDOW + 1, True),
    (DONE._replace(good=TIMES[1] + 60, failed=NIGHT + 60), NIGHT + HOUR, False),  # it is tried again
    (DONE._replace(good=0, since=TIMES[2] + HOUR), NIGHT + DAY, False),  # new, or started again
    (DONE._replace(good=0, since=TIMES[1] + HOUR), NIGHT + DAY, True),
])
def test_nightly_job_is_overdue_after_two_missed_runs(task: Task, now: float, wanted: bool) -> None:
    assert task.is_overdue(now) == wanted


def test_guest_with_four_backups_a_day_is_overdue_after_half_a_day() -> None:
    """With four backups a day, half a day without one is a problem."""
    times = tuple(NIGHT - 6 * HOUR * ago for ago in reversed(range(8)))
    often = Task("backup", "shop", times, good=NIGHT - 12 * HOUR + 60, since=1, failed=NIGHT + 60)
    assert not often.is_overdue(NIGHT + HOUR) and often.is_overdue(NIGHT + START_WINDOW + 1)


@pytest.mark.parametrize(("facts", "wanted"), [
    (vm(), True), (vm(stopped=True), False), (vm(failed=True), False), (vm(peer=copy(off=True)), False)])
def test_stopped_failed_and_switched_off_guests_need_no_nightly_job(facts: VmFacts, wanted: bool) -> None:
    assert is_expected(facts) == wanted


def test_nightly_job_runs_only_on_the_guests_node_and_not_during_a_migration_or_failover() -> None:
    here = vm(PRIMARY, running=True)
    assert may_work(node(), here, 0)
    for busy in (vm(), vm(PRIMARY, running=True, outgoing="go"), vm(FROZEN, running=True)):
        assert not may_work(node(), busy, 0)
    assert not may_work(node(stale="kc-heartbeat is not running"), here, 0)
    assert not may_work(node(me={"leaving": True}), here, 0) and not may_work(node(me={"standby": True}), here, 0)
    assert not may_work(node(DEAD), here, SETTLE_TIME / 2) and may_work(node(DEAD), here, SETTLE_TIME)


def test_node_in_standby_does_the_nightly_jobs_of_the_guests_that_it_must_keep() -> None:
    standby, suspended = {"standby": True}, {"standby": True, "needed": True}
    assert may_work(node(DEAD, me=standby), vm(ALONE, running=True), SETTLE_TIME)
    assert may_work(node(me=standby), vm(ALONE, running=True), 0)
    assert may_work(node(me=suspended), vm(PRIMARY, running=True), 0)
    assert may_work(node(DEAD, me=standby), vm(stopped=True), SETTLE_TIME, also_stopped=True)
    assert may_work(node(me=suspended), vm(stopped=True), 0, also_stopped=True)
    assert not may_work(node(me=standby), vm(stopped=True), 0, also_stopped=True)
    assert not may_work(node(DEAD, me={"leaving": True}), vm(ALONE, running=True), SETTLE_TIME)


def test_nightly_job_waits_after_the_peers_death_but_not_if_the_peer_is_not_installed_yet() -> None:
    assert may_work(node(DEAD, missing=True), vm(ALONE, running=True), 1.0)
    assert not may_work(node(DEAD), vm(ALONE, running=True), 1.0)


def test_guest_gets_its_nightly_job_after_the_peer_died_during_its_migration() -> None:
    survivor = vm(ALONE, copy(outgoing="go"), running=True)
    assert may_work(node(DEAD), survivor._replace(peer=still_valid(node(DEAD), survivor)), SETTLE_TIME)
    assert not may_work(node(), survivor, 0)
