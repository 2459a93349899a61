"""The sockets of kc-heartbeat. The simulator supplies its own."""

import secrets
import selectors
import socket
import struct
from array import array
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from kisscluster.cluster.heartbeat.ethernet import ArpProbe, Frames
from kisscluster.cluster.heartbeat.ping import NETWORK_CONTROL, Pinger
from kisscluster.cluster.heartbeat.protocol import Payload, seal, unseal

IP_FREEBIND = 15  # bind before the address exists: an interface may appear late (ip(7))
SO_ATTACH_FILTER = 26


def only_from(address: str, port: int) -> bytes:
    """Build a BPF filter that drops UDP from other senders. At real-time priority a flood would take most of a CPU."""
    word, half, equal, result = 0x20, 0x28, 0x15, 0x06  # opcodes: load 32 bits, load 16, compare, return
    sender, source = 0xFFF00000 + 12, 0  # offsets in the IP header (SKF_NET_OFF) and in the UDP header
    wanted = int.from_bytes(socket.inet_aton(address), "big")
    steps = [(word, 0, 0, sender), (equal, 0, 3, wanted), (half, 0, 0, source), (equal, 0, 1, port)]
    return b"".join(struct.pack("HBBI", *step) for step in [*steps, (result, 0, 0, 0xFFFF), (result, 0, 0, 0)])


def open_udp(address: str, port: int, peer: str) -> socket.socket:
    """Open a UDP socket that receives only from the peer. `address` need not be configured yet."""
    out = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK)
    out.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
    out.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, NETWORK_CONTROL)
    steps = array("B", only_from(peer, port))
    with suppress(OSError):  # without the filter, the daemon drops other senders itself
        out.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HL", len(steps) // 8, steps.buffer_info()[0]))
    out.bind((address, port))
    return out


class System(NamedTuple):
    """Factories for everything that the daemon takes from the operating system."""

    selector: Callable[[], Any] = selectors.DefaultSelector
    socket: Callable[[str, int, str], Any] = open_udp
    frames: Callable[[dict[str, str]], Frames] = Frames
    pinger: Callable[[str, int], Pinger] = Pinger
    arp_probe: Callable[[str, str, bytes | None], ArpProbe] = ArpProbe
    token: Callable[[int], str] = secrets.token_hex  # makes the boot id
    began: float = 0.0  # when this machine's kernel started, in CLOCK_BOOTTIME
    reset: Callable[[], object] | None = None  # resets this machine, if the daemon may
    seal: Callable[[bytes, Payload], Any] = seal
    unseal: Callable[[bytes, Any], Payload | None] = unseal


REAL = System()
