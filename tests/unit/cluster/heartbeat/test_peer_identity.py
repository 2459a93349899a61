"""Only one machine is the peer, even if others have the pair's names and secret."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from kisscluster.cluster.heartbeat.liveness import Liveness
from kisscluster.cluster.heartbeat.peer_nic import Card
from kisscluster.cluster.heartbeat.protocol import Payload
from tests.unit.cluster.heartbeat.nodes import TIMES

PEER = {"node1": "node2", "node2": "node1"}


class Machine:
    """A machine named node1 or node2, with a card for the storage link and one for the LAN."""

    def __init__(self, node: str, number: int, cable: str = "", knows: Machine | None = None) -> None:
        self.node, self.number, self.cable = node, number, cable
        self.on, self.lan, self.frames, self.starts = True, True, True, 0
        self.original = number  # a copy of a disk brings the address of its bridge along
        self.cards = {network: Card(knows.mac(network)) for network in ("storage", "production")} if knows else {}

    def mac(self, network: str) -> bytes:
        return bytes([2, 0, 0, 0, len(network), self.number if network == "storage" else self.original])

    def start(self, now: float) -> None:
        self.starts += 1
        boot = f"{self.number:x}{self.starts:x}" * 16
        self.liveness = Liveness(now, TIMES, "demo", (self.node, PEER[self.node]), boot)
        self.liveness.cards.update(self.cards)


class Lan:
    """Any number of machines on one LAN. `pair`: the two that have been in contact for long."""

    def __init__(self, filters: bool = False) -> None:
        self.now = 100.0
        self.machines: list[Machine] = []
        self.filters = filters  # the LAN passes IP alone
        self.pair = [self.add(Machine(node, number, "cable")) for number, node in enumerate(PEER, 1)]
        self.step(6)
        assert all(machine.liveness.links(self.now).production for machine in self.pair)

    def add(self, machine: Machine) -> Machine:
        machine.start(self.now)
        self.machines.append(machine)
        return machine

    def step(self, seconds: float, check: Callable[[], object] = lambda: True) -> None:
        for _ in range(round(seconds / 0.5)):
            self.now += 0.5
            working = [machine for machine in self.machines if machine.on]
            for machine in working:
                if machine.lan:
                    machine.liveness.answered(self.now, "switch", self.now)
                    machine.liveness.answered(self.now, "switch", self.now + 0.001)
                machine.liveness.loop(self.now, {})
            for machine in working:
                machine.liveness.identity.duplicates(self.now)
                for payload in machine.liveness.speak(self.now, {}):
                    self.carry(machine, payload)
            assert check()

    def carry(self, sender: Machine, payload: Payload) -> None:
        """Deliver as the daemon does: UDP to an address, frames to the peer's card or else to all."""
        network, frame, _ = payload.network.partition("/")
        broadcast = payload.first == payload.end or not sender.liveness.arrives(self.now, payload.network)
        target = None if broadcast else sender.liveness.identity.sources.get(network)
        filtered = network == "production" and self.filters
        if frame and (filtered or not sender.frames):
            return
        for machine in self.machines:
            joined = machine.cable == sender.cable != "" if network == "storage" else machine.lan and sender.lan
            if machine is sender or not machine.on or not joined:
                continue
            liveness = machine.liveness
            if not frame:
                if machine.node == PEER[sender.node]:
                    liveness.receive(self.now, payload.network, payload)
            elif target in (None, machine.mac(network)):
                if machine.node == sender.node:
                    liveness.identity.hear_namesake(self.now, payload, sender.mac(network), bool(liveness.peer_boot))
                else:
                    liveness.receive(self.now, payload.network, payload, sender.mac(network))

    def is_pair(self) -> bool:
        links = [machine.liveness.links(self.now) for machine in self.pair]
        return all(each.storage and each.production and each.unbroken and each.member for each in links)


@pytest.fixture
def lan() -> Lan:
    return Lan()


def is_idle(machine: Machine, lan: Lan) -> bool:
    """Is it still starting, or does it know that it is no member of the pair?"""
    links = machine.liveness.links(lan.now)
    return not (links.storage or links.production) and (links.starting or not links.member)


def is_named(machine: Machine, other: Machine, lan: Lan) -> bool:
    return f"{other.mac('production').hex(':')} as {other.node} on" in machine.liveness.identity.duplicates(lan.now)


@pytest.mark.parametrize("dead", [0, 1])
def test_old_machine_of_a_replaced_node_stays_idle_and_is_reported(lan: Lan, dead: int) -> None:
    old = lan.add(Machine("node2", 3, knows=lan.pair[0]))
    lan.step(10, check=lambda: lan.is_pair() and is_idle(old, lan))
    assert all(is_named(machine, old, lan) for machine in lan.pair)
    lan.pair[dead].on = False
    lan.step(10, check=lambda: is_idle(old, lan))
    links = lan.pair[1 - dead].liveness.links(lan.now)
    assert links.member and links.ping and not (links.storage or links.production or links.trace)


