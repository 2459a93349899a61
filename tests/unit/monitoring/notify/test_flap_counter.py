"""When a series of short faults counts as flapping."""

from __future__ import annotations

from kisscluster.monitoring.notify.flap_counter import QUIET, Series

NOW = 1_800_000_000


def test_flapping_ends_after_a_quiet_period_or_if_the_clock_is_set_back() -> None:
    often = Series(9, 9, NOW - 90, NOW)
    assert often.is_flapping(NOW + 60) and not often.is_flapping(NOW - 3600) and not often.is_flapping(NOW + QUIET)
