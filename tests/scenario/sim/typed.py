"""Exit 0 is true: what a typed command reports as done has happened, and is not undone a moment later."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from tests.scenario.sim.truth import KNOWN, has_flag, is_awake

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine

LATER = 3.0  # seconds after the exit: the nodes have compared their flags
PROMISES_NOTHING = {"-n", "--dry-run", "--no-wait", "status", "--confirm"}


class Typed:
    """One command of KISScluster that a person types. `ended` gets its exit status."""

    def __init__(self, machine: Machine, argv: tuple[str, ...], ended: Callable[[int | None], object]) -> None:
        self.world, self.machine, self.argv, self.ended = machine.world, machine, argv, ended
        self.peer = self.world.machines[machine.peer]
        self.vm = next((word for word in argv if word in self.world.mirrors), "")
        self.began, self.stood_on_silent_peer = self.world.now, False
        self.world.harm.command(argv)
        unheard = self.world.truth.silent[machine.peer].lately and argv[0] == "kc-maintenance"
        earlier = [one for one in self.world.typed if self.vm in one.argv or one.argv[0] == argv[0]]
        self.overlaps = any(unheard or not one.task.gone for one in earlier)
        silent = self.world.truth.silent[machine.peer]
        if silent.lately:  # this node does not know what was typed there since
            unknown = self.world.clock.now - silent.spans[-1][0] + KNOWN
            self.overlaps |= any(one.machine is self.peer and self.vm in one.argv
                                 for one in earlier if self.began - one.began < unknown)
        self.task = machine.program(argv, self._exited)
        self.world.typed.append(self)

    def _exited(self, status: int | None) -> None:
        if status == 0 and PROMISES_NOTHING.isdisjoint(self.argv):
            is_idle = self.vm in self.world.judge.writes and not self.world.judge.running(self.vm)
            self.stood_on_silent_peer = is_idle and self.world.truth.silent[self.peer.name].holds
            self._judge(self._untrue_at_once, 0.0)
            self.world.verdict_after(LATER, lambda: self._judge(self._untrue_later, LATER))
        self.ended(status)

    def _judge(self, untrue: Callable[[], str], passed: float) -> None:
        world = self.world
        # Exception "news"
        alone = world.typed[-1] is self and not self.overlaps
        undisturbed = alone and world.truth.calm_for(KNOWN + passed) and self.machine.on
        if undisturbed and world.harm.strict and not world.judge.excused and (what := untrue()):
            world.violated(f"{' '.join(self.argv)} exits with 0 on {self.machine.name}, but {what}")

    def _runs_on(self, machine: Machine) -> bool:
        return machine.on and self.vm in machine.guests

    def _untrue_at_once(self) -> str:
        program, machine = self.argv[0], self.machine
        if program == "kc-migrate" and self.world.harm.boots.get(self.vm, -1.0) > self.began + LATER:
            lines = [text for time, _, text in self.world.lines if time >= self.began and f" {self.vm}: " in text]
            if not any("it may have booted there" in text for text in lines):
                return "the guest has rebooted"
        if program == "kc-migrate" and not self._runs_on(self.peer):
            return "the guest is not on the peer"
        if program == "kc-standby" and {"--wait", "on"} <= set(self.argv) and machine.guests:
            return "a guest is still there"
        if program == "kc-fence" and is_awake(self.peer):
            return "the peer is on"
        if program in ("kc-promote", "kc-demote"):
            drbd = self.world.mirrors[self.vm].sides[machine.name].drbd()
            return "" if bool(drbd and drbd.primary) == (program == "kc-promote") else "the disk has kept its role"
        return ""

    def _untrue_later(self) -> str:
        program = self.argv[0]
        if program == "kc-vm-start" and not (self._runs_on(self.machine) or self._runs_on(self.peer)):
            return "the guest does not run"
        # Exception "silence"
        peer_has_returned = self.stood_on_silent_peer and self.world.truth.silent[self.peer.name].lasted < LATER
        if program == "kc-vm-stop" and self.world.judge.running(self.vm) and not peer_has_returned:
            return "the guest still writes"
        if program in ("kc-standby", "kc-maintenance"):
            return "" if has_flag(self.machine, program[3:]) == ("on" in self.argv) else "the flag has not changed"
        return ""
