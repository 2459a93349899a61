"""What the simulator's /var keeps at a power loss."""

import random

import pytest

from kisscluster.base.state_names import Var
from tests.scenario.sim.state_on_disk import StateOnDisk
from tests.scenario.sim.world import World


def left(name: str, text: str | None, seconds: float, seed: int | None) -> str | None:
    """The file after a power loss that comes `seconds` after its change. None is no file."""
    now = 0.0
    var = StateOnDisk(lambda: 0.0, lambda: now, lambda _: None, lambda _: None)
    var.chance = None if seed is None else random.Random(seed)
    var.write(name, "old")
    now += 60
    assert var.remove(name) if text is None else var.write(name, text)
    now += seconds
    var.lose_power()
    return var.peek(name)


@pytest.mark.parametrize(("name", "text", "seconds", "worst", "possible"), [
    (Var.TOLD / "key", "new", 30, "old", {"old", "new", ""}), (Var.TOLD / "key", None, 30, "old", {"old", None}),
    (Var.TOLD / "key", "new", 40, "new", {"new"}), (Var.DRILL, "new", 0, "new", {"new"}),
    (Var.DRILL, None, 0, None, {None}),
])
def test_power_loss_undoes_only_young_changes_that_were_not_synced(name, text, seconds, worst, possible):
    assert left(name, text, seconds, None) == worst
    assert {left(name, text, seconds, seed) for seed in range(30)} == possible


def test_clean_shutdown_keeps_what_a_panic_loses() -> None:
    machines = first, second = list(World().machines.values())
    for machine in machines:
        machine.boot()
        machine.var.write("told/key", "sent")
    first.halt()
    second.off("panics")
    assert [machine.var.peek("told/key") for machine in machines] == ["sent", None]
