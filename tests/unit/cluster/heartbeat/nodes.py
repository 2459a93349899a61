"""kc-heartbeat's liveness on a virtual clock: two nodes with their networks, and one node with its state files."""

from __future__ import annotations

from pathlib import Path

from kisscluster import VERSION
from kisscluster.base.state import State
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.heartbeat.exchange_facts import FactExchange
from kisscluster.cluster.heartbeat.liveness import Liveness, Times
from kisscluster.cluster.heartbeat.protocol import Payload
from tests.unit.facts import EVEN

TIMES = Times(interval=0.5, deadtime=3.0, settle=5.0)
LASTING = {"local/interval": "0.5", "local/version": VERSION}


class NodeWithFiles:
    """The liveness and the state files of node1. The test plays its peer."""

    def __init__(self, base: Path) -> None:
        self.run, self.state = State(str(base / "run")), State(str(base / "lib"))
        self.kernel = {"web1": EVEN}
        self.liveness = Liveness(0.0, Times(0.5, 3.0, 1.0), "demo", ("node1", "node2"), "a" * 32)
        self.exchange = self.start()
        self.now, self.seq = 0.0, 0

    def start(self) -> FactExchange:
        return FactExchange(self.run, self.state, True, lambda: {
            name: drbd for name, line in self.kernel.items() if (drbd := Drbd.parse(line))})

    def round(self, **facts: str) -> set[str]:
        """Receive these facts from a peer that has acknowledged everything, then run one round."""
        self.now += 0.5
        self.seq += 1
        self.liveness.note_fencing(self.now, self.exchange.fencing_ends())
        received = LASTING | {name.replace("_", "/"): value for name, value in facts.items()}
        self.liveness.receive(self.now, "storage", Payload(
            "demo", "node2", "storage", "b" * 32, self.seq, {"a" * 32: self.liveness.seq}, received))
        found = self.exchange.local(self.liveness)
        self.liveness.loop(self.now, found)
        local = self.exchange.mark(self.liveness, found)
        changed = self.exchange.publish(self.now, self.liveness, local, {})
        self.liveness.speak(self.now, local)
        return changed


class TwoNodes:
    """The liveness of both nodes, and the networks between them."""

    def __init__(self) -> None:
        self.now = 100.0
        self.nodes = {"node1": self.start("node1", "node2", "a" * 32), "node2": self.start("node2", "node1", "b" * 32)}
        self.local: dict[str, dict[str, str]] = {"node1": {}, "node2": {}}
        self.lasting = {name: dict(LASTING) for name in self.nodes}  # what the daemon adds to those
        self.cut: set[tuple[str, str]] = set()               # (sender, network)
        self.switch = True
        self.unanswered: set[str] = set()                    # whose pings the switch does not get
        self.wire: list[Payload] = []

    @classmethod
    def healthy(cls) -> TwoNodes:
        pair = cls()
        pair.step(6)
        return pair

    def part(self) -> None:
        self.cut = {(name, network) for name in self.nodes for network in ("storage", "production")}

    def start(self, me: str, peer: str, boot: str) -> Liveness:
        return Liveness(self.now, TIMES, "demo", (me, peer), boot)

    def step(self, seconds: float = 0.5, stalled: str = "", tick: float = 0.5) -> None:
        """At each tick both nodes loop, ping and send. The node `stalled` does nothing."""
        for _ in range(round(seconds / tick)):
            self.now += tick
            for name, liveness in self.nodes.items():
                if name != stalled:
                    liveness.loop(self.now, self.local[name])
                    if self.switch and name not in self.unanswered:
                        liveness.answered(self.now, "switch", self.now)
                        liveness.answered(self.now, "switch", self.now + 0.001)
            for name in self.nodes:
                if name != stalled:
                    self.send(name)

    def send(self, name: str) -> None:
        other = "node2" if name == "node1" else "node1"
        for payload in self.nodes[name].speak(self.now, self.lasting[name] | self.local[name]):
            self.wire.append(payload)
            network, frame, _ = payload.network.partition("/")
            if (name, network) not in self.cut:
                card = self.nodes[other].cards[network].address
                self.nodes[other].receive(self.now, payload.network, payload, card if card and frame else b"")

    def links(self, name: str) -> str:
        """The names of the links that are up, and of the conditions that hold."""
        fields = str(self.nodes[name].links(self.now)).split()
        return " ".join(field.partition("=")[0] for field in fields if field.endswith(("=up", "=yes")))