def test_replaced_machine_that_returns_stays_idle_even_while_the_other_node_is_off(lan: Lan) -> None:
    """No peer is there to report which machine it accepts as that node."""
    lan.pair[0].on = False
    lan.step(10)
    old = lan.add(Machine("node2", 3, knows=lan.pair[0]))
    lan.step(30, check=lambda: is_idle(old, lan))
    links = lan.pair[1].liveness.links(lan.now)
    assert links.member and links.ping and not (links.storage or links.production)


def test_both_nodes_can_be_replaced_in_turn_once_an_old_machine_with_the_same_name_is_off(lan: Lan) -> None:
    old = lan.add(Machine("node2", 3, knows=lan.pair[0]))
    lan.pair[1].on = False
    lan.step(10)
    lan.pair[1] = lan.add(Machine("node2", 4, "cable"))
    lan.step(10)
    old.on = False
    lan.step(20)
    assert lan.is_pair()
    lan.pair[0].on = False
    lan.step(10)
    lan.pair[0] = lan.add(Machine("node1", 5, "cable"))
    lan.step(5)
    assert lan.is_pair()


def test_clones_of_both_nodes_on_the_same_lan_stay_idle_and_are_reported(lan: Lan) -> None:
    copies = [lan.add(Machine(machine.node, 3 + i, "copy", lan.pair[1 - i])) for i, machine in enumerate(lan.pair)]
    lan.step(10, check=lambda: lan.is_pair() and all(is_idle(copy, lan) for copy in copies))
    assert all(is_named(machine, copy, lan) for machine in lan.pair for copy in copies)
    lan.pair[0].on = False
    lan.step(10, check=lambda: all(is_idle(copy, lan) for copy in copies))
    links = lan.pair[1].liveness.links(lan.now)
    assert links.member and not (links.storage or links.production or links.trace)


def test_clones_of_both_nodes_stay_idle_if_their_lan_comes_up_late(lan: Lan) -> None:
    """A switch may forward nothing for half a minute after a plug is in."""
    copies = [lan.add(Machine(machine.node, 3 + i, "copy", lan.pair[1 - i])) for i, machine in enumerate(lan.pair)]
    for copy in copies:
        copy.lan = False
    lan.step(30)
    assert not any(copy.liveness.alive(lan.now) for copy in copies)
    for copy in copies:
        copy.lan = True
    lan.step(10, check=lambda: lan.is_pair() and all(is_idle(copy, lan) for copy in copies))


def test_pair_forms_again_when_both_nodes_move_to_new_machines(lan: Lan) -> None:
    """Their disks were moved, and each knows the other's old cards."""
    for machine in lan.pair:
        machine.on = False
    lan.pair = [lan.add(Machine(machine.node, 3 + i, "new", lan.pair[1 - i])) for i, machine in enumerate(lan.pair)]
    lan.step(5, check=lambda: all(links.starting or links.trace for links in
                                  (machine.liveness.links(lan.now) for machine in lan.pair)))
    assert lan.is_pair()
    assert not any(machine.liveness.identity.duplicates(lan.now) for machine in lan.pair)


@pytest.mark.parametrize("knows", [True, False])
def test_replacement_machine_is_accepted_at_once(lan: Lan, knows: bool) -> None:
    """That needs no new secret, and works with the old machine's disks or with new ones."""
    lan.pair[1].on = False
    lan.step(10)
    lan.pair[1] = lan.add(Machine("node2", 3, "cable", lan.pair[0] if knows else None))
    lan.step(1.5)
    assert lan.is_pair()
    lan.step(10, check=lan.is_pair)
    assert not lan.pair[0].liveness.identity.duplicates(lan.now)


@pytest.mark.parametrize("beside", [True, False])
def test_restarted_node_is_accepted_at_once_even_beside_an_old_machine_with_the_same_name(
        lan: Lan, beside: bool) -> None:
    if beside:
        lan.add(Machine("node2", 3, knows=lan.pair[0]))
        lan.step(10)
    for machine in lan.pair:
        machine.cards = dict(machine.liveness.cards)
        machine.start(lan.now)
        lan.step(1)
        lan.step(10, check=lan.is_pair)


