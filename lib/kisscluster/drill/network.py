"""Test the guest's network. The guest has no driver and no IP address: QEMU sends frames for it, through its taps."""

import socket
import struct
from contextlib import ExitStack, suppress
from itertools import cycle
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.state import State, system_path
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.facts import DRILL_GUEST
from kisscluster.cluster.heartbeat import ethernet
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.drill import guest
from kisscluster.hypervisor import qemu, sockets

EVERY_TYPE, ARP, ECHO = 0x0003, b"\x08\x06", b"\x88\xb6"  # ECHO is reserved for local experiments
BROADCAST, MIN_FRAME = b"\xff" * 6, 60
ARP_REQUEST, ARP_REPLY = (struct.pack("!HHBBH", 1, 0x0800, 6, 4, operation) for operation in (1, 2))
REPEAT, MAX_FRAMES = 0.25, 2000  # seconds between requests; frames that one call reads from one socket
PEER, PING = "peer", "ping"


def _listen(interface: str, kind: int) -> socket.socket:
    listener = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK)
    try:
        listener.bind((interface, kind))
    except OSError:
        listener.close()
        raise
    return listener


def _frames(listener: socket.socket) -> list[bytes]:
    found = list[bytes]()
    with suppress(OSError):
        while len(found) < MAX_FRAMES:
            found.append(listener.recv(MIN_FRAME))
    return found


def _address(mac: str) -> bytes:
    return bytes.fromhex(mac.replace(":", ""))


def has_uplink(bridge: str) -> bool:
    """False for a bridge that connects only the guests of one node."""
    ports = State(system_path("/sys/class/net")).names(f"{bridge}/brif")
    return bool(set(ports) - set(kernel.interfaces_with("tun_flags")))


class SpanningTree(NamedTuple):
    """The bridges that run the spanning tree protocol, and how long they block a new tap. False if there is none."""

    bridges: list[str]
    seconds: float

    def __bool__(self) -> bool:
        return bool(self.bridges)

    def __str__(self) -> str:
        bridges = ", ".join(self.bridges)
        return f"spanning tree on {bridges} cuts a guest off for up to {self.seconds:g} s after each start or migration"


def spanning_tree(local: LocalNode) -> SpanningTree:
    """A new port listens for one forward delay, and learns for another. sysfs shows it in hundredths of a second."""

    def setting(bridge: str, name: str) -> int:
        return int(kernel.text_of(system_path(f"/sys/class/net/{bridge}/bridge/{name}")) or 0)

    bridges = [bridge for bridge in guest.cards(local) if setting(bridge, "stp_state")]
    return SpanningTree(bridges, max((2 * setting(bridge, "forward_delay") / 100 for bridge in bridges), default=0.0))


def arp_turns(bridges: list[str], production: str) -> list[str]:
    """The order in which the bridges send their ARP probes.

    They take turns, because a switch with ARP inspection disables a port at more than 15 a second, over all its VLANs.
    The ping address is most likely on the bridge with the node's own address, so that one gets every second turn.
    """
    others = [bridge for bridge in bridges if bridge != production]
    if production not in bridges or not others:
        return bridges
    return [bridge for other in others for bridge in (production, other)]


class Echo(ExitStack):
    """Answers the guest on each bridge while it runs on the peer. A missing bridge does not answer."""

    def __init__(self, local: LocalNode) -> None:
        super().__init__()
        self.listeners: dict[socket.socket, bytes] = {}
        for bridge, mac in guest.cards(local).items():
            with suppress(OSError):
                self.listeners[self.enter_context(_listen(bridge, int.from_bytes(ECHO, "big")))] = _address(mac)

    def answer(self) -> None:
        for listener, mac in self.listeners.items():
            if any(frame[6:12] == mac for frame in _frames(listener)):
                with suppress(OSError):
                    listener.send((mac + listener.getsockname()[4] + ECHO).ljust(MIN_FRAME, b"\0"))


class Probe(ExitStack):
    """Asks the peer's Echo and the ping address from each card. QEMU accepts only one connection for a card."""

    def __init__(self, local: LocalNode) -> None:
        super().__init__()
        self.local, self.cards, self.ping = local, guest.cards(local), socket.inet_aton(local.config.ping)
        self.links: dict[str, tuple[socket.socket, socket.socket]] = {}
        self.answers: dict[str, set[str]] = {PEER: set(), PING: set()}  # the bridges on which each has answered
        self.asked = 0.0
        turns = arp_turns(list(self.cards), ethernet.interfaces().get(local.config.me.production, ""))
        self.turns = cycle(turns)
        self.round_time = 2 * REPEAT * len(turns)  # seconds until each bridge has had a turn; poll() may come late

    def _connect(self, index: int, bridge: str) -> None:
        with suppress(OSError), ExitStack() as stack:
            sender = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK))
            listener = stack.enter_context(_listen(qemu.tap(DRILL_GUEST, index), EVERY_TYPE))
            sockets.connect(sender, guest.card_socket(self.local, index))
            self.links[bridge] = sender, listener
            self.enter_context(stack.pop_all())

    def _requests(self, mac: bytes, with_arp: bool) -> bytes:
        """An ARP probe has no sender address (RFC 5227). QEMU expects the length before each frame."""
        bodies = [ECHO, ARP + ARP_REQUEST + mac + bytes(10) + self.ping] if with_arp else [ECHO]
        frames = [(BROADCAST + mac + body).ljust(MIN_FRAME, b"\0") for body in bodies]
        return b"".join(struct.pack("!I", len(frame)) + frame for frame in frames)

    def poll(self) -> None:
        due = clock.monotonic() - self.asked >= REPEAT
        turn = ""
        if due:
            self.asked = clock.monotonic()
            turn = next(self.turns, "")
        for index, (bridge, text) in enumerate(self.cards.items()):
            if due and bridge not in self.links and self.local.run.has(Run.VM.folder(DRILL_GUEST) / f"card{index}"):
                self._connect(index, bridge)
            if bridge not in self.links:
                continue
            (sender, listener), mac = self.links[bridge], _address(text)
            for frame in _frames(listener):
                if frame[:6] == mac and frame[12:14] == ECHO:
                    self.answers[PEER].add(bridge)
                elif frame[12:22] == ARP + ARP_REPLY and frame[28:38] == self.ping + mac:
                    self.answers[PING].add(bridge)
            if due:
                with suppress(OSError):
                    sender.send(self._requests(mac, with_arp=bridge == turn))
