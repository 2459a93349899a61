"""Estimated times."""

import pytest

from kisscluster.base.durations import about


@pytest.mark.parametrize(("seconds", "text"), [
    (0, "1 s"), (90, "90 s"), (91, "2 min"), (5400, "90 min"), (5401, "1.5 h"), (36000, "10.0 h")])
def test_estimate_uses_the_unit_that_suits_its_size(seconds: float, text: str) -> None:
    assert about(seconds) == text
