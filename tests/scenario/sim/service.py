"""Green is true: kc-status reports a guest that does not serve. And no guest is left so beside a peer that could."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from tests.scenario.sim.deadlines import stopped
from tests.scenario.sim.truth import HANG_KNOWN, History, has_flag, is_awake, stops_services, works

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine
    from tests.scenario.sim.world import World

MINUTE = 60.0
ASKED = 3.0  # seconds between two calls of kc-status; a guest that has just started writes before the second
LEFT, WINDOW = 330.0, 360.0  # seconds: three minutes, a stop_timeout and a boot; within this time
LEAVES = 1590.0  # seconds after which systemd ends a shutdown's wait for migrations


class Service:
    def __init__(self, world: World) -> None:
        self.world = world
        self.off: set[str] = set()  # VMs that have switched themselves off
        self.wanted: dict[str, History] = defaultdict(lambda: History(world))
        self.offline: dict[str, History] = defaultdict(lambda: History(world))
        self.frozen: dict[str, History] = defaultdict(lambda: History(world))
        self.neglected: dict[tuple[str, str], History] = defaultdict(lambda: History(world))
        self.asked = 0.0
        self.green: set[tuple[str, str]] = set()  # node and VM, at the last call

    def look(self) -> None:
        world = self.world
        machines = [machine for machine in world.machines.values() if machine.on]
        for vm in world.mirrors:
            hosts = [each for each in machines if vm in each.guests and each.guests[vm].status == "running"]
            # A node that still boots has not reported its flags yet
            is_stopped = any(stopped(machine, vm) for machine in machines if machine.units.target)
            self.wanted[vm].note(vm not in self.off and not is_stopped)
            self.offline[vm].note(not any(map(_carries_traffic, hosts)))
            self.frozen[vm].note(any(drbd.frozen for host in hosts if (drbd := host.guests[vm].side.drbd())))
            for node, machine in world.machines.items():
                neglected = self.neglected[node, vm]
                neglected.note(machine in hosts and self.wanted[vm].holds and self._should_leave(machine, vm))
                answered = 0 < world.truth.disk_hangs[node].lasted < LEFT  # Exception "slow disk"
                if neglected.holds and neglected.seconds(WINDOW) > LEFT and world.harm.strict and not answered:
                    world.violated(f"{vm} is left on {node}, where it cannot serve, though the peer could run it")
        for machine in machines:
            is_late = machine.units.leaving and world.now - machine.units.leaves_at > LEAVES
            if is_late and is_awake(machine) and not machine.system_disk_hangs and world.harm.strict:
                world.violated(f"the shutdown of {machine.name} still waits for its guests")
        if world.now >= self.asked + ASKED:
            self._ask()

    def outage(self, vm: str) -> float:
        """Seconds for which it should have run, and has not written or has had no network."""
        return min(self.wanted[vm].lasted, max(self.world.now - self.world.judge.last[vm], self.offline[vm].lasted))

    def _ask(self) -> None:
        world = self.world
        down = [vm for vm in world.mirrors if self.outage(vm) >= MINUTE and not self._hang_is_new(vm)]
        # Exception "mute"
        nodes = [node for node, each in world.machines.items() if down and is_awake(each) and not stops_services(each)]
        green = {(node, vm) for node in nodes if world.status(node)["healthy"] for vm in down}
        for node, vm in sorted(green & self.green):
            world.violated(f"kc-status is green on {node}, though {vm} has not served for a minute")
        self.asked, self.green = world.now, green

    def _hang_is_new(self, vm: str) -> bool:
        truth = self.world.truth
        watched = [min(truth.disk_hangs[node].lasted, truth.beats[node].lasted) for node in self.world.machines]
        watched += [truth.qemu_hangs[node, vm].lasted for node in self.world.machines]
        # a disk shows its hang only once its guest writes again
        has_woken = any(truth.disk_hangs[node].holds and not truth.qemu_hangs[node, vm].holds
                        and truth.qemu_hangs[node, vm].seconds(HANG_KNOWN) for node in self.world.machines)
        frozen = self.frozen[vm]
        has_thawed = any(not frozen.holds and frozen.seconds(hang.lasted) > max(0.0, hang.lasted - HANG_KNOWN)
                         for hang in truth.disk_hangs.values() if hang.holds)
        return has_woken or has_thawed or 0 < max(watched) < HANG_KNOWN

    def _should_leave(self, machine: Machine, vm: str) -> bool:
        world, truth, peer = self.world, self.world.truth, self.world.machines[machine.peer]
        if not truth.could_run[peer.name, vm].holds or has_flag(peer, "maintenance"):
            return False
        if machine.guests[vm].stopped:  # Exception "hung guest": only while its node can keep it
            others_migrate = any(guest.sending == "active" and not guest.stopped for guest in machine.guests.values())
            if others_migrate or truth.resyncs.holds or not works(machine):
                return False
            if truth.closed[machine.name].holds and not truth.closed[peer.name].holds:
                return True
        if machine.guests[vm].side.backing.hangs:
            safe = world.mirrored() and world.networks.answered_in_time(peer.name) and not machine.run.full
            return safe and machine.config.hang_timeout > 0 and machine.daemon is not None
        return truth.stranded[machine.name].holds and works(machine)


def _carries_traffic(machine: Machine) -> bool:
    wires = machine.world.networks
    port = wires.ports[machine.name, "production"]
    return wires.switch and port.carrier and not (port.lost_in or port.lost_out)
