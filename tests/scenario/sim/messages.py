"""Every outage is reported, and no guest is reported as recovered while it is out."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.scenario.sim.truth import HANG_KNOWN, History, is_awake, stops_services

if TYPE_CHECKING:
    from tests.scenario.sim.notifier import Received
    from tests.scenario.sim.world import World

REPORTED = 180.0  # seconds of an outage after which a message has left
ABLE = 120.0  # seconds for which a node must have been able to send


class Messages:
    def __init__(self, world: World) -> None:
        self.world = world
        self.able = {node: History(world) for node in world.machines}
        self.unseen = {vm: History(world) for vm in world.mirrors}
        self.open: dict[tuple[str, str], Received] = {}  # by sender and key: the alarms that have not ended

    def sent(self, message: Received) -> None:
        for key in message.key.split():
            if message.event == "wrong":
                self.open[message.node, key] = message
            else:
                self.open.pop((message.node, key), None)
        names, has_recovered, _ = message.text.partition(" recovered")
        for vm in self.world.mirrors:
            is_out = self.world.now - self.world.judge.last[vm] > HANG_KNOWN
            is_called_well = has_recovered and vm in names and not self._is_reported_slow(message.node, vm)
            if is_called_well and is_out and self.world.service.outage(vm) > HANG_KNOWN:
                self.world.violated(f"{message.node} reports {vm} as recovered, though it is out: {message.subject}")

    def _is_reported_slow(self, node: str, vm: str) -> bool:
        """The guest runs, but its write waits in the queue of a slow disk. The node's alarm about that is open."""
        # Exception "slow disk"
        sides = self.world.mirrors[vm].sides
        writable = any(drbd.writable for side in sides.values() if (drbd := side.drbd()))
        runs = writable and not self.world.service.offline[vm].holds
        waits = any(side.backing.delay and side.backing.queue and (node, f"slow.{host}") in self.open
                    for host, side in sides.items())
        return runs and waits and not any(side.backing.hangs for side in sides.values())

    def look(self) -> None:
        world = self.world
        for node, machine in world.machines.items():
            # Exception "mute"
            is_up = is_awake(machine) and machine.units.target and not stops_services(machine)
            self.able[node].note(is_up and not machine.system_disk_hangs)
        can_send = any(history.lasted >= ABLE for history in self.able.values())
        for vm, unseen in self.unseen.items():
            unseen.note(self._hangs_in_its_stop(vm))
            outage = world.service.outage(vm)
            if can_send and outage >= REPORTED + unseen.seconds(outage) and not self._is_reported(vm):
                world.violated(f"{vm} is out for three minutes, and no message has left")

    def _hangs_in_its_stop(self, vm: str) -> bool:
        """A node that waits for the guest's shutdown cannot tell that from a hang."""
        # Exception "mute"
        return any(self.world.truth.qemu_hangs[node, vm].holds and machine.units.vm[vm].state == "deactivating"
                   for node, machine in self.world.machines.items())

    def _is_hidden(self, vm: str) -> bool:
        """Its node can neither send a message nor tell the peer. The peer's alarm about that node is open."""
        hosts = [machine for machine in self.world.machines.values() if machine.on and vm in machine.guests]
        return any(host.system_disk_hangs and not self.world.truth.beats[host.name].holds
                   and (host.peer, f"peer.{host.name}") in self.open for host in hosts)

    def _is_reported(self, vm: str) -> bool:
        """An open alarm names the guest. If the guest has only lost its network, one about the network will do.

        A node without facts can only report that.
        """
        if any(key.startswith("facts.") for _, key in self.open) or self._is_hidden(vm):  # Exception "mute"
            return True
        writes = self.world.now - self.world.judge.last[vm] < REPORTED
        return any(writes or key.endswith(f".{vm}") or vm in message.subject.partition("; down: ")[2]
                   for (_, key), message in self.open.items())
