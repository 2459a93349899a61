"""No harm: the cluster ends a guest or a node only for a cause that still holds, and only if that helps.

A comment that begins with "Exception" names a row of the table in docs/dev/scenarios.md.
"""

from __future__ import annotations

from collections import defaultdict
from math import inf
from typing import TYPE_CHECKING

from tests.scenario.sim.deadlines import stopped
from tests.scenario.sim.disks import Side
from tests.scenario.sim.guests import NARROW, RECENT, Guest
from tests.scenario.sim.truth import KNOWN, has_flag, has_lan, is_awake, is_closed, stall, works

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine
    from tests.scenario.sim.world import World

# What the manual promises, in seconds
PASSING = 59.0  # a fault that is shorter restarts no guest; the looks may miss a second of the minute
SHUTDOWN, LOST_LAN = 1500.0, 180.0  # the time for migrations
MEMORY = 600.0  # faults within this time add up
HELPS = 45.0  # from a fencing or a reset until a guest writes, with a fence_timeout
ONE_REQUEST = 15.0  # presses of the power button that are closer belong together
RETRY = 2.0  # between two fence commands of one kc-fence
MARKED = 0.5  # from the begin of a shutdown until its marker is written
ATTEMPTS = 3
CAUTION = 1.5  # a migration surely fits only if it would also fit when it took so many times as long


def _receives_resync(side: Side) -> bool:
    drbd = side.drbd()
    return drbd is not None and drbd.connection == "SyncTarget" and not drbd.primary


