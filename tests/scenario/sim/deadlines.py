"""The promises that have a time limit. They are sampled during a run; judge.py checks each write."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Any

from tests.scenario.language import NODES
from tests.scenario.sim.guests import RECENT
from tests.scenario.sim.permissions import GOOD, Permissions
from tests.scenario.sim.planned_work import BOOT
from tests.scenario.sim.truth import has_flag, works

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine
    from tests.scenario.sim.world import World

EVERY = 0.2  # seconds between two looks
BLIND = 1.0  # seconds of the one double fault that cannot be survived without fencing
FIRST_PARTED, PARTED = 3.2, 5.5  # seconds after which the nodes may know, and do know, that the LAN parts them
LAN_GONE = 8.0  # seconds after which a node without a LAN has reported it as gone
IDLE = 8.0  # seconds in which a guest must start if it can
FROZEN = 12.0  # seconds in which writes resume if the peer yields; a lost handler is noticed after 6
STOPPING = 60.0  # seconds after its stop_timeout until a guest is surely gone
SOUND = 6.0  # seconds for which a node was well when its peer died: it knows all that there is to know
ALONE = 12.0  # seconds in which it then runs what the peer ran
FENCING = 10.0  # seconds more with a fence command: the second node waits twice the deadtime
UNFENCED = 45.0  # seconds for which a guest may stay frozen beside a dead peer
STILL = 25.0  # seconds in which a guest writes again, wherever, when the newest copy is on a node that may use it
LATE_DISK = 170.0  # seconds after which no guest waits for a missing disk; with IDLE, that is under three minutes
HEARD = 3.0  # seconds after which nodes that hear each other know where a guest runs
LAN_KNOWN = 2.0  # seconds, and LATE, after which everybody knows that a node has no LAN
WOKEN = 1.8  # seconds in which a command that was woken looks, unless it runs; one that failed is held back for one
LATE = 3.5  # seconds that a decision to stop may lag behind what was true
HELD = 4.0  # seconds more where a command was kept standing still


class Deadlines:
    """The promises with a time in them."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.permissions = Permissions(world)
        self.strict = False  # at the nominal pace only
        self.blind = 0.0
        self.parted = 0.0  # seconds for which the nodes could see that the LAN parts them
        self.was_parted = False  # node2 may have seen that, and node1 may still reach the switch
        self.idle: dict[str, float] = {}  # VM: since when it could run
        self.frozen: dict[str, float] = {}
        self.lost: dict[str, float] = {}  # node: since when it reaches nobody on the LAN
        self.sound: dict[str, float] = {}  # node: since when it is well, with its LAN, and has not stood still
        self.last: dict[tuple[str, str], bool] = {}  # (node, VM): could it have continued, had its peer died then?
        self.heirs: set[tuple[str, str]] = set()  # (node, VM): whose peer died then
        self.heard = 0.0  # since when both hear each other
        self.good: dict[tuple[str, str], float] = {}  # (node, VM): when it last could have been given up there

    def look(self) -> None:
        """Once in EVERY seconds."""
        world = self.world
        world.look()
        if not self.hear_each_other():
            self.heard = world.now
        self.blind = self.blind + EVERY if world.is_split() else 0.0
        self._look_at_lan()
        if self.blind > BLIND and self.parted < PARTED:
            world.judge.excuse()  # Exception "split"
        for vm, node in world.judge.given_up.items():  # Exception "chosen split"
            if works(world.machines[node]) and world.truth.silent[world.machines[node].peer].holds:
                world.judge.excused.add(vm)
        if world.judge.excused:
            return
        self.permissions.look()
        for node in NODES:
            late = world.networks.ports[node, "production"].delay > 1
            if not late and (world.networks.reaches_switch(node) or world.networks.both_ways("production")):
                self.lost.pop(node, None)
            else:
                self.lost.setdefault(node, world.now)
            if not self._sound(node):
                self.sound.pop(node, None)
            else:
                self.sound.setdefault(node, world.now)
        alone = ALONE + FENCING if world.fences else ALONE
        for vm in world.mirrors:
            stop_wanted = any(stopped(machine, vm) for machine in world.machines.values())
            self._bound(self.idle, vm, IDLE, self._could_run(vm), "does not run, though it could on")
            self._bound(self.frozen, vm, FROZEN, self._could_thaw(vm), "stays frozen, though its peer lives, on")
            self._bound(self.idle, f"{vm} still", STILL, self._could_continue(vm), "stands still, with all data on")
            self._bound(self.idle, f"{vm} alone", alone, self._inherits(vm), "waits for a person without having to")
            self._bound(self.frozen, f"{vm} beside a dead peer", UNFENCED, self._survives(vm), "stays frozen on")
            for node in NODES:
                if stop_wanted or self._can_be_given(node, vm):
                    self.good[node, vm] = world.now
                self._stopping(world.machines[node], vm)
        for node in NODES:
            self._wakes(world.machines[node])

    def _look_at_lan(self) -> None:
        world, wires = self.world, self.world.networks
        both_see = all(works(world.machines[node]) and wires.answered_in_time(node) for node in NODES)
        if wires.path("node1", "node2", "production") and world.machines["node1"].on:
            self.parted, self.was_parted = 0.0, False
        elif wires.hear_each_other("storage") and all(machine.on for machine in world.machines.values()):
            self.parted = self.parted + EVERY if both_see else 0.0
            self.was_parted &= world.now - self.lost.get("node1", world.now) < LAN_GONE
        self.was_parted |= self.parted > FIRST_PARTED

    def gives_way(self, node: str) -> bool:
        """Exception "doubt": its peer could continue alone by the same votes."""
        awaits_proof = len(self.world.fences) == len(NODES) and not self.world.machines[node].config.fence_timeout
        return node == "node2" and self.was_parted and not awaits_proof

    def _bound(self, since: dict[str, float], name: str, limit: float, where: str, what: str) -> None:
        if not where:
            since.pop(name, None)
        elif self.world.now < self.world.held:
            since[name] = self.world.now  # a stalled command is not late
        elif self.strict and self.world.now - since.setdefault(name, self.world.now) > limit:
            self.world.violated(f"{name} {what} {where}")

    def _wakes(self, machine: Machine) -> None:
        """What changes wakes kc-failover at once: a wake-up is not lost, whatever runs when it comes."""
        idle = self._well(machine.name) and machine.units.target and not machine.units.acting
        late = "kc-failover" if idle and machine.woken else ""
        self._bound(self.idle, f"{machine.name} woken", WOKEN, late, "and does not look:")

    def _well(self, node: str) -> bool:
        return self._decides(node) and not self.world.machines[node].disk_troubled

    def _decides(self, node: str) -> bool:
        """Does everything that decides work there?"""
        machine = self.world.machines[node]
        return works(machine) and not machine.units.target_stopping

    def _could_run(self, vm: str) -> str:
        """The node that knows that it holds the newest data, and that the guest belongs there."""
        world, mirror = self.world, self.world.mirrors[vm]
        machines = [machine for machine in world.machines.values() if machine.on]
        if any(vm in machine.guests or stopped(machine, vm) or _ended(machine, vm) for machine in machines):
            return ""
        for node in NODES:
            machine, side = world.machines[node], mirror.sides[node]
            drbd = side.drbd()
            if not self._well(node) or side.broken or drbd is None or drbd.frozen or not machine.can_start(vm):
                continue
            status = world.status(node)
            decision = status["decision"]
            if (decision not in ("all", "home") and not _awaits_proof(status)) or self._is_in_pause(machine, vm):
                continue
            newest = mirror.history.contains(side.content, mirror.history.acknowledged)
            peer = world.machines[machine.peer]
            asked = self._well(peer.name) and peer.var.peek(f"ahead/{vm}") is None  # a living peer must yield
            apart = machine.var.peek(f"ahead/{vm}") is not None and (not peer.on or peer.is_booting or asked)
            home = decision == "all" or (decision == "home" and node == world.home(vm))
            # A node cannot demote a disk that hangs. hangs.py demands its reset.
            # Exception "shutdown"
            crashed = peer.on and peer.units.leaving and peer.units.vm[vm].state == "auto-restart"
            cannot_demote = side.peer.backing.hangs or crashed
            peer_keeps_disk = peer.on and cannot_demote and drbd.peer_role == "Primary"
            mirrored_at_home = drbd.even and home and not peer_keeps_disk
            ahead_alone = not drbd.connected and apart and drbd.disk in GOOD
            waited = asked and self.hear_each_other() and world.truth.missing_disks[peer.name, vm].lasted > LATE_DISK
            if newest and (mirrored_at_home or ahead_alone or (waited and drbd.disk == "UpToDate")):
                return node
        return ""

    def _is_in_pause(self, machine: Machine, vm: str) -> bool:
        """A guest of a lower order has booted there less than `pause` ago."""
        earlier = [other for other in machine.guests if machine.vms[other].order < machine.vms[vm].order]
        return any(self.world.now - self.world.harm.boots.get(other, -inf) < machine.config.pause for other in earlier)

    def _could_continue(self, vm: str) -> str:
        """The node that is ahead with every write, while the peer is off or hears it, and has no better claim."""
        world, mirror = self.world, self.world.mirrors[vm]
        if world.now - world.judge.last.get(vm, 0.0) < RECENT:
            return ""
        for node in NODES:
            machine, side = world.machines[node], mirror.sides[node]
            peer, drbd = world.machines[machine.peer], side.drbd()
            there = not peer.on or peer.is_booting or (self._well(peer.name) and self.hear_each_other())
            if not (self._well(node) and there and drbd and drbd.disk in GOOD) or side.broken:
                continue
            others = side.peer.drbd()
            peer_ahead = others and others.disk in GOOD and peer.var.peek(f"ahead/{vm}") is not None
            peer_frozen = others and others.waiting and others.disk not in GOOD  # until its link is back
            rival = peer_ahead or peer_frozen
            held = any(stopped(each, vm) or _ended(each, vm) for each in (machine, peer) if each.on)
            held |= any(world.truth.qemu_hangs[each, vm].holds for each in NODES)  # Exception "hung guest"
            held |= vm not in machine.guests and not machine.can_start(vm)
            newest = mirror.history.contains(side.content, mirror.history.acknowledged)
            ahead = machine.var.peek(f"ahead/{vm}") is not None
            if ahead and newest and not rival and not held and world.status(node)["decision"] in ("all", "home"):
                return node
        return ""

    def started(self, machine: Machine, vm: str) -> None:
        """A QEMU starts. No node may start a guest that it knows to run on the peer."""
        world = self.world
        lately = world.now - max(self.heard, world.held) <= HEARD
        if not self.strict or vm not in world.machines[machine.peer].guests or lately:
            return
        if machine.peer in world.judge.running(vm):
            world.violated(f"{vm} is started on {machine.name}, which hears that it runs on {machine.peer}")

    def is_sound(self, node: str) -> bool:
        """It has been well for a while, and nobody has asked it to hand its guests over."""
        standby = (self.world.machines[node].var.peek("words/standby") or "").startswith("yes")
        return self.world.now - self.sound.get(node, self.world.now) > SOUND and not (standby or self.gives_way(node))

    def _sound(self, node: str) -> bool:
        machine = self.world.machines[node]
        held = (machine.var.peek("words/maintenance") or "").startswith("yes")
        return self._well(node) and self.world.networks.answered_in_time(node) and not held

    def _death_is_in_doubt(self) -> bool:
        """Exception "doubt": a dead node may seem alive, or its fence command may fail."""
        world = self.world
        may_fail = any(command != "works" for command in world.fences.values())
        return may_fail or any(port.card for port in world.networks.ports.values()) or bool(world.old)

    def _survives(self, vm: str) -> str:
        """The node whose guest is frozen beside a dead peer that had the same data. It may be shutting down."""
        for node, machine in self.world.machines.items():
            drbd = self.world.mirrors[vm].sides[node].drbd()
            if self.world.machines[machine.peer].on or not (drbd and drbd.waiting and drbd.disk == "UpToDate"):
                continue
            knows = machine.run.peek(f"even/{vm}") is not None and "unbroken=yes" in (machine.run.peek("links") or "")
            has_quorum = works(machine) and self.world.networks.answered_in_time(node) and not machine.disk_troubled
            # Exception "stays off"
            awaits_boot = machine.units.leaving and self.world.truth.beats[machine.peer].seconds(BOOT)
            may_wait = has_flag(machine, "maintenance") or (self.world.fences and awaits_boot)
            if knows and has_quorum and not may_wait and not self._death_is_in_doubt():
                return node
        return ""

    def _inherits(self, vm: str) -> str:
        """The node that should have taken the guest from its dead peer."""
        if self._death_is_in_doubt():
            return ""
        for node in NODES:
            machine = self.world.machines[node]
            peer = self.world.machines[machine.peer]
            sound = self.world.now - self.sound.get(node, self.world.now) > SOUND
            if (peer.on and not peer.is_booting) or not sound or self.world.mirrors[vm].sides[node].broken:
                self.heirs.discard((node, vm))
            elif self.last.get((node, vm)):
                self.heirs.add((node, vm))
            self.last[node, vm] = sound and self._agreed(vm) and not self.gives_way(node)
            held_back = vm in machine.guests or stopped(machine, vm) or _ended(machine, vm) if machine.on else True
            if (node, vm) in self.heirs and not held_back and machine.can_start(vm):
                return node
        return ""

    def _agreed(self, vm: str) -> bool:
        """Both nodes run, hear each other and report equal copies."""
        machines = self.world.machines.values()
        well = all(machine.on and machine.daemon and machine.run.peek(f"even/{vm}") is not None for machine in machines)
        return well and self.world.mirrored() and self.hear_each_other()

    def _could_thaw(self, vm: str) -> str:
        """A frozen primary whose peer hears it, is well, and has no better claim."""
        world, mirror = self.world, self.world.mirrors[vm]
        for node in NODES:
            side, peer = mirror.sides[node], mirror.sides[node].peer
            drbd = side.drbd()
            if drbd is None or not drbd.waiting or drbd.disk != "UpToDate" or drbd.connection == "StandAlone":
                continue
            others = peer.drbd()
            there = self._well(node) and self._well(peer.node) and self.hear_each_other()
            newest = mirror.history.contains(side.content, mirror.history.acknowledged)
            peer_ahead = world.machines[peer.node].var.peek(f"ahead/{vm}") is not None
            if there and newest and others and not others.primary and not peer_ahead:
                return node
        return ""

    def hear_each_other(self) -> bool:
        """Both nodes report the same network as up."""
        links = [machine.run.peek("links") or "" for machine in self.world.machines.values()]
        return any(all(f"{network}=up" in line for line in links) for network in ("storage", "production"))

    # Giving up

    def _can_be_given(self, node: str, vm: str) -> bool:
        """The peer's copy is good and connected. The peer is well and has a LAN, or has lost it at another moment."""
        world = self.world
        states = [side.drbd() for side in world.mirrors[vm].sides.values()]
        peer = world.machines[node].peer
        has_lan = world.now - self.lost.get(peer, world.now) <= LAN_KNOWN
        takes = self._decides(peer) and has_lan and not world.truth.is_known_to_hang(peer)
        own = world.mirrors[vm].sides[node].drbd()
        has_copy = all(drbd and drbd.even for drbd in states) or bool(own and own.uses_peers_copy)
        return has_copy and takes and not self._together()

    def _together(self) -> bool:
        """Did both lose their LAN in the same moment? Then nothing is gained by moving."""
        lost = [self.lost.get(node) for node in NODES]
        return lost[0] is not None and lost[1] is not None and abs(lost[0] - lost[1]) < 1.0

    def stopped_by_us(self, machine: Machine, vm: str) -> None:
        """kc-failover stops a guest."""
        world = self.world
        twice = all(vm in each.guests for each in world.machines.values() if each.on)
        late = LATE + (HELD if world.now - world.held <= LATE else 0.0)
        lately = self._can_be_given(machine.name, vm) or world.now - self.good.get((machine.name, vm), -99.0) <= late
        if self.strict and not (lately or twice or world.judge.excused or stopped(machine, vm)):
            world.violated(f"{vm} is stopped on {machine.name}, though its peer cannot take it")

    def _stopping(self, machine: Machine, vm: str) -> None:
        unit = machine.units.vm[vm] if machine.on else None
        if unit is None or unit.state != "deactivating":
            self.idle.pop(f"stop {machine.name} {vm}", None)
            return
        since = self.idle.setdefault(f"stop {machine.name} {vm}", self.world.now)
        drbd = self.world.mirrors[vm].sides[machine.name].drbd()
        frozen = drbd is None or drbd.frozen or any(each.life.hung or each.disk_troubled
                                                    for each in self.world.machines.values() if each.on)
        if frozen:
            self.idle[f"stop {machine.name} {vm}"] = self.world.now
        elif self.strict and self.world.now - since > machine.vms[vm].stop_timeout + STOPPING:
            self.world.violated(f"{vm} is not stopped on {machine.name}, {STOPPING:g} s after it should be")


def _awaits_proof(status: dict[str, Any]) -> bool:
    return status["votes"] == 2 and status["links"].get("trace") == "down" and "maintenance" not in status["reason"]


def _ended(machine: Machine, vm: str) -> bool:
    """Did it switch itself off, or fail too often, as far as this node knows?"""
    names = [f"{whose}local/{mark}/{vm}" for whose in ("", "peer/") for mark in ("off", "failed")]
    return any(machine.run.peek(name) is not None for name in names)


def stopped(machine: Machine, vm: str) -> bool:
    """Did an administrator stop the guest, as far as this node knows?"""
    states = [machine.var.peek(f"words/stopped/{vm}"), machine.run.peek(f"local/stopped/{vm}"),
             machine.run.peek(f"peer/local/stopped/{vm}")]
    flags = [(int(words[1]), words[0] == "yes") for state in states if len(words := (state or "").split()) > 1]
    return max(flags, default=(0, False))[1]
