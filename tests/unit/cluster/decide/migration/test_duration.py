"""The forecast of a migration, compared with the simulator's model of QEMU."""

from math import inf

import pytest

from kisscluster.cluster.decide.migration.duration import (
    HANDOVER,
    SYNC_TIMER,
    Link,
    Weight,
    duration,
    next_throttle,
    speed_of,
)
from tests.scenario.sim.site import DATABASE, GIB, LARGE, SMALL_DATABASE
from tests.scenario.sim.transfer import Hardware, Load, steered

FILE_SERVER = Load(32 * GIB, 32 * GIB, rate=40, hot=30 * GIB)
MOSTLY_UNUSED = Load(64 * GIB, GIB)


def test_forecast_for_migrating_an_idle_guest_is_nine_seconds_per_gib_at_one_gigabit():
    assert duration(Link(), Weight(10 * GIB, 10 * GIB)) - HANDOVER == pytest.approx(91, abs=1)


@pytest.mark.parametrize(("link", "ratio", "speed"), [
    (Link(112, 400), 0.4, 280), (Link(112, 200), 0.4, 200), (Link(1120, 400), 0.4, 1120), (Link(112, 0), 0.4, 112)])
def test_migration_speed_is_limited_by_the_link_or_by_the_speed_of_compression(link, ratio, speed):
    assert speed_of(link, Weight(GIB, GIB, ratio)) == pytest.approx(speed)


def test_each_throttle_step_halves_the_guests_processor_time():
    assert [next_throttle(percent) for percent in (0, 50, 75, 88, 97, 99)] == [50, 75, 88, 94, 99, 99]


@pytest.mark.parametrize("load", [DATABASE, LARGE, SMALL_DATABASE, FILE_SERVER, MOSTLY_UNUSED], ids=str)
@pytest.mark.parametrize("hardware", [
    Hardware(), Hardware(compression=0), Hardware(compression=0, qemu=7), Hardware(mbit=10000)], ids=str)
def test_migration_forecast_is_within_a_quarter_of_the_simulated_time(load, hardware):
    took = HANDOVER + list(steered(load, hardware))[-1].now.seconds
    link = Link(hardware.speed, hardware.compression, SYNC_TIMER if hardware.qemu >= 10 else inf)
    assert duration(link, load.weight()) == pytest.approx(took, rel=0.25)
