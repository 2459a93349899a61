"""The demo's stage for machines that cannot run virtual ones: the real commands in the simulator."""

from __future__ import annotations

import io
from contextlib import redirect_stdout

from kisscluster.monitoring.status import kc_status
from tests.demo import events
from tests.demo.events import Files
from tests.demo.story import Write
from tests.scenario.sim import faults
from tests.scenario.sim.world import World

PATIENCE = 120.0  # seconds


class SimulatedStage:
    """See story.Stage."""

    rehearses = False

    def __init__(self) -> None:
        self.world = World({"cluster": "demo"})

    def now(self) -> float:
        return self.world.now

    def idle(self, seconds: float) -> None:
        self.world.run(seconds)

    def patience(self) -> float:
        return PATIENCE

    def start(self) -> None:
        for machine in self.world.machines.values():
            machine.boot()

    def power(self, node: str, on: bool) -> None:
        self.world.truth.disturbed()
        faults.FAULTS["power on" if on else "power off"](self.world, node)

    def resets(self, node: str) -> int:
        return self.world.machines[node].resets

    def files(self, node: str) -> Files | None:
        machine = self.world.machines[node]
        if not (machine.on and machine.answers_pings):
            return None
        return {name: text for name in events.WATCHED if (text := machine.run.peek(name)) is not None}

    def status(self, node: str) -> tuple[bool, str]:
        with redirect_stdout(io.StringIO()) as screen:
            status = self.world.inside(node, kc_status.work)
        return status == 0, screen.getvalue()

    def last_write(self, vm: str) -> Write | None:
        return max((Write(time, node) for node, time in self.world.judge.writes.get(vm, {}).items()), default=None)

    def first_write(self, vm: str, node: str, since: float) -> Write | None:
        judge = self.world.judge
        if judge.writes.get(vm, {}).get(node, since) <= since:
            return None
        return Write(max(since, judge.began[vm, node]), node)

    def lost_writes(self) -> list[str]:
        """The simulator's judge follows every write."""
        return self.world.judge.found
