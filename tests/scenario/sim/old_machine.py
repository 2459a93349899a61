"""The old machine of a replaced node: switched on again, with the pair's names and secret, and a LAN cable alone."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from kisscluster.cluster.heartbeat.liveness import FRAMES, Liveness, Times

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine
    from tests.scenario.sim.world import World

CARD = b"\x02old_1"


class OldMachine:
    """Its heartbeat. It has the address of the new machine there, so what is sent to that one reaches both."""

    def __init__(self, world: World, new: Machine) -> None:
        self.world, self.new = world, new
        self.on = True
        config = new.config
        times = Times(config.interval, config.deadtime, config.settle)
        self.heart = Liveness(world.clock.now, times, config.cluster, (new.name, new.peer), world.token())
        self._turn()

    def _turn(self) -> None:
        if not self.on:
            return
        now, peer = self.world.clock.now, self.world.machines[self.new.peer]
        self.heart.loop(now, {})
        for message in self.heart.speak(now, {"local/lan": "steady"}):
            if not message.network.startswith("production") or not peer.daemon:
                continue
            datagram = peer.daemon.system.seal(peer.daemon.key, message)
            if message.network == "production":
                peer.arrived("production", datagram, (self.new.config.me.production, peer.config.port))
                continue
            for machine in self.world.machines.values():
                machine.framed((datagram, "production", CARD))
        self.world.clock.after(self.new.config.interval, None, self._turn)

    def hear(self, machine: Machine, network: str, datagram: bytes, card: bytes = b"") -> None:
        """Something was sent to its address."""
        if network == "production" and machine.name == self.new.peer and machine.daemon:
            message = machine.daemon.system.unseal(machine.daemon.key, datagram)
            path = FRAMES[network] if card else network
            self.heart.receive(self.world.clock.now, path, message and replace(message, network=path), card)
