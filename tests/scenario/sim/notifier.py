"""kc-notify and its timer on the simulated pair, with a hook that records the messages."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import NamedTuple
from unittest import mock

from kisscluster.base.run import Completed
from kisscluster.monitoring.notify import kc_notify, link_counters
from kisscluster.monitoring.notify.hooks import Notification
from tests.scenario.sim import commands
from tests.scenario.sim.machine import Machine
from tests.scenario.sim.messages import Messages
from tests.scenario.sim.world import World

FIRST, AFTER_BOOT, AGAIN = {"node1": 5.0, "node2": 22.0}, 20.0, 40.0  # seconds: kc-notify.timer


class Received(NamedTuple):
    """A message, and when it came."""

    time: float
    node: str
    event: str
    subject: str
    text: str
    key: str


class Notifier:
    def __init__(self, world: World) -> None:
        self.world = world
        self.due, self.again = dict(FIRST), AGAIN
        self.heard: list[Received] = []
        self.judge = Messages(world)
        self.restarts: Counter[tuple[str, str]] = Counter()

    def call_all(self, _: str, notes: dict[str, dict[int, Notification]], __: float) -> dict[str, list[Completed]]:
        node = commands.here().name
        for note in notes.get("pager", {}).values():
            event, subject = note.words
            self.heard.append(Received(self.world.now, node, event, subject, note.text, note.facts["KC_KEY"]))
            self.judge.sent(self.heard[-1])
            self.world.planned.notified(node, subject)
        return {name: [Completed(0, "", "")] * len(its) for name, its in notes.items()}

    @contextmanager
    def listening(self) -> Iterator[None]:
        execute = Machine.execute

        def show(machine: Machine, argv: tuple[str, ...], timeout: float) -> Completed:
            if argv[:2] != ("systemctl", "show"):
                return execute(machine, argv, timeout)
            mine = [(vm, number) for (node, vm), number in self.restarts.items() if node == machine.name]
            return Completed(0, "\n".join(f"NRestarts={number}\nId=kc-vm@{vm}.service\n" for vm, number in mine), "")

        def losses(addresses: dict[str, str]) -> dict[str, int]:
            return {network: self.world.networks.losses[commands.here().name, network] for network in addresses}
        with ExitStack() as stack:
            for home, name, patch in ((kc_notify, "programs", lambda *_: ["pager"]),
                                     (kc_notify, "call_all", self.call_all),
                                     (link_counters, "losses", losses), (Machine, "execute", show)):
                stack.enter_context(mock.patch.object(home, name, patch))
            stack.enter_context(mock.patch.dict(commands.PROGRAMS, {"kc-notify": kc_notify.main}))
            yield

    def tick(self) -> None:
        """Call it once a second. systemd stops the timer when a shutdown begins."""
        for name, machine in self.world.machines.items():
            if not (machine.on and machine.units.target) or machine.units.target_stopping:
                self.due[name] = self.world.now + AFTER_BOOT
            elif not machine.life.hung and self.world.now >= self.due[name]:
                self.due[name] = self.world.now + self.again
                machine.program(("kc-notify",), lambda status: None)

    def keep_ticking(self) -> None:
        self.tick()
        self.judge.look()
        self.world.clock.after(1.0, None, self.keep_ticking)
