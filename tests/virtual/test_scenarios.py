"""Every scenario that can run on the pair with the real kernel and real DRBD."""

from __future__ import annotations

import pytest

from tests.lab import virtual
from tests.scenario import language, real
from tests.virtual.conftest import SharedPair

EMULATED = {"hang disk", "panic"}  # User-Mode Linux cannot show these faults


@pytest.mark.parametrize("scenario", real.marked())
def test_failure_scenario_passes_on_virtual_machines(shared: SharedPair, scenario: language.Scenario) -> None:
    """A missed time limit is retried once on another pair, because virtual nodes can stall for seconds.

    A violated safety rule fails at once.
    """
    emulated = any(step.verb in EMULATED for step in scenario.steps)
    try:
        print(real.run(scenario, shared.take(emulated, any_config=True)))
    except real.Late as late:
        print(f"once more: {late}\n{virtual.story(shared.pair)}")
        shared.close()
        print(real.run(scenario, shared.take(emulated)))
