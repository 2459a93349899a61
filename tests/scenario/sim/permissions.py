"""Checks which node may continue alone, by the commands' own code, even if it does not use that permission."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.decide.facts import Links, NodeFacts, VmFacts
from kisscluster.cluster.decide.safety_rules import may_go_alone
from kisscluster.cluster.observe.state_files import node_facts, vm_facts
from tests.scenario.language import NETWORKS, NODES
from tests.scenario.sim.truth import talks

if TYPE_CHECKING:
    from tests.scenario.sim.commands import SimCall
    from tests.scenario.sim.machine import Machine
    from tests.scenario.sim.world import World

AWAKE = 1.1  # seconds, two intervals: a kc-heartbeat that has stood still for longer will look before anything else
GOOD = ("UpToDate", "Consistent")


def _fresh(machine: Machine, vm: str) -> bool:
    """Was the mark written just now? Its writer checks again, and may remove it."""
    return (machine.var.age(f"ahead/{vm}") or 0.0) <= machine.var.sync_seconds + 0.001


def _looks_again(machine: Machine, vm: str) -> bool:
    """Is a command at work that does so?"""
    return _fresh(machine, vm) or any(machine.run.locked(f"lock/{name}") for name in (vm, f"fence-{vm}"))


def _unbroken(machine: Machine) -> bool:
    """Without `unbroken`, the peer's death permits nothing. With it, the node has the peer's newest facts."""
    links = Links.parse(machine.run.peek("links") or "")
    return links is not None and links.unbroken


class Permissions:
    """Never two for one guest, none for a stale copy; nobody takes its peer for dead because it is cut off itself."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.apart = 0.0  # when the nodes last could talk, and had had the time for it
        self.switch = dict.fromkeys(NODES, 0.0)  # node: when it last reached the switch
        self.message: dict[str, float] = {}  # network: since when both could talk there

    def look(self) -> None:
        world = self.world
        awake = all(map(talks, world.machines.values()))
        for network in NETWORKS:
            if not (awake and world.networks.hear_each_other(network)):
                self.message.pop(network, None)
            elif world.now - self.message.setdefault(network, world.now) > AWAKE:
                self.apart = world.now
        for node in NODES:
            if world.networks.reaches_switch(node):
                self.switch[node] = world.now
        if world.mirrored():
            self.marks()
            return
        held = {node: self._held(node) for node in NODES}
        for vm, mirror in world.mirrors.items():
            holders = [node for node in NODES if vm in held[node]]
            marks = [machine.var.peek(f"ahead/{vm}") is not None for machine in world.machines.values()]
            if len(holders) == 2 and not all(marks):
                world.violated(f"both nodes may continue with {vm} alone")
            for node in holders:
                if not mirror.history.contains(mirror.sides[node].content, mirror.history.acknowledged):
                    world.violated(f"{node} may continue with a copy of {vm} that is not the newest")

    def marks(self) -> None:
        """Also when a command has ended: it looks again no more."""
        for vm in filter(self._both, self.world.mirrors) if self.world.mirrored() else ():
            self.world.violated(f"both nodes could continue with {vm} alone: one is ahead, the other even")

    def believed(self, machine: Machine, facts: NodeFacts, began: float) -> None:
        """The facts that show the peer as dead must all have held at one moment."""
        if facts.stale or not facts.dead:
            return
        ends = [*[since for since, _ in machine.links][1:], self.world.clock.now]
        stood = [Links.parse(line) for (_, line), end in zip(machine.links, ends, strict=True) if end >= began]
        if not any(links and facts._replace(links=links).dead for links in stood):
            self.world.violated(f"{machine.name} takes its peer for dead, and at no time has seen it so")

    def _both(self, vm: str) -> bool:
        """The copies are equal, one is ahead and the other even. After a cut both might continue."""
        one, two = self.world.machines.values()
        return any(here.on and there.on and here.var.peek(f"ahead/{vm}") is not None and not _looks_again(here, vm)
                   and there.run.peek(f"even/{vm}") is not None and (there.run.age("alive") or 0.0) < AWAKE
                   and _unbroken(there)
                   for here, there in ((one, two), (two, one)))

    def _held(self, node: str) -> list[str]:
        """The guests with which this node may continue alone now, unless it is off or hangs."""
        machine = self.world.machines[node]
        if not machine.on or machine.life.hung:
            return []
        found: list[str] = self.world.inside(node, lambda call: self._asked(node, call))
        return found

    def _asked(self, node: str, call: SimCall) -> list[str]:
        place = load_node(call)
        facts = node_facts(place)
        if facts.dead and self._cut_off(node):
            self.world.violated(f"{node} takes its peer for dead, and is cut off itself")
        states = {vm: mirror.sides[node].drbd() for vm, mirror in self.world.mirrors.items()}
        return [vm for vm, drbd in states.items() if drbd and not drbd.connected and drbd.disk in GOOD
                and may_go_alone(facts, self._grounds(node, vm_facts(place, vm, self.world.home(vm), node=facts)))]

    def _grounds(self, node: str, vm: VmFacts) -> VmFacts:
        mark = vm.me.ahead and not _fresh(self.world.machines[node], vm.name)
        return vm._replace(me=vm.me._replace(ahead=mark))

    def _cut_off(self, node: str) -> bool:
        """Not by the peer's silence, which began no earlier."""
        return self.world.now >= self.world.held and self.switch[node] <= self.apart < self.world.now
