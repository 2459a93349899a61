"""The two networks, with their faults and delays."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from tests.scenario.language import NETWORKS, NODES
from tests.scenario.sim.clock import Clock

LATENCY = 0.0003  # seconds
DRBD_PATIENCE = 0.5  # seconds that DRBD waits for the answer to its ping (ping-timeout, docs/dev/drbd.md, "Detection")


@dataclass
class Port:
    """One interface of a node, and what its cable does to packets."""

    carrier: bool = True
    lost_in: bool = False
    lost_out: bool = False
    filter_in: bool = False  # a firewall on the node drops all IP from its peer there
    filter_out: bool = False
    address: bool = True  # has the interface its IPv4 address?
    card: bool = False  # does the network card answer ARP by itself, also while the machine is off?
    delay: float = 0.0
    twice: bool = False
    shuffled: bool = False
    narrow: bool = False  # for the memory of a guest that moves


@dataclass
class Noise:
    """What the ping address does to its replies. 0 is none of it."""

    lost: float = 0.0  # percent
    late: float = 0.0  # seconds, at most
    limit: float = 0.0  # replies in any second, to both nodes together
    replies: list[float] = field(default_factory=list)

    def delay(self, now: float, rng: random.Random) -> float | None:
        """None if there is no reply."""
        self.replies = [time for time in self.replies if now - time < 1]
        if 0 < self.limit <= len(self.replies) or (self.lost and rng.uniform(0, 100) < self.lost):
            return None
        self.replies.append(now)
        return rng.uniform(0, self.late) if self.late else 0.0


@dataclass
class Networks:
    """What lies between the machines."""

    clock: Clock
    rng: random.Random
    answers: Callable[[str], bool]  # is that node's kernel running?
    ports: dict[tuple[str, str], Port] = field(
        default_factory=lambda: {(node, network): Port() for node in NODES for network in NETWORKS})
    switch: bool = True
    ping_address: bool = True
    noise: Noise = field(default_factory=Noise)
    parted: bool = False  # do the switch's two ports not hear each other?
    lag: float = 0.0  # a random share of it is added to every packet
    unlinked: set[tuple[str, str]] = field(default_factory=set)  # (node, network): its card has no link in a boot
    losses: Counter[tuple[str, str]] = field(default_factory=Counter)  # of the carrier, as that node's kernel counts

    def lose_carrier(self, node: str, network: str) -> None:
        """Both ends of the storage cable see it."""
        self.losses.update((end, network) for end in (NODES if network == "storage" else (node,)))

    def path(self, source: str, target: str, network: str) -> bool:
        """Does a frame get from one node to the other now, if both run?"""
        if (source, network) in self.unlinked or (target, network) in self.unlinked:
            return False
        out, into = self.ports[source, network], self.ports[target, network]
        good = out.carrier and into.carrier and not out.lost_out and not into.lost_in
        return good and (network == "storage" or (self.switch and not self.parted))

    def ip(self, source: str, target: str, network: str) -> bool:
        """Does a packet of IP?"""
        out, into = self.ports[source, network], self.ports[target, network]
        passes = out.address and into.address and not out.filter_out and not into.filter_in
        return passes and self.path(source, target, network)

    def drbd_lives(self) -> bool:
        """Could DRBD's connection live?"""
        there_and_back = 2 * sum(self.ports[node, "storage"].delay for node in NODES)
        return there_and_back < DRBD_PATIENCE and all(self.ip(NODES[i], NODES[1 - i], "storage") for i in (0, 1))

    def delayed(self, network: str) -> float:
        """What both nodes' ports add to every packet's way."""
        return sum(self.ports[node, network].delay for node in NODES)

    def both_ways(self, network: str) -> bool:
        """Could the nodes talk there, at least by frames?"""
        return all(self.path(NODES[i], NODES[1 - i], network) for i in (0, 1))

    def hear_each_other(self, network: str) -> bool:
        """Could they, while it counts?"""
        return self.both_ways(network) and self.delayed(network) < 1

    def reaches_switch(self, node: str) -> bool:
        """Would a ping be answered?"""
        port = self.ports[node, "production"]
        passes = port.carrier and port.address and not port.lost_in and not port.lost_out
        return self.switch and self.ping_address and passes and (node, "production") not in self.unlinked

    def answered_in_time(self, node: str) -> bool:
        """Does that node know of the answer while it counts?"""
        return self.reaches_switch(node) and self.ports[node, "production"].delay < 1

    def lateness(self, *ports: Port) -> float:
        late = LATENCY + sum(port.delay for port in ports)
        late += sum(self.rng.uniform(0, 0.4) for port in ports if port.shuffled)
        return late + (self.rng.random() * self.lag if self.lag else 0.0)

    def send(self, source: str, target: str, network: str, deliver: Callable[[], object], ip: bool = True) -> None:
        """A datagram or a frame; it may be lost, late, doubled, or overtake another."""
        if not (self.ip if ip else self.path)(source, target, network):
            return
        ports = self.ports[source, network], self.ports[target, network]
        for _ in range(2 if any(port.twice for port in ports) else 1):
            self.clock.after(self.lateness(*ports), None, deliver)

    def ping(self, source: str, answer: Callable[[], object]) -> None:
        """A ping of the switch, and its way back."""
        if self.reaches_switch(source) and (delay := self.noise.delay(self.clock.now, self.rng)) is not None:
            self.clock.after(delay + 2 * self.lateness(self.ports[source, "production"]), None, answer)

    def ask(self, source: str, target: str, network: str, answer: Callable[[], object]) -> None:
        """An ARP request. The peer's kernel answers if it has the address."""
        if self.path(source, target, network):
            late = self.lateness(self.ports[source, network], self.ports[target, network])
            self.clock.after(late, None, self._reply, source, target, network, answer)

    def _reply(self, source: str, target: str, network: str, answer: Callable[[], object]) -> None:
        port = self.ports[target, network]
        if (self.answers(target) and port.address) or port.card:
            self.send(target, source, network, answer, ip=False)
