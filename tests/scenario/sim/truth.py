"""What is true of the simulated pair, and for how long it has been. The judges ask this, and not the product."""

from __future__ import annotations

from collections import defaultdict
from math import inf
from typing import TYPE_CHECKING

from tests.scenario.language import NETWORKS

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine
    from tests.scenario.sim.world import World

# Exception "news"
KNOWN = 6.0  # seconds after which both nodes know of a change: a deadtime, a heartbeat, and a command's start
# Exception "news"
HANG_KNOWN = 50.0  # seconds after which they know of a hang
STALLED = 4.0  # seconds more after a command has stalled


class History:
    """The times in which one statement was true."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.spans: list[list[float]] = []  # begin and end
        self.holds = False

    def note(self, holds: bool) -> None:
        if holds and not self.holds:
            self.spans.append([self.world.clock.now, inf])
        elif self.holds and not holds:
            self.spans[-1][1] = self.world.clock.now
        self.holds = holds

    def seconds(self, window: float) -> float:
        """For how long it was true in the last `window` seconds."""
        now = self.world.clock.now
        return sum(max(0.0, min(end, now) - max(begin, now - window)) for begin, end in self.spans)

    @property
    def lasted(self) -> float:
        return self.world.clock.now - self.spans[-1][0] if self.holds else 0.0

    @property
    def lately(self) -> bool:
        """It is true, or the nodes need not know yet that it has ended."""
        return self.holds or self.seconds(KNOWN + stall(self.world)) > 0


class Truth:
    """Each history is about a node, or about a node and a guest."""

    def __init__(self, world: World) -> None:
        self.world = world

        def histories() -> defaultdict[object, History]:
            return defaultdict(lambda: History(world))
        self.beats = histories()  # its kc-heartbeat runs
        self.heart_stands = histories()  # its kc-heartbeat has ended, or stands still
        self.heart_stalls: dict[str, float] = {}  # node: until when
        self.silent = histories()  # its peer can get no answer from it
        self.stranded = histories()  # it has no LAN, and its peer has one
        self.closed = histories()  # it takes no guests, and waiting does not change that
        self.full_run = histories()
        self.disk_hangs = histories()
        self.failed_disks = histories()
        self.missing_disks = histories()  # while the node works, and could notice that
        self.qemu_hangs = histories()
        self.could_run = histories()  # the guest could boot there, and would have a LAN
        self.cannot_start = histories()  # it lacks the memory for the guest, or its QEMU fails there
        self.would_help = histories()  # likewise, unless a disk there is known to hang
        self.blocked = histories()  # a fault keeps the guest from migrating away from there
        self.resyncs = History(world)
        self.last_fault = -inf  # on the world's clock; a repair does not count

    def look(self) -> None:
        world, wires = self.world, self.world.networks
        apart = not any(map(wires.hear_each_other, NETWORKS))
        path = wires.drbd_lives() and all(map(works, world.machines.values()))
        disks = {vm: [side.drbd() for side in mirror.sides.values()] for vm, mirror in world.mirrors.items()}
        syncing = {vm for vm, both in disks.items() if any(one and "Sync" in one.connection for one in both)}
        self.resyncs.note(bool(syncing))
        lan = {node: has_lan(machine) for node, machine in world.machines.items()}
        for node, machine in world.machines.items():
            self.silent[node].note(apart or not is_awake(machine) or not machine.answers_pings)
            self.beats[node].note(is_awake(machine) and machine.daemon is not None)
            heart = machine.units.heartbeat if machine.on else None
            self.heart_stands[node].note(not heart or heart.paused or world.now < self.heart_stalls.get(node, -inf))
            self.stranded[node].note(lan[machine.peer] and not lan[node])
            self.closed[node].note(is_closed(machine))
            self.full_run[node].note(machine.on and machine.run.full)
            self.disk_hangs[node].note(any(side.backing.troubled for side in machine.sides()))
            ready = lan[node] and works(machine) and not machine.units.target_stopping
            serves = ready and not machine.disk_troubled
            helps = ready and not self.is_known_to_hang(node)
            takes = path and lan[machine.peer] and not world.machines[machine.peer].disk_troubled
            for vm, both in disks.items():
                even, mine = all(one and one.even for one in both), world.mirrors[vm].sides[node].drbd()
                is_good = even or bool(mine and mine.serves_peer)
                is_good_there = even or bool(mine and mine.uses_peers_copy)
                guest = machine.guests.get(vm) if machine.on else None
                self.qemu_hangs[node, vm].note(bool(guest and guest.stopped))
                stuck = world.mirrors[vm].sides[node].backing.troubled or self.qemu_hangs[node, vm].holds
                twin = world.machines[machine.peer].guests.get(vm) if world.machines[machine.peer].on else None
                stuck |= bool(twin and twin.stopped and twin.status == "inmigrate")
                self.could_run[node, vm].note(serves and is_good and machine.can_start(vm))
                self.cannot_start[node, vm].note(not machine.can_start(vm))
                self.would_help[node, vm].note(helps and is_good)
                self.blocked[node, vm].note(stuck or not takes or not (is_good_there or vm in syncing))
                self.failed_disks[node, vm].note(world.mirrors[vm].sides[node].broken)
                is_missing = world.mirrors[vm].sides[node].missing and not has_flag(machine, "maintenance")
                self.missing_disks[node, vm].note(is_missing and works(machine))

    def is_known_to_hang(self, node: str) -> bool:
        """A guest's writes wait for a slow disk on either node, so that is no reason to keep it away."""
        # Exception "slow disk"
        hangs = any(side.backing.hangs for side in self.world.machines[node].sides())
        return hangs and self.disk_hangs[node].lasted > HANG_KNOWN

    def has_hung(self, node: str) -> bool:
        """Exception "hung promotion": after a failover onto its disk, a person may have to choose a copy."""
        return bool(self.disk_hangs[node].spans)

    def disturbed(self) -> None:
        self.last_fault = self.world.clock.now

    def calm_for(self, seconds: float) -> bool:
        return self.world.clock.now - self.last_fault > seconds


def stall(world: World) -> float:
    """By how many seconds the facts of a command may be older than usual, because it has just stood still."""
    return STALLED if world.held and world.now - world.held < KNOWN else 0.0


def is_awake(machine: Machine) -> bool:
    return machine.on and not machine.life.hung


def stops_services(machine: Machine) -> bool:
    """Its shutdown no longer waits for migrations, so ssh and the mail server are gone."""
    return machine.units.target_stopping and not machine.units.leaving


def talks(machine: Machine) -> bool:
    """Its kc-heartbeat runs."""
    heart = machine.units.heartbeat if is_awake(machine) else None
    return heart is not None and not heart.paused


def works(machine: Machine) -> bool:
    """Its programs run, and can write their files."""
    return talks(machine) and not (machine.run.full or machine.system_disk_hangs)


def has_lan(machine: Machine) -> bool:
    """It reaches the ping address or its peer there."""
    wires = machine.world.networks
    return is_awake(machine) and (wires.answered_in_time(machine.name) or wires.hear_each_other("production"))


def is_closed(machine: Machine) -> bool:
    """It is off or shuts down, or an administrator keeps guests away from it."""
    paused = any(has_flag(each, "maintenance") for each in machine.world.machines.values())
    return not machine.on or machine.units.target_stopping or has_flag(machine, "standby") or paused


def has_flag(machine: Machine, name: str) -> bool:
    """What an administrator has asked for, as this node has stored it."""
    return (machine.var.peek(f"words/{name}") or "").startswith("yes")