class NoHarm:
    """Judges each stop, each boot, each fencing and each reset."""

    def __init__(self, world: World) -> None:
        self.world, self.truth = world, world.truth
        self.strict = False  # from the healthy pair on
        self.retries: dict[str, tuple[float, float]] = {}  # node: when its first and its last fence command began
        self.boots: dict[str, float] = {}  # VM: when it last began from nothing
        self.typed: set[str] = set()  # VMs that a person has migrated
        self.ordered: set[str] = set()  # VMs that a person has stopped since their last boot
        self.kills: dict[str, list[float]] = defaultdict(list)  # VM: when a fault killed one of its QEMUs
        self.pressed: dict[Guest, float] = {}  # when its power button was last pressed
        self.judged: set[Guest] = set()  # its stop began while its QEMU hung
        self.suspects: set[str] = set()  # nodes that have reset themselves for a disk, which nobody has checked

    def begin(self) -> None:
        self.strict = True
        self.boots.clear()

    def _violated(self, what: str) -> None:
        if self.strict and not self.world.judge.excused:
            self.world.violated(what)

    def command(self, argv: tuple[str, ...]) -> None:
        """A person types it."""
        named = {vm for vm in self.world.mirrors if vm in argv or f"kc-vm@{vm}" in argv}
        if argv[0] in ("kc-vm-stop", "kc-resolve", "systemctl"):
            self.ordered |= named
        elif argv[0] == "kc-migrate":
            self.typed |= named
        elif argv[0] == "kc-standby":
            self.suspects.clear()

    # Guests

    def stop_begins(self, machine: Machine, vm: str) -> None:
        """A QEMU that hangs hears no button. systemd takes no stop back, so this moment counts."""
        if stopped(machine, vm):  # the command may be older than the guest's last boot
            self.ordered.add(vm)
        guest = machine.guests.get(vm)
        if guest and guest.stopped and guest.status == "running":
            self._judge_stop(guest, "is shut down")
            self.judged.add(guest)

    def button(self, guest: Guest) -> None:
        before, self.pressed[guest] = self.pressed.get(guest, -inf), self.world.now
        if self.world.now - before > ONE_REQUEST and guest.status == "running":
            self._judge_stop(guest, "is shut down")

    def ends(self, guest: Guest) -> None:
        """Its QEMU is about to end. That is harmless while the peer has the guest's memory."""
        machine, vm = guest.machine, guest.name
        twin = self._twin(machine, vm)
        obeys = guest.quick and self.pressed.get(guest) == self.world.now
        if guest.status == "inmigrate" or (twin and twin.status != "inmigrate") or obeys:
            return
        since_kill = self.world.now - max(self.kills[vm], default=-inf)
        was_silent = any(map(self._seemed_dead, self.world.machines))
        if since_kill == 0 or (machine.units.target_stopping and guest in self.pressed):  # Exception "shutdown"
            return
        if guest.status == "running":
            self._judge_stop(guest, "loses its power")
        elif since_kill > PASSING and not (was_silent or self._has_just_booted(machine.peer)):
            self._judge_stop(guest, "loses the last copy of its memory")

    def booted(self, machine: Machine, vm: str) -> None:
        twin = self._twin(machine, vm)
        disk = self.world.mirrors[vm].sides[machine.name].drbd()
        was_overtaken = disk and disk.waiting and self._seemed_dead(machine.name)  # it cannot even read its boot sector
        is_excused = vm in self.ordered or self._seemed_dead(machine.peer) or was_overtaken
        if twin and twin.status != "inmigrate" and not is_excused:
            self._violated(f"{vm} boots on {machine.name}, though its memory is on a node that answers")
        self.boots[vm] = self.world.now
        if not any(stopped(each, vm) for each in self.world.machines.values() if each.on):
            self.ordered.discard(vm)

    def migrates(self, guest: Guest) -> None:
        machine = guest.machine
        reasons = self.truth.closed, self.truth.stranded, self.truth.disk_hangs
        may_stay = not any(reason[machine.name].seconds(PASSING) for reason in reasons)
        may_stay &= not self.truth.failed_disks[machine.name, guest.name].lately
        if self.truth.failed_disks[machine.peer, guest.name].lasted > KNOWN:
            self._violated(f"{guest.name} migrates to {machine.peer}, where its disk has failed")
        if machine.peer in self.suspects and may_stay and guest.name not in self.typed:
            self._violated(f"{guest.name} returns to {machine.peer}, whose disk hung, before anybody has checked it")

    def _twin(self, machine: Machine, vm: str) -> Guest | None:
        peer = self.world.machines[machine.peer]
        twin = peer.guests.get(vm) if peer.on else None
        return twin if twin and twin.dying is None else None

    def _seemed_dead(self, node: str) -> bool:
        # Exception "silence"
        machine, silent = self.world.machines[node], self.truth.silent[node]
        return not machine.on or silent.seconds(PASSING) >= machine.config.deadtime - 2 * machine.config.interval

    def _has_just_booted(self, node: str) -> bool:
        machine = self.world.machines[node]
        return machine.now - machine.began < KNOWN

    def _judge_stop(self, guest: Guest, what: str) -> None:
        machine, vm = guest.machine, guest.name
        twin, history = self._twin(machine, vm), guest.side.mirror.history
        overtaken = self.world.judge.writes.get(vm, {}).get(machine.peer, -inf) > guest.began
        twice = (twin and twin.status == "running") or (overtaken and guest.side.content < history.acknowledged)
        if vm in self.ordered or stopped(machine, vm) or twice or guest in self.judged:
            return
        self.truth.look()
        if why := self._objection(guest):
            self._violated(f"{vm} {what} on {machine.name}, though {why}")

    def _objection(self, guest: Guest) -> str:
        """Why this guest should keep running, or ""."""
        machine, vm, truth = guest.machine, guest.name, self.truth
        if self.world.battery_is_low():  # Exception "no time"
            return ""
        if machine.config.failback == "restart" and self.world.home(vm) == machine.peer:
            return ""
        hangs_itself = truth.qemu_hangs[machine.name, vm].seconds(MEMORY) >= PASSING
        cannot_resume = hangs_itself or truth.full_run[machine.name].lasted >= PASSING
        if cannot_resume and guest.memory is not None and guest.status == "paused":  # Exception "hung guest"
            return ""
        is_unmovable = hangs_itself or len(self.kills[vm]) + len(guest.spoiled) >= ATTEMPTS
        if is_unmovable and truth.closed[machine.name].lately:  # Exception "unmovable"
            return ""
        if machine.units.target_stopping:  # Exception "shutdown"
            hopeless = truth.closed[machine.peer].lately or self._seemed_dead(machine.peer)
            hopeless |= truth.cannot_start[machine.peer, vm].lately
            hopeless |= machine.run.full or guest.side.peer.broken
            if hopeless or not self._could_migrate(guest, machine.units.leaves_at + SHUTDOWN - self.world.now):
                return ""
        stranded, hangs = truth.stranded[machine.name], truth.disk_hangs[machine.name]
        times = [(fault.seconds(MEMORY), limit)
                 for fault, limit in ((stranded, LOST_LAN), (hangs, machine.config.hang_timeout)) if fault.lately]
        if not times:
            return "it could wait for a migration" if is_closed(machine) else "its node can keep it"
        left = [limit - lasted for lasted, limit in times if lasted >= min(PASSING, limit)]
        if not left:
            return "the fault has not lasted a minute"
        if not truth.would_help[machine.peer, vm].lately:
            return "that does not help"
        # Exception "no time": an attempt has failed during this fault, and the next may fail in the same way
        if any(self.world.clock.now - began <= lasted for began in guest.spoiled for lasted, _ in times):
            return ""
        return "it could migrate in time" if self._could_migrate(guest, min(left)) else ""

    def _could_migrate(self, guest: Guest, left: float) -> bool:
        """Within `left` seconds, after all other guests of its node. A fault that has lasted need not pass."""
        machine, world = guest.machine, self.world
        blocked = self.truth.blocked[machine.name, guest.name]
        if blocked.lately and blocked.seconds(MEMORY) >= PASSING:
            return False
        resync = world.pace.disks.resync if self.truth.resyncs.lately else 0.0
        # Exception "no time"
        return CAUTION * sum(self._duration(machine, vm) for vm in machine.guests) + resync + KNOWN < left

    def _duration(self, machine: Machine, vm: str) -> float:
        """All memory once, and its busy part until the throttle bites, on the slowest link that the pair has seen."""
        world = self.world
        narrow = NARROW if world.networks.ports[machine.peer, "storage"].narrow else 1
        if (load := world.loads.get(vm)) is None:
            return world.pace.memory * narrow
        wire = min(world.hardware.speed, world.slowest_link) / narrow
        return (load.used + 4 * load.hot) / max(wire, min(wire / load.ratio, world.hardware.compression))

    # Nodes

    def guests_have_left(self, machine: Machine) -> None:
        """Its shutdown continues. A resync that is still connected at the end would begin anew."""
        def check() -> None:
            for side in filter(_receives_resync, targets):
                self._violated(f"{machine.name} goes off while its copy of {side.mirror.name} receives a resync")
        targets = [side for side in machine.sides() if _receives_resync(side)]
        machine.before_halt = check if self.truth.resyncs.lasted > KNOWN and works(machine) else lambda: None

    def fence_command_begins(self, machine: Machine, ago: float) -> None:
        began = self.world.now - ago
        first, last = self.retries.get(machine.name, (began, began))
        self.retries[machine.name] = (first if began - last < self.world.pace.fencing + RETRY else began, began)

    def fenced(self, machine: Machine, took: float) -> None:
        """Its peer cuts its power, by a command that began `took` seconds ago and cannot be taken back."""
        if not machine.on:
            return
        self.truth.look()
        silent = self.truth.silent[machine.name]
        if not (silent.lately or silent.seconds(took)):
            self._violated(f"{machine.name} is fenced, though it answers")
        self._must_help(machine, "fenced")
        if machine.is_booting:
            self._must_beat_its_boot(machine, self.world.now - self.retries[machine.peer][0])

    def _must_beat_its_boot(self, machine: Machine, took: float) -> None:
        """No guest is worse off than if that node had finished its boot. `took` counts from the first attempt."""
        world, peer, moment = self.world, self.world.machines[machine.peer], self.world.now
        limit = machine.boot_time + HELPS
        # Exception "stays off"
        was_leaving = peer.units.target_stopping and peer.units.leaves_at + MARKED < moment - took
        guests = [vm for vm in world.mirrors if was_leaving or peer.run.peek(f"even/{vm}") is not None]

        def check() -> None:
            down = [vm for vm in guests if world.judge.last[vm] <= moment and world.service.wanted[vm].holds]
            down = [vm for vm in down if peer.can_start(vm)]
            if not down or machine.on or not self.truth.calm_for(world.now - moment + world.pace.fencing):
                return
            if world.now < moment + limit:
                world.verdict_after(1.0, check)
            else:
                self._violated(f"{down[0]} stays down, because {machine.name} was fenced in its boot")
        if works(peer) and not peer.disk_troubled and not has_flag(peer, "maintenance"):
            world.verdict_after(1.0, check)

    def reset_for_disk(self, machine: Machine) -> None:
        """hangs.py judges the cause."""
        self.suspects.add(machine.name)
        for vm, guest in machine.guests.items():
            healthy = machine.name in self.world.judge.running(vm) and not guest.side.backing.troubled
            # Exception "reset"
            had_time = not self.truth.blocked[machine.name, vm].seconds(PASSING)
            has_room = self.world.machines[machine.peer].has_room_for(vm)
            if healthy and had_time and has_room and guest not in self.pressed:
                self._violated(f"{vm} crashes in the reset of {machine.name}, though it could have left or shut down")
        # Exception "silence": the reset ends an old instance of a guest that the peer runs
        frozen = [vm for vm, guest in machine.guests.items() if (drbd := guest.side.drbd()) and drbd.frozen]
        if not any(machine.peer in self.world.judge.running(vm) for vm in frozen):
            self._must_help(machine, "reset")

    def _must_help(self, machine: Machine, what: str) -> None:
        world, peer = self.world, self.world.machines[machine.peer]
        waiting = [vm for vm, wrote in world.judge.writes.items() if world.now - wrote.get(peer.name, -inf) > RECENT]
        # A fence command cannot be taken back when the node wakes
        waiting += [vm for (vm, node), began in world.judge.began.items()
                    if node == peer.name and what == "fenced" and world.now - began < world.pace.fencing + stall(world)]
        able = works(peer) and has_lan(peer) and not peer.disk_troubled and not has_flag(peer, "maintenance")
        # Exception "no room"
        able &= not waiting or any(peer.has_room_for(vm) if what == "reset" else peer.rehearsals.get(vm) != "fails"
                                   for vm in waiting)
        # Exception "stays off": it woke while the command ran, and began a resync
        able &= not (what == "fenced" and is_awake(machine) and any(map(_receives_resync, peer.sides())))
        moment = world.now

        def check() -> None:
            if any(world.judge.last[vm] > moment for vm in waiting):
                return
            if world.now < moment + HELPS:
                world.verdict_after(1.0, check)
            elif self.truth.calm_for(HELPS + 3 * world.pace.fencing):
                self._violated(f"{machine.name} was {what}, and no guest could continue for it")
        if able:
            check()
