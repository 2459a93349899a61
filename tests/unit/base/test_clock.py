"""Times of day as moments in the local time zone."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from kisscluster.base import clock

HOUR, DAY = 3600, 86400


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
