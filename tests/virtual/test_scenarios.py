"""Every scenario that can run on the pair with the real kernel and real DRBD."""

from __future__ import annotations

import pytest

from tests.scenario import language, real
from tests.virtual.conftest import SharedPair


@pytest.mark.parametrize("scenario", real.marked("virtual"))
def test_failure_scenario_passes_on_virtual_machines(shared: SharedPair, scenario: language.Scenario) -> None:
    """A missed time limit is retried once on another pair, because emulated nodes can stall for seconds.

    A violated safety rule fails at once.
    """
    try:
        print(real.run(scenario, shared.take(), "virtual"))
    except real.Late as late:
        print(f"once more: {late}")
        shared.close()
        print(real.run(scenario, shared.take(), "virtual"))
