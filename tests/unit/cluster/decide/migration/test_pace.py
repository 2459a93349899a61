"""Pause, throttle and giving up, on the simulator's model of QEMU."""

from itertools import islice

import pytest

from kisscluster.cluster.decide.migration.deadline import Budget
from kisscluster.cluster.decide.migration.duration import Weight
from kisscluster.cluster.decide.migration.pace import (
    Pace,
    Progress,
    Report,
    give_up,
    is_quieter,
    parameters,
    time_left,
)
from kisscluster.cluster.decide.migration.reasons import TOO_BUSY
from tests.scenario.sim.site import DATABASE, GIB, LARGE, SMALL_DATABASE
from tests.scenario.sim.transfer import Hardware, Load, steered

PLAIN = [Hardware(compression=0, qemu=7), Hardware(compression=0)]


def first_reason(load, hardware, weight, needed=True, seconds=None, link=lambda seconds: 1.0):
    fitted = 0.0
    for pace in islice(steered(load, hardware, link), 50_000):
        time = Budget() if seconds is None else Budget(seconds - pace.now.seconds, binding=True)
        left = time_left(pace, weight)
        pace = pace._replace(fitted=fitted).judged(left, time)
        fitted = pace.fitted
        if why := give_up(pace, left, time, needed):
            return why, pace
    return "", pace


@pytest.mark.parametrize("hardware", [*PLAIN, Hardware()], ids=str)
@pytest.mark.parametrize("load", [LARGE, Load(64 * GIB, GIB, rate=5, hot=200)], ids=str)
def test_idle_guest_migrates_with_a_short_pause_and_no_throttle(load, hardware):
    for pace in steered(load, hardware):
        assert parameters(pace)["downtime-limit"] == 100 and not pace.now.throttle


@pytest.mark.parametrize("hardware", PLAIN, ids=str)
def test_migration_allows_a_longer_downtime_before_it_throttles_the_guest(hardware):
    seen = list(steered(Load(GIB, GIB, rate=1000, hot=200), hardware))
    assert parameters(seen[-1])["downtime-limit"] == 3000
    assert not any(pace.now.throttle for pace in seen)


@pytest.mark.parametrize("hardware", PLAIN, ids=str)
def test_busy_database_migrates_within_1000_seconds_at_a_throttle_of_at_most_75_percent(hardware):
    seen = list(steered(DATABASE, hardware))
    assert max(pace.now.throttle for pace in seen) == 75
    assert seen[-1].now.seconds < 1000


@pytest.mark.parametrize("hardware", PLAIN, ids=str)
@pytest.mark.parametrize("weight", [DATABASE.weight(), Weight(48 * GIB, 48 * GIB)], ids=["weighed", "not weighed"])
def test_a_failback_is_given_up_before_it_slows_the_guest_for_a_minute(hardware, weight):
    why, pace = first_reason(DATABASE, hardware, weight, needed=False)
    assert why == TOO_BUSY and pace.slowed < 56


def test_a_failback_that_slows_the_guest_only_briefly_continues():
    why, pace = first_reason(SMALL_DATABASE, Hardware(), SMALL_DATABASE.weight(), needed=False)
    assert not why and pace.slowed > 0


def test_migration_is_given_up_if_no_throttle_slows_the_guest_enough():
    load = Load(GIB, GIB, rate=50_000, hot=GIB)
    why, pace = first_reason(load, PLAIN[1], load.weight())
    assert "99 %" in str(why) and pace.now.seconds < 200


@pytest.mark.parametrize(("seconds", "given_up"), [(100, True), (160, False)])
def test_a_migration_that_cannot_end_in_time_is_given_up_early(seconds, given_up):
    why, pace = first_reason(LARGE, PLAIN[1], LARGE.weight(), seconds=seconds)
    assert bool(why) == given_up
    assert not given_up or pace.now.seconds < 21


@pytest.mark.parametrize("hardware", [*PLAIN, Hardware(compression=131, qemu=7)], ids=str)
def test_migration_is_not_given_up_because_of_bursts_of_drbd_traffic(hardware):
    """They take nine tenths of the link for three seconds in each minute."""
    def link(seconds):
        return 0.1 if seconds % 60 < 3 else 1.0
    assert not first_reason(DATABASE, hardware, DATABASE.weight(), seconds=1100, link=link)[0]


def test_migration_is_not_given_up_because_a_guest_has_much_unused_memory():
    load = Load(128 * GIB, 4 * GIB)
    assert not first_reason(load, PLAIN[1], load.weight(), seconds=100)[0]


@pytest.mark.parametrize("ram", [None, 5, {"remaining": "x", "normal": []}, {"remaining": 1e999, "duplicate": -1}])
def test_invalid_migration_statistics_from_qemu_count_as_zero(ram):
    assert Report.parse({"ram": ram, "total-time": float("nan"), "cpu-throttle-percentage": "a"}) == Report()
    assert time_left(Pace(), Weight()) == 0


@pytest.mark.parametrize(("rate", "hours", "retried"), [
    (20, 0.5, False), (20, 1, True), (200, 11, False), (300, 12, True)])
def test_failback_is_retried_after_an_hour_if_the_guest_is_much_quieter_and_otherwise_after_12_hours(
        rate, hours, retried):
    assert is_quieter(300, rate, hours * 3600) == retried


def test_migration_progress_is_shown_with_time_left_and_throttle():
    progress = Progress.parse(str(Progress(5120.4, 108, 170, 75, 12)))
    assert progress.sentence == "moving: 5120 MiB left, 108 MiB/s, about 3 min, slowed down by 75 %"


@pytest.mark.parametrize("line", [None, "", "1 2 3", "1 2 3 4 x", "1 2 nan 4 5", "1 2 -3 4 5"])
def test_invalid_migration_progress_from_the_peer_is_ignored(line):
    assert Progress.parse(line) is None
