"""Ethernet without IP: heartbeats as raw frames, and ARP probes.

Both keep working despite an IP firewall, a lost or duplicate address, a wrong netmask or a wrong route.
"""

import fcntl
import os
import socket
import struct
import threading
from array import array
from contextlib import suppress

HEARTBEAT, ARP = 0x88B5, 0x0806  # 0x88B5 is the IEEE 802 EtherType for local use
BROADCAST = b"\xff" * 6
SIOCGIFCONF = 0x8912
IFREQ = struct.Struct("16s4x4s16x")  # struct ifreq: interface name and IPv4 address
MAX_ADDRESSES = 256
ARP_PACKET = struct.Struct("!HHBBH6s4s6s4s")  # RFC 826
REQUEST, REPLY = 1, 2
IDLE_TICKS = 4  # between two lookups of the interfaces, while the peer's frames arrive on both networks
STACK_SIZE = 256 << 10  # the default stack could get a huge page, and kc-heartbeat's memory is locked


def open_socket(kind: int, interface: str = "") -> socket.socket | None:
    """Open a packet socket for one EtherType, on one interface or on all. Return None if that fails."""
    flags = socket.SOCK_DGRAM | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK
    try:
        out = socket.socket(socket.AF_PACKET, flags, 0 if interface else socket.htons(kind))
    except OSError:
        return None
    try:
        if interface:
            out.bind((interface, kind))
    except OSError:
        out.close()
        return None
    return out


def interfaces() -> dict[str, str]:
    """Map this node's IPv4 addresses to their interfaces (netdevice(7)). It waits for the kernel's network lock."""
    buffer = array("B", bytes(IFREQ.size * MAX_ADDRESSES))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as asked:
        request = struct.pack("iL", len(buffer), buffer.buffer_info()[0])
        used = struct.unpack("iL", fcntl.ioctl(asked, SIOCGIFCONF, request))[0]
    rows = IFREQ.iter_unpack(buffer.tobytes()[:used])
    return {socket.inet_ntoa(address): os.fsdecode(name.rstrip(b"\0")).partition(":")[0] for name, address in rows}


def index_of(interface: str) -> int:
    try:
        return socket.if_nametoindex(interface)
    except OSError:
        return 0


class InterfaceLookup:
    """Calls interfaces() in a thread. `latest` is the last result.

    A driver can hold the network lock for seconds just when the peer dies (docs/dev/platform.md, "The network lock").
    """

    def __init__(self) -> None:
        self.latest = interfaces()
        self.wanted = threading.Event()
        usual = threading.stack_size(STACK_SIZE)
        # It keeps the real-time priority, because the loop waits while this thread has the interpreter's lock
        threading.Thread(target=self._serve, daemon=True).start()
        threading.stack_size(usual)

    def refresh(self) -> None:
        self.wanted.set()

    def _serve(self) -> None:
        while self.wanted.wait():
            self.wanted.clear()
            with suppress(OSError):
                self.latest = interfaces()


class Frames:
    """Heartbeats as Ethernet frames on both networks.

    A network's interface is the one with this node's address. If the address is lost, it is the interface that had it
    last, or else the one on which the peer's frames for that network arrive.
    """

    def __init__(self, addresses: dict[str, str]) -> None:
        self.addresses = addresses
        self.interfaces: dict[str, str] = {}
        self.there: set[str] = set()  # networks on which this node currently has its address
        self.peers: dict[str, bytes] = {}  # network: the peer's MAC
        self.socket = open_socket(HEARTBEAT)
        self.lookup = InterfaceLookup()
        self.heard: set[str] = set()  # networks whose frames have arrived since the last tick
        self.ticks = 0

    def fileno(self) -> int:
        return self.socket.fileno() if self.socket else -1

    def find(self) -> None:
        """Take the last lookup's result, without waiting. Call it at each tick."""
        found = self.lookup.latest
        self.there = {network for network, own in self.addresses.items() if own in found}
        self.interfaces |= {network: found[self.addresses[network]] for network in self.there}
        self.ticks += 1
        if self.ticks % IDLE_TICKS == 0 or not self.heard.issuperset(self.addresses):
            self.lookup.refresh()
        self.heard.clear()

    def send(self, network: str, datagram: bytes, everybody: bool) -> None:
        """Send to the peer's MAC if it is known, otherwise broadcast. Raises OSError."""
        target = BROADCAST if everybody else self.peers.get(network, BROADCAST)
        if self.socket and network in self.interfaces:
            self.socket.sendto(datagram, (self.interfaces[network], HEARTBEAT, 0, 0, target))

    def receive(self) -> tuple[bytes, str, bytes]:
        """Return the datagram, the receiving interface and the sender's MAC. Raises BlockingIOError."""
        assert self.socket
        datagram, (interface, _, _, _, sender) = self.socket.recvfrom(2048)
        return datagram, interface, sender

    def is_there(self, network: str, interface: str) -> bool:
        """Is `interface` the right one for frames of this network? If so, the network counts as heard."""
        is_right = self.interfaces.setdefault(network, interface) == interface
        if is_right:
            self.heard.add(network)
        return is_right


class ArpProbe:
    """Probes the peer's address by ARP. The peer's kernel replies even if its programs have failed.

    Requests always carry a sender address. Without one, a booting peer would see an address conflict and leave its own
    address unconfigured (RFC 5227).
    """

    def __init__(self, interface: str, address: str, owner: bytes | None) -> None:
        self.address, self.owner, self.asked = address, owner, 0.0
        self.interface = interface
        self.index = index_of(interface)
        self.socket = open_socket(ARP, interface)

    def has_moved(self, interface: str | None) -> bool:
        """Has the network moved to another interface, or was its interface recreated?"""
        return interface != self.interface or index_of(interface) != self.index

    def fileno(self) -> int:
        return self.socket.fileno() if self.socket else -1

    def ask(self, now: float, own: str) -> None:
        """Send a request from our address `own`, ignoring send errors.

        If we have lost that address, another machine may have it now, so the request must go to the peer alone.
        """
        if self.socket is None:
            return
        mine, target = self.socket.getsockname()[4], socket.inet_aton(self.address)
        request = ARP_PACKET.pack(1, 0x0800, 6, 4, REQUEST, mine, socket.inet_aton(own), bytes(6), target)
        with suppress(OSError):
            self.socket.sendto(request, (self.interface, ARP, 0, 0, self.owner or BROADCAST))
            self.asked = now

    def answered(self, limit: int) -> float | None:
        """Read up to `limit` packets. If the peer has replied, return the time of our request."""
        for _ in range(limit):
            try:
                packet = self.socket.recv(ARP_PACKET.size) if self.socket else b""
            except OSError:
                break
            if len(packet) == ARP_PACKET.size:
                *_, kind, sender, address, _, _ = ARP_PACKET.unpack(packet)
                if (kind, address) == (REPLY, socket.inet_aton(self.address)) and self.owner in (None, sender):
                    return self.asked
        return None

    def close(self) -> None:
        if self.socket:
            self.socket.close()
