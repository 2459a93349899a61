"""Planned work fences nobody, and sends no message unless a guest is down or a node stays away."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from tests.scenario.sim.truth import has_flag

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine
    from tests.scenario.sim.world import World

PLANNED = re.compile(r"(boot|reboot|shut down|power on|resync|type node. kc-(standby|maintenance|migrate|vm-\w+)) ")
BOOT = 900.0  # seconds: kc-notify(8)
DOWN = 25.0  # seconds of an outage that may be reported


def is_planned(line: str) -> bool:
    return bool(PLANNED.match(line))


class PlannedWork:
    def __init__(self, world: World) -> None:
        self.world = world
        self.only = True  # nothing has failed
        self.has_news = False

    def note(self, line: str) -> None:
        self.only &= is_planned(line)

    def look(self) -> None:
        if not self.only or self.has_news:
            return
        world, machines = self.world, self.world.machines.values()
        is_down = any(world.service.outage(vm) > DOWN for vm in world.mirrors)
        away = [each for each in machines if not world.truth.beats[each.name].seconds(BOOT)]
        is_away = world.now > BOOT and any(not has_flag(each, "standby") for each in away)
        # The first node of a cold start knows of no announcement
        is_cold = not any(each.on and each.units.target for each in machines)
        # In maintenance, a node that has booted brings no disk up
        is_unmirrored = any(has_flag(each, "maintenance") for each in machines) and any(
            each.on and each.units.target and side.state is None for each in machines for side in each.sides())
        self.has_news = is_down or is_away or is_cold or is_unmirrored

    def fenced(self, machine: Machine) -> None:
        if self.only and self.world.harm.strict:
            self.world.violated(f"{machine.name} is fenced during planned work")

    def notified(self, node: str, subject: str) -> None:
        if self.only and not self.has_news:
            self.world.violated(f"{node} sends a message during planned work: {subject}")
