"""Non-blocking pings with icmplib."""

from socket import MSG_DONTWAIT
from struct import Struct

from icmplib import ICMPLibError, ICMPRequest, ICMPv4Socket

MAX_OUTSTANDING = 64
NETWORK_CONTROL = 0xC0  # the traffic class CS6, which a busy switch may serve first
ECHO_REPLY, HEADER = 0, Struct("!B3xHH")  # ICMP (RFC 792): type, identifier, sequence number


class Pinger:
    """Pings from one of this node's addresses. If the address is missing, each ping tries to bind it again.

    icmplib matches replies only by id and sequence (docs/dev/platform.md, "icmplib"), so the source is checked here.
    """

    def __init__(self, source: str, identity: int) -> None:
        self.source = source
        self.identity = identity & 0xFFFF
        self.sequence = 0
        self.outstanding: dict[int, tuple[str, float]] = {}
        self.socket: ICMPv4Socket | None = None

    def fileno(self) -> int:
        """For a selector; icmplib has no public way to wait for several sockets at once."""
        return int(self.socket._sock.fileno()) if self.socket else -1

    def ask(self, address: str, now: float) -> None:
        """Send one echo request. A send error counts as a lost ping."""
        try:
            self.socket = self.socket or ICMPv4Socket(self.source)
        except ICMPLibError:
            return
        self.sequence = (self.sequence + 1) & 0xFFFF
        self.outstanding[self.sequence] = (address, now)
        for old in list(self.outstanding)[:-MAX_OUTSTANDING]:
            del self.outstanding[old]
        request = ICMPRequest(address, self.identity, self.sequence, payload_size=16, traffic_class=NETWORK_CONTROL)
        try:
            self.socket.send(request)
        except ICMPLibError:
            del self.outstanding[self.sequence]

    def answers(self, limit: int) -> list[float]:
        """Read up to `limit` packets, and return when the answered pings were sent."""
        out: list[float] = []
        for _ in range(limit):
            if self.socket is None:
                break
            # Read the socket directly: icmplib would wait for one reply and drop the others as late.
            try:
                packet, (source, _) = self.socket._sock.recvfrom(1024, MSG_DONTWAIT)
            except OSError:
                break
            kind, identity, sequence = HEADER.unpack_from(packet.ljust(80), 4 * (packet[0] & 15))
            asked = self.outstanding.get(sequence)
            if asked and (kind, identity, source) == (ECHO_REPLY, self.identity, asked[0]):
                del self.outstanding[sequence]
                out.append(asked[1])
        return out
