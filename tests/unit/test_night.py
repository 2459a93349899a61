"""What is due in a night, what is missing, and which backups stay."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator

import pytest

from kisscluster.backup.live_guest import LOCK_TIMEOUT, QMP_TIMEOUT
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
from kisscluster.backup.retention import surplus
from kisscluster.base import clock
from kisscluster.cluster.decide.facts import VmFacts
from kisscluster.hypervisor import agent
from tests.lint.project import ROOT
from tests.unit.facts import DEAD, FROZEN, PRIMARY, copy, node, vm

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
def test_job_is_due_once_within_its_start_window(task: Task, now: float, wanted: bool) -> None:
    assert task.is_due(now) == wanted


def test_guest_that_has_waited_longest_comes_first() -> None:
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
def test_job_is_overdue_after_two_missed_times(task: Task, now: float, wanted: bool) -> None:
    assert task.is_overdue(now) == wanted


def test_overdue_time_follows_the_guests_own_schedule() -> None:
    """With four backups a day, half a day without one is a problem."""
    times = tuple(NIGHT - 6 * HOUR * ago for ago in reversed(range(8)))
    often = Task("backup", "shop", times, good=NIGHT - 12 * HOUR + 60, since=1, failed=NIGHT + 60)
    assert not often.is_overdue(NIGHT + HOUR) and often.is_overdue(NIGHT + START_WINDOW + 1)


@pytest.mark.parametrize(("facts", "wanted"), [
    (vm(), True), (vm(stopped=True), False), (vm(failed=True), False), (vm(peer=copy(off=True)), False)])
def test_stopped_failed_and_switched_off_guests_need_no_job(facts: VmFacts, wanted: bool) -> None:
    assert is_expected(facts) == wanted


def test_job_runs_only_where_the_guest_runs_and_nothing_is_more_urgent() -> None:
    here = vm(PRIMARY, running=True)
    assert may_work(node(), here, 0)
    for busy in (vm(), vm(PRIMARY, running=True, outgoing="go"), vm(FROZEN, running=True)):
        assert not may_work(node(), busy, 0)
    assert not may_work(node(stale="kc-heartbeat is not running"), here, 0)
    assert not may_work(node(me={"leaving": True}), here, 0) and not may_work(node(me={"standby": True}), here, 0)
    assert not may_work(node(DEAD), here, SETTLE_TIME / 2) and may_work(node(DEAD), here, SETTLE_TIME)


def test_stop_timeout_of_kc_night_leaves_time_to_thaw_a_guest() -> None:
    """The agent accepts the thaw only after it has frozen all file systems."""
    found = re.search(r"^TimeoutStopSec=(\d+)s$", (ROOT / "systemd/kc-night.service").read_text(), re.M)
    assert found and int(found[1]) >= agent.FREEZE_TIMEOUT + LOCK_TIMEOUT + QMP_TIMEOUT


def names(*days: int, month: str = "12") -> list[str]:
    return [f"mail_2026-{month}-{day:02}_020000" for day in days]


@pytest.mark.parametrize(("most", "gone"), [
    (14, []), (4, []), (3, names(19)), (2, names(19, 20)), (1, names(19, 20, 21))])
def test_newest_backups_are_kept_whatever_their_age(most: int, gone: list[str]) -> None:
    assert surplus(names(19, 20, 21, 22), most) == gone


def remaining(made: list[str], most: int) -> list[str]:
    """What remains when these backups are made one after the other, as kc-backup deletes."""
    there: list[str] = []
    for name in made:
        gone = surplus([*there, name], most)
        there = [one for one in [*there, name] if one not in gone]
    return there


@pytest.mark.parametrize("form", ["mail_2026-12-{}", "mail_2026-12-{}.tar.zst", "old_2020-01-01_mail_2026-12-{}"])
def test_manual_backups_do_not_displace_those_of_other_days(form: str) -> None:
    nights = [form.format(f"{day:02}_020000") for day in range(1, 15)]
    by_hand = [form.format(f"14_10{minute:02}00") for minute in range(20)]
    assert remaining(nights + by_hand, 14) == [*nights[:-1], by_hand[-1]]
    assert remaining(nights + by_hand, 16) == [*nights[:-1], *by_hand[-3:]]
    assert remaining(nights + by_hand, 1) == by_hand[-1:]


def test_later_of_two_daily_backups_is_kept() -> None:
    made = [f"mail_2026-12-{day:02}_{hour}0000" for day in range(1, 21) for hour in ("02", "14")]
    assert remaining(made[:14], 14) == made[:14]
    assert remaining(made, 14) == made[1::2][-14:]


def test_clock_that_was_set_back_deletes_no_new_backup() -> None:
    made = [*names(19, 20), "mail_2026-12-21_150000", "mail_2026-12-21_100000"]
    assert remaining(made, 3) == [*names(19, 20), made[-1]]
    wrong = [f"mail_2000-01-01_00{minute:02}00" for minute in range(9)]  # its battery is empty, and it boots often
    assert remaining(names(19, 20, 21) + wrong, 3) == [*names(20, 21), wrong[-1]]


@pytest.fixture
def berlin(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("TZ", "Europe/Berlin")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


@pytest.mark.usefixtures("berlin")
@pytest.mark.parametrize("day", ["2026-03-29", "2026-10-25", "2026-12-22"])
def test_night_of_a_daylight_saving_change_has_one_backup_time(day: str) -> None:
    """02:30 does not occur in the first of these nights, and occurs twice in the second."""
    evening = time.mktime(time.strptime(f"{day} 20:00", "%Y-%m-%d %H:%M"))
    found = clock.recent_times(["02:30"], evening, 3)
    assert len(found) == 4 and all(23 * HOUR <= b - a <= 25 * HOUR for a, b in zip(found, found[1:], strict=False))
    assert clock.format_time(found[-1])[:13] in (f"{day} 02", f"{day} 03", f"{day} 01")
    assert [clock.format_time(moment)[11:] for moment in clock.recent_times(["21:00"], evening, 2)] == ["21:00"] * 2
