"""How much of the disk's time a backup leaves to its guest."""

import pytest

from kisscluster.backup.throttle import Pace


@pytest.mark.parametrize("interval", [0.5, 0.6, 3.0])
@pytest.mark.parametrize(("waits", "paused"), [(0.0, 0), (0.4, 0), (0.6, 6 / 7), (32.0, 6 / 7)])
def test_backup_pauses_only_while_the_guest_waits_for_its_disk(interval: float, waits: float, paused: float) -> None:
    """`waits`: seconds that its requests take in each second."""
    pace, pauses = Pace(0.0, 0.0), 0
    for number in range(1, 301):
        pace = pace.after(number * interval, number * interval * waits)
        pauses += bool(pace.until)
    assert pauses / 300 == pytest.approx(paused, abs=0.01)


def test_throttling_adds_only_two_hours_of_pauses_to_a_two_terabyte_backup_of_always_busy_guests() -> None:
    """Twenty guests of 100 GB, read at 200 MB/s. Six sevenths of pause would take 17 hours."""
    pace, now, done = Pace(0.0, 0.0), 0.0, 0.0
    while done < 100e9:
        now += 0.5
        done += 0 if pace.until else 100e6
        pace = pace.after(now, now, done / 2e12)
    assert 20 * now == pytest.approx(2e12 / 200e6 + 2 * 3600, rel=0.01)