def test_machine_that_was_replaced_while_running_is_not_accepted_again(lan: Lan) -> None:
    """Its cables were moved to the new machine. Later it gets another cable to the LAN."""
    old, lan.pair[1] = lan.pair[1], lan.add(Machine("node2", 3, "cable", lan.pair[0]))
    old.cable, old.lan = "", False
    lan.step(10)
    assert lan.is_pair()
    old.lan = True
    lan.step(10, check=lan.is_pair)
    assert is_named(lan.pair[0], old, lan) and not old.liveness.alive(lan.now)


def restart(lan: Lan, machine: Machine) -> None:
    """Restart kc-heartbeat, which remembers the peer's cards."""
    machine.cards = dict(machine.liveness.cards)
    machine.start(lan.now)


def clone(lan: Lan) -> Machine:
    """A copy of node2's disk in another machine with a LAN cable; its packets arrive first."""
    copy = Machine("node2", 3, knows=lan.pair[0])
    copy.original = lan.pair[1].number
    copy.start(lan.now)
    lan.machines.insert(0, copy)
    return copy


@pytest.mark.parametrize("dead", [0, 1])
def test_clone_of_a_node_with_the_same_mac_address_stays_idle(lan: Lan, dead: int) -> None:
    copy = clone(lan)
    lan.step(10, check=lambda: lan.is_pair() and is_idle(copy, lan))
    assert all(is_named(machine, copy, lan) for machine in lan.pair)
    lan.pair[dead].on = False
    survivor = lan.pair[1 - dead].liveness
    lan.step(10, check=lambda: is_idle(copy, lan))
    if dead:
        survivor.answered(lan.now, "production", lan.now)  # the copy answers ARP in its place
    links = survivor.links(lan.now)
    assert links.member and links.ping and not (links.storage or links.production or links.trace)


@pytest.mark.parametrize("keeps_cards", [True, False])
def test_starting_node_takes_the_machine_on_the_storage_link_as_its_peer_not_a_clone(
        lan: Lan, keeps_cards: bool) -> None:
    copy = clone(lan)
    lan.step(10)
    if keeps_cards:
        restart(lan, lan.pair[0])
    else:
        lan.pair[0].start(lan.now)
    lan.step(10, check=lambda: is_idle(copy, lan))
    assert lan.is_pair()


@pytest.mark.parametrize("same_address", [True, False])
def test_node_switches_from_a_clone_to_its_real_peer_when_the_storage_link_returns(
        lan: Lan, same_address: bool) -> None:
    """The real node had no cables when the other machine appeared, and node1 could not distinguish them."""
    first, real = lan.pair
    real.cable, real.lan = "", False
    if same_address:
        other = clone(lan)
    else:
        first.start(lan.now)
        other = lan.add(Machine("node2", 3, knows=first))
    lan.step(10)
    assert first.liveness.peer_boot == other.liveness.boot
    real.cable, real.lan = "cable", True
    lan.step(15)
    assert lan.is_pair() and first.liveness.peer_boot == real.liveness.boot and is_named(first, other, lan)


def test_real_peer_that_was_mistaken_for_a_clone_is_not_declared_dead(lan: Lan) -> None:
    """The storage link is down, and the copy appeared first."""
    first, real = lan.pair
    real.on, real.cable = False, ""
    copy = clone(lan)
    lan.step(10)
    real.on = True
    restart(lan, real)
    lan.step(10)
    copy.on = False
    lan.step(20)
    first.liveness.answered(lan.now, "production", lan.now)
    assert first.liveness.trace(lan.now)
    restart(lan, real)
    lan.step(3)
    assert first.liveness.alive(lan.now) and real.liveness.member(lan.now)


def test_last_running_node_stays_active_when_it_restarts_beside_the_machine_it_replaced(lan: Lan) -> None:
    old = lan.add(Machine("node2", 3, knows=lan.pair[0]))
    lan.step(20)
    lan.pair[0].on = False
    lan.step(20)
    restart(lan, lan.pair[1])
    lan.step(20, check=lambda: is_idle(old, lan) and lan.pair[1].liveness.member(lan.now))


@pytest.mark.parametrize("filters", [True, False])
def test_peer_that_restarts_without_the_storage_link_is_not_taken_for_a_clone(filters: bool) -> None:
    lan = Lan(filters)
    for machine in lan.pair:
        machine.cable = ""
    for machine in lan.pair * 3:
        restart(lan, machine)
        lan.step(2.5)
        assert all(one.liveness.links(lan.now).production for one in lan.pair)
        assert not any(one.liveness.identity.others for one in lan.pair)


def test_second_machine_with_the_peers_name_and_no_frames_is_reported(lan: Lan) -> None:
    lan.add(Machine("node2", 3)).frames = False
    lan.step(10, check=lan.is_pair)
    found = lan.pair[0].liveness.identity.duplicates(lan.now)
    assert found == "one whose frames do not arrive as node2 on the LAN"
