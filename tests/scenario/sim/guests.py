"""QEMU and the guest in it: it writes, waits for the answer, and writes again."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from tests.scenario.sim.disks import Side
from tests.scenario.sim.transfer import DEFAULTS, STEP, Transfer

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine

WRITE = 0.25  # seconds between two writes
NARROW = 4  # a migration takes so many times as long over a narrowed link
RECENT = 1.5  # seconds within which a running guest has written


class Guest:
    """A running QEMU; the disk is open as long as it lives."""

    def __init__(self, machine: Machine, name: str, side: Side, waits: bool = False) -> None:
        self.machine, self.name, self.side = machine, name, side
        self.clock = machine.clock
        self.stopped: bool = False  # SIGSTOP
        self.dying: int | None = None
        self.asleep: bool = False  # in a write: not even SIGKILL ends it while the disk is frozen
        self.quick = machine.world.obedient
        self.began = machine.world.now
        self.booted = machine.clock.now  # a migrated guest keeps it
        self.owed = False
        self.status: str = "inmigrate" if waits else "running"  # as query-status has it
        self.memory: int | None = None  # what was acknowledged when the memory that it got was sent
        self.sending: str = ""  # as query-migrate has it
        self.link: object = None
        self.parameters: dict[str, object] = dict(DEFAULTS)
        self.compressed = False
        self.watched = 0.0  # since when QEMU watches its UEFI variables
        self.spoiled: set[float] = set()  # the migrations during which it wrote them, by that time
        self.transfer: Transfer | None = None  # of a guest with a size
        side.need().opens += 1
        machine.guests[name] = self
        if not waits:
            self.clock.after(machine.world.pace.guest, machine.life, self._write)

    def _write(self) -> None:
        if self.machine.guests.get(self.name) is not self:
            return
        if self.stopped or self.status != "running":
            self.owed = True
            return
        self.asleep = True
        self.side.write(self._written)

    def _written(self, good: bool) -> None:
        """The write is acknowledged."""
        self.asleep = False
        if self.dying is not None:
            self._gone(self.dying)
        elif self.machine.on:
            self.clock.after(WRITE, self.machine.life, self._write)

    def stop(self) -> None:
        self.stopped = True

    def resume(self) -> None:
        self.stopped = False
        self._resume_writing()

    def _resume_writing(self) -> None:
        if self.owed and self.status == "running":
            self.owed = False
            self._write()

    def obey(self, command: str) -> None:
        """QMP."""
        if command == "system_powerdown":
            self.machine.world.harm.button(self)
        power = command == "system_powerdown" and self.quick and self.status == "running"
        if not self.stopped and (command == "quit" or power):
            self.end(0)

    def cont(self) -> None:
        """QMP: it runs, with the memory that it has."""
        if self.status == "running":
            return
        history = self.side.mirror.history
        peer = self.side.linked_to
        # a disconnected node reads its own disk, and writes nothing
        disk = history.acknowledged if peer and peer.linked_to is self.side else self.side.content
        if self.memory is not None and not history.contains(self.memory, disk):
            self.machine.world.violated(f"{self.name} runs on {self.machine.name} with memory older than its disk")
        if self.memory is not None:
            self.sending = "completed"  # the receiving QEMU reports that too
        self.memory, self.owed = None, True
        self._set("running")

    def _set(self, status: str) -> None:
        self.status = status
        self._resume_writing()

    # Sending its memory

    def migrate(self) -> None:
        """QMP: begin; the other one must be waiting, and reachable."""
        target = self._target()
        if target is None or target.compressed != self.compressed:
            self.sending = "failed"
            return
        self.sending, self.link = "active", object()
        target.link = self.link
        world = self.machine.world
        world.harm.migrates(self)
        if load := world.loads.get(self.name):
            self.transfer = Transfer(load, world.hardware, self.compressed, self.parameters)
            self.clock.after(STEP, self.machine.life, self._send, self.link)
        else:
            self.clock.after(world.pace.memory * self._narrow(), self.machine.life, self._all_but_the_last, self.link)
            if self._narrow() > 1:
                self._watch(self.link)

    def _watch(self, link: object) -> None:
        """A sender notices a closed connection at once, also in a long transfer."""
        if self._linked(link, self._watch):
            self.clock.after(STEP, self.machine.life, self._watch, link)

    def wrote_variables(self) -> bool:
        """QMP: since the watch began."""
        period = self.machine.world.variable_writes.get(self.name)
        if period and self.clock.now // period > self.watched // period:
            self.spoiled.add(self.watched)
        return self.watched in self.spoiled

    def report(self) -> dict[str, object]:
        """QMP: query-migrate."""
        figures = self.transfer.report() if self.transfer and self.sending == "active" else {}
        return {"status": self.sending, **figures} if self.sending else {}

    def _narrow(self) -> int:
        return NARROW if self.machine.world.networks.ports[self.machine.peer, "storage"].narrow else 1

    def _send(self, link: object) -> None:
        """The migrations from one node share the link."""
        if self._linked(link, self._send) is None:
            return
        assert self.transfer
        world, pause = self.machine.world, None
        if not self.stopped:
            sharing = sum(guest.sending == "active" for guest in self.machine.guests.values())
            pause = self.transfer.step(world.hardware.speed / self._narrow() / sharing)
            world.judge.throttled(self.name, self.transfer.throttle, STEP, self._is_failback())
        if pause is None:
            self.clock.after(STEP, self.machine.life, self._send, link)
        else:
            self.status = "finish-migrate"
            self.clock.after(pause, self.machine.life, self._all_but_the_last, link)

    def _is_failback(self) -> bool:
        """It goes home, its node could keep it, and nobody has typed kc-migrate."""
        world, machine = self.machine.world, self.machine
        may_stay = (machine.run.peek("decision") or "").startswith("home")
        return world.home(self.name) == machine.peer and may_stay and self.name not in world.harm.typed

    def cancel(self) -> None:
        """QMP: it runs on here, unless all was sent."""
        if self.sending == "active":
            self._fail("cancelled")

    def _fail(self, status: str) -> None:
        self.sending, link, self.link = status, self.link, None
        self._set("running")
        target = self._target()
        if target and target.link is link and target.status == "inmigrate":
            target.end(1)

    def _target(self) -> Guest | None:
        """The one that waits on the peer, while a packet can reach it."""
        peer = self.machine.world.machines[self.machine.peer]
        if not peer.on or peer.life.hung or not self.side.mirror.path():
            return None
        return peer.guests.get(self.name)

    def _linked(self, link: object, again: Callable[[object], None]) -> Guest | None:
        """The same, if it still has our connection; a QEMU that ended closes it, a silent path only makes it wait."""
        if self.link is not link or self.sending != "active" or self.machine.guests.get(self.name) is not self:
            return None
        target = self._target()
        peer = self.machine.world.machines[self.machine.peer]
        reachable = peer.on and not peer.life.hung and self.side.mirror.path()
        if reachable and (target is None or target.link is not link):
            self._fail("failed")
            return None
        if target is None or target.stopped:
            if target and self.transfer:
                self.transfer.seconds += 0.1
            self.clock.after(0.1, self.machine.life, again, link)
            return None
        return target

    def _all_but_the_last(self, link: object) -> None:
        """The guest stands still from here on, once its writes are done."""
        if self._linked(link, self._all_but_the_last) is None:
            return
        self.status = "finish-migrate"
        if self.asleep:
            self.clock.after(0.01, self.machine.life, self._all_but_the_last, link)
        else:
            self.clock.after(self.machine.world.pace.last, self.machine.life, self._the_last, link)

    def _the_last(self, link: object) -> None:
        """The receiver has everything. Its confirmation may be lost."""
        target = self._linked(link, self._the_last)
        if target is not None:
            target.memory, target.booted = self.side.mirror.history.acknowledged, self.booted
            target._set("paused")
            self.clock.after(0.02, self.machine.life, self._completed, link)

    def _completed(self, link: object) -> None:
        if self._linked(link, self._completed) is None:
            return
        self.sending, self.status, self.link = "completed", "postmigrate", None

    def end(self, status: int) -> None:
        """It ends, as soon as its disk lets it."""
        if self.machine.guests.get(self.name) is not self or self.dying is not None:
            return
        self.machine.world.harm.ends(self)
        self.dying = status
        if not self.asleep:
            self._gone(status)

    def _gone(self, status: int) -> None:
        if self.machine.guests.get(self.name) is not self:
            return  # it had two open writes, and ended with the first
        del self.machine.guests[self.name]
        if self.sending == "active":
            self._fail("failed")
        if self.side.state:
            self.side.state.opens -= 1
        self.clock.after(0, self.machine.life, self.machine.units.guest_ended, self.name, status)
