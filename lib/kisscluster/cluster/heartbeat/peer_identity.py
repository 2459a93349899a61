"""Identify the peer by its NICs: a replaced node's old machine or a clone of the pair has the same names and secret."""

from math import inf
from typing import Any, NamedTuple

from kisscluster.base.node_names import NETWORK_NAMES
from kisscluster.cluster.heartbeat.peer_nic import Card
from kisscluster.cluster.heartbeat.protocol import MAX_FACT_LENGTH, Payload

NETWORKS = ("storage", "production")
DUPLICATE_EXPIRY = 60.0  # seconds for which another machine is reported after its last heartbeat
MAX_OTHERS = 4  # as many as fit into one line
MAX_ECHOES = 32
MAX_RETIRED = 64
NO_DOUBT = 0.0, -inf


class Arrived(NamedTuple):
    """When the peer was last heard, and since when this node has been listening."""

    anywhere: float
    storage: float
    listening: float


def _trim(remembered: dict[Any, Any], limit: int) -> None:
    for key in list(remembered)[:-limit]:
        del remembered[key]


class Identity:
    """Distinguishes the peer's machine from others that use its name and secret."""

    def __init__(self, interval: float, deadtime: float) -> None:
        self.interval = interval
        self.deadtime = deadtime  # seconds of silence after which another machine may replace the peer
        self.recognised = ""  # the peer's latest boot id; that run may not have heard us yet
        self.replaced = False  # was it recognised only because it is on the storage link?
        self.cabled = False  # has it heard this node on the storage link?
        self.starts: dict[str, float] = {}  # unrecognised boot id: when it was first heard
        self.retired: dict[str, int] = {}  # boot id: our last seq before its successor appeared
        self.cards = {network: Card() for network in NETWORKS}
        self.sources: dict[str, bytes] = {}  # network: source MAC of the peer's frames
        self.echoes: dict[tuple[str, str], int] = {}  # (path, boot id): the seq that others echo for this node's name
        self.doubts = NO_DOUBT  # first and last evidence that another machine acts as this node
        self.others: dict[tuple[str, bytes], tuple[float, float, str]] = {}  # first and last time heard, network

    @property
    def known(self) -> set[bytes]:
        return {card.address for card in self.cards.values() if card.address}

    def is_stranger(self, sender: bytes) -> bool:
        return bool(sender and self.known) and sender not in self.known

    def is_retired(self, boot: str, echo: int) -> bool:
        """Has this run of the peer ended? It has not if it echoes a datagram sent after its successor appeared."""
        return echo <= self.retired.get(boot, -inf)

    def retire(self, boot: str, successor: str, seq: int) -> None:
        """Record that a new run of the peer is confirmed. `seq` is the last one that this node has sent."""
        self.retired[boot] = seq
        self.retired.pop(successor, None)
        _trim(self.retired, MAX_RETIRED)

    def recognise(self, now: float, payload: Payload, sender: bytes, arrived: Arrived, listened: bool) -> bool:
        """Is this a new run of the peer, and not another machine ("One machine is the peer")?

        `listened`: we have listened long enough to have noticed a real pair on the LAN.
        """
        if payload.boot == self.recognised:
            return True
        network = payload.network.partition("/")[0]
        first = self.starts.pop(payload.boot, now)
        self.starts[payload.boot] = first  # at the end, so that it is trimmed last
        _trim(self.starts, MAX_ECHOES)
        concurrent = arrived.anywhere - first >= self.deadtime  # both run at once, so they are two machines
        if network == "storage":
            accepted = sender in self.known or self._replaces(now, arrived, listened)
        else:  # the storage link goes first: a clone of the peer's disk has the same MAC on the LAN
            silent = now - max(arrived.anywhere, arrived.listening) >= 2 * self.interval
            accepted = silent and not concurrent and self._may_be_peer(payload.node, sender)
        if accepted:
            self.replaced = sender not in self.known
            self.recognised = payload.boot
            self.cabled = False
            del self.starts[payload.boot]
        elif concurrent or self.is_stranger(sender):
            self.overhear(now, payload.node, network, sender)
        return accepted

    def _replaces(self, now: float, arrived: Arrived, listened: bool) -> bool:
        """May a machine on the storage link replace the peer? It takes precedence over one seen only on the LAN."""
        silence = now - (arrived.anywhere if self.cards["storage"].address else arrived.storage)
        if not self.known:
            return silence >= 2 * self.interval
        return silence >= self.deadtime and listened and not self.is_doubtful(now)

    def _may_be_peer(self, node: str, sender: bytes) -> bool:
        """Check a sender on the LAN. UDP shows no MAC, so it counts only if no frame of the peer ever arrived there."""
        if sender:
            return not self.is_stranger(sender)
        return not self.cards["production"].address and not self.has_rival(node)

    def confirm(self, network: str, sender: bytes) -> None:
        """Record that the peer has heard this node. `sender` is the MAC of its frame, or empty for UDP."""
        self.doubts = NO_DOUBT
        self.cabled |= network == "storage"
        if not sender:
            return
        if self.replaced and sender not in self.known:
            self.cards.update({network: Card() for network in NETWORKS})
        self.replaced = False
        if self.cards[network].address != sender:
            self.cards[network] = Card(sender)
            self.others = {machine: heard for machine, heard in self.others.items() if machine[1] != sender}

    def compare(self, now: float, path: str, heard: dict[str, int], boot: str) -> None:
        """Check the echoes for this node's name. A growing seq under another boot id reveals another machine."""
        for other in heard.keys() - {boot}:
            seq = self.echoes.pop((path, other), heard[other])
            if heard[other] > seq:
                self.doubt(now)
            self.echoes[path, other] = heard[other]
        _trim(self.echoes, MAX_ECHOES)

    def doubt(self, now: float) -> None:
        """Record evidence that another machine has this node's place."""
        first = self.doubts[0] if self.is_doubtful(now) else now
        self.doubts = first, now

    def is_doubtful(self, now: float) -> bool:
        """Is this machine a clone, or was it replaced? Lasting evidence holds until the peer hears this node."""
        first, last = self.doubts
        return now - last < self.deadtime or last - first >= self.deadtime

    def overhear(self, now: float, node: str, network: str, sender: bytes) -> None:
        """Record a heartbeat that another machine sent under the name `node`."""
        first = self.others.pop((node, sender), (now,))[0]
        self.others[node, sender] = first, now, network
        _trim(self.others, MAX_OTHERS)

    def hear_namesake(self, now: float, payload: Payload, sender: bytes, is_heard: bool) -> None:
        """Record a machine with this node's name. If it hears the peer while we do not, it has our place."""
        self.overhear(now, payload.node, payload.network.partition("/")[0], sender)
        if payload.heard and not is_heard:
            self.doubt(now)

    def has_rival(self, node: str) -> bool:
        """Does another machine use this node name, and perhaps its address?"""
        return any(name == node for name, _ in self.others)

    def answering(self, node: str) -> list[Card]:
        """Return the NICs whose ARP replies count. Omit a MAC that a clone shares, once the storage link exposes it."""
        return [card for card in self.cards.values() if not self.cabled or (node, card.address) not in self.others]

    def duplicates(self, now: float) -> str:
        """Describe the other machines for the administrator, or return ""."""
        self.others = {name: heard for name, heard in self.others.items() if now - heard[1] < DUPLICATE_EXPIRY}
        framed = {node for node, sender in self.others if sender}  # UDP shows no MAC
        named = ", ".join(
            f"{sender.hex(':') or 'one whose frames do not arrive'} as {node} on the {NETWORK_NAMES[network]}"
            for (node, sender), (first, last, network) in sorted(self.others.items())
            if last - first >= self.deadtime and (sender or node not in framed)
        )
        return named[:MAX_FACT_LENGTH]  # must fit into a heartbeat
