"""The promises about a disk that hangs: when its node may reset itself, and when it must."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

from tests.scenario.sim.disks import Side
from tests.scenario.sim.no_harm import ONE_REQUEST
from tests.scenario.sim.truth import talks

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine
    from tests.scenario.sim.world import World

UNHEARD = 6.0  # seconds after a change until a node must know of it: a deadtime, and a slow heartbeat
NOTICED = 36.0  # the same for a disk that has begun to hang
EARLY = 2.0  # seconds by which the looks of kc-heartbeat can miscount
LATEST = 45.0  # seconds within which a reset follows once it is due: the peer's LAN must be steady again


class Hangs:
    """It judges by what is true, not by what the nodes know."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.allowed: dict[str, float] = {}  # node: when nothing last stood against its reset
        self.overdue: dict[str, float] = {}  # node: when a disk had last hung for hang_timeout
        self.due: dict[str, float] = {}  # node: since when it has had to reset itself
        self.sent: dict[str, float] = {}  # node: when a healthy guest was last migrating away

    def look(self) -> None:
        now = self.world.now
        for name, machine in self.world.machines.items():
            hangs = machine.on and any(side.backing.queue for side in machine.sides())
            if hangs and self._is_overdue(machine):
                self.overdue[name] = now
            if hangs and not self._objection(machine):
                self.allowed[name] = now
            if hangs and any(one.sending == "active" and not one.side.backing.troubled
                             for one in machine.guests.values()):
                self.sent[name] = now
            if not (hangs and self.allowed.get(name) == now and self._must_reset(machine)):
                self.due.pop(name, None)
            elif now - self.due.setdefault(name, now) > self._limit(machine) and self.world.deadlines.strict:
                self.world.violated(f"{name} keeps a guest waiting for a disk that hangs")

    def reset(self, machine: Machine) -> None:
        timeout = machine.config.hang_timeout
        hung = self.world.now - self.overdue.get(machine.name, -99.0) <= UNHEARD or self._is_overdue(machine)
        recently = max(self.allowed.get(machine.name, -99.0), self.world.held) >= self.world.now - UNHEARD
        if not (timeout and hung):
            self.world.violated(f"{machine.name} was reset, and no disk had hung for hang_timeout")
        elif (why := self._objection(machine)) and not recently and not self.world.judge.excused:
            self.world.violated(f"{machine.name} was reset for its disk, though {why}")

    def _limit(self, machine: Machine) -> float:
        # Exception "reset": healthy guests get their time after a refusal, too. The refusal itself is not checked.
        is_emptying = self.world.now - self.sent.get(machine.name, -99.0) <= UNHEARD
        return LATEST + (machine.config.hang_timeout if is_emptying else 0.0)

    @staticmethod
    def _is_overdue(machine: Machine) -> bool:
        return any(side.backing.waited >= machine.config.hang_timeout - EARLY for side in machine.sides())

    def _objection(self, machine: Machine) -> str:
        peer = self.world.machines[machine.peer]
        if not peer.on or peer.life.hung:
            return "its peer is off"
        if any(side.backing.waited > NOTICED for side in peer.sides()):
            return "its peer's disk hangs too"
        if _flag(machine, "maintenance") and _flag(peer, "maintenance"):
            return "an administrator has forbidden a failover"
        if not self.world.networks.reaches_switch(peer.name):
            return "its peer would have no quorum"
        if any(_only_good_copy(side) for side in machine.sides()):
            return "it has the only good copy"
        return ""

    def _must_reset(self, machine: Machine) -> bool:
        """The disk is the pair's only fault."""
        world, peer = self.world, self.world.machines[machine.peer]
        timeout = machine.config.hang_timeout
        wanted = [side for side in machine.sides() if world.service.wanted[side.mirror.name].holds]
        in_use = [side for side in wanted if (drbd := side.drbd()) and drbd.primary]
        waits = any(side.backing.waited > 2 * timeout for side in in_use)
        beats = machine.daemon is not None and talks(machine)
        if not (timeout and waits and beats and world.mirrored() and world.deadlines.is_sound(peer.name)):
            return False
        marked = any(each.var.names("ahead") or _flag(each, "maintenance") for each in (machine, peer))
        connected = world.networks.answered_in_time(machine.name) and world.deadlines.hear_each_other()
        # Exception "reset": a healthy guest may first finish its shutdown
        shuts_down = any(world.now - world.harm.pressed.get(guest, -inf) < ONE_REQUEST
                         for guest in machine.guests.values() if not guest.side.backing.troubled)
        return connected and not (marked or machine.run.full or shuts_down)


def _flag(machine: Machine, name: str) -> bool:
    return (machine.run.peek(f"local/{name}") or "").startswith("yes")


def _only_good_copy(side: Side) -> bool:
    history, theirs = side.mirror.history, side.peer.drbd()
    if theirs is not None and theirs.disk == "UpToDate" and history.contains(side.peer.content, history.acknowledged):
        return False
    return not side.broken and history.contains(side.content, history.acknowledged)
