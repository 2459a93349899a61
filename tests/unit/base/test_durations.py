"""Estimated times."""

import pytest

from kisscluster.base.durations import about


@pytest.mark.parametrize(("seconds", "text"), [
    (0, "1 s"), (90, "90 s"), (91, "2 min"), (5400, "90 min"), (5401, "1.5 h"), (36000, "10.0 h")])
def test_estimated_duration_is_shown_in_seconds_minutes_or_hours_by_its_size(seconds: float, text: str) -> None:
    assert about(seconds) == text
