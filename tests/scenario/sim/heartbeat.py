"""kc-heartbeat on a simulated machine: the real daemon, with wires for sockets."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from kisscluster.cluster.heartbeat.daemon import Daemon
from kisscluster.cluster.heartbeat.sockets import System
from tests.scenario.language import NETWORKS
from tests.scenario.sim.clock import Task

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine

MOST_QUEUED = 200


class Selector:
    """What a selector waits for: somebody put something into one of its queues."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.known: list[Any] = []
        self.queues: dict[int, tuple[deque[Any], str]] = {}
        self.sleeper: Task | None = None

    def number(self, endpoint: Any) -> int:
        """As a file descriptor."""
        if endpoint not in self.known:
            self.known.append(endpoint)
        return self.known.index(endpoint)

    def register(self, endpoint: Any, _events: int, data: str) -> None:
        number = endpoint if isinstance(endpoint, int) else self.number(endpoint)
        self.queues[number] = (self.known[number].queue, data)

    def unregister(self, number: int) -> None:
        del self.queues[number]

    def ring(self) -> None:
        sleeper, self.sleeper = self.sleeper, None
        if sleeper:
            self.machine.clock.after(0, sleeper.life, sleeper.resume, None)

    def ready(self) -> list[tuple[SimpleNamespace, int]]:
        return [(SimpleNamespace(data=data), 1) for queue, data in self.queues.values() if queue]

    def select(self, timeout: float) -> list[tuple[SimpleNamespace, int]]:
        found = self.ready()
        if found:
            return found
        clock, task = self.machine.clock, self.machine.clock_task()
        self.sleeper = task
        timer = clock.after(timeout, task.life, self.ring)
        clock.wait()
        timer.cancel()
        return self.ready()


class Endpoint:
    """A socket on one of the networks."""

    def __init__(self, machine: Machine, network: str = "") -> None:
        self.machine, self.network = machine, network
        self.queue: deque[Any] = deque(maxlen=MOST_QUEUED)

    def fileno(self) -> int:
        number: int = self.machine.bell.number(self)
        return number

    def next(self) -> Any:
        if not self.queue:
            raise BlockingIOError
        return self.queue.popleft()

    def when_answered(self, answer: Any) -> Callable[[], None]:
        """Puts it into the queue, unless the daemon that asked has ended."""
        life, bell = self.machine.life, self.machine.bell

        def arrives() -> None:
            if not life.over and self.machine.bell is bell:
                self.queue.append(answer)
                bell.ring()
        return arrives


class Socket(Endpoint):
    """UDP."""

    def recvfrom(self, _: int) -> tuple[bytes, tuple[str, int]]:
        found: tuple[bytes, tuple[str, int]] = self.next()
        return found

    def sendto(self, datagram: bytes, address: tuple[str, int]) -> None:
        machine = self.machine
        sender = (machine.config.me._asdict()[self.network], machine.config.port)
        if machine.world.old:
            machine.world.old.hear(machine, self.network, datagram)
        machine.world.networks.send(machine.name, machine.peer, self.network,
                                 lambda: machine.world.machines[machine.peer].arrived(self.network, datagram, sender))


class Frames(Endpoint):
    """cluster/heartbeat/ethernet.py's Frames over the wires; an interface is called like its network."""

    def __init__(self, machine: Machine) -> None:
        super().__init__(machine)
        self.interfaces = {network: network for network in NETWORKS}
        self.there = {*NETWORKS}
        self.peers: dict[str, bytes] = {}

    def find(self) -> None:
        pass

    def is_there(self, network: str, interface: str) -> bool:
        return network == interface

    def receive(self) -> tuple[bytes, str, bytes]:
        found: tuple[bytes, str, bytes] = self.next()
        return found

    def send(self, network: str, datagram: bytes, _: bool) -> None:
        machine = self.machine
        card = f"{machine.name}{network[0]}".encode()
        frame = (datagram, network, card)
        if machine.world.old:
            machine.world.old.hear(machine, network, datagram, card)
        machine.world.networks.send(machine.name, machine.peer, network,
                                 lambda: machine.world.machines[machine.peer].framed(frame), ip=False)


class ArpProbe(Endpoint):
    """cluster/heartbeat/ethernet.py's ArpProbe over the wires."""

    def __init__(self, machine: Machine, interface: str) -> None:
        super().__init__(machine, interface)
        self.interface, self.owner = interface, b"peer"

    def has_moved(self, interface: str) -> bool:
        return interface != self.interface

    def ask(self, now: float, _: str) -> None:
        self.machine.world.networks.ask(self.machine.name, self.machine.peer, self.network, self.when_answered(now))

    def answered(self, _: int) -> float | None:
        return self.queue.popleft() if self.queue else None

    def close(self) -> None:
        self.queue.clear()


class Pinger(Endpoint):
    """cluster/heartbeat/ping.py's Pinger over the wires."""

    def ask(self, _: str, now: float) -> None:
        self.machine.world.networks.ping(self.machine.name, self.when_answered(now))

    def answers(self, most: int) -> list[float]:
        return [self.queue.popleft() for _ in range(min(most, len(self.queue)))]


class SimDaemon(Daemon):
    """The real loop."""

    def _log(self, line: str, detail: str = "") -> bool:
        return True


def system(machine: Machine) -> System:
    """What is opened there."""
    bell = machine.bell
    out = System(
        selector=lambda: bell,
        socket=lambda address, port, peer: Socket(machine, machine.network_of(address)),
        frames=lambda addresses: Frames(machine),
        pinger=lambda address, identity: Pinger(machine, machine.network_of(address)),
        arp_probe=lambda interface, address, owner: ArpProbe(machine, interface),
        token=lambda size: machine.world.token(),
        began=machine.began, reset=machine.reset)
    if machine.world.unsigned:
        return out._replace(seal=lambda key, payload: payload, unseal=lambda key, datagram: datagram)
    return out


def run(machine: Machine) -> int:
    """The process kc-heartbeat."""
    machine.bell = Selector(machine)
    machine.daemon = SimDaemon(machine.config, b"secret", machine.run, machine.var, system(machine))
    machine.daemon.forever()
    return 0
