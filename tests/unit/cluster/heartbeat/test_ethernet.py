"""ARP probes. tests/net has the frames on real networks."""

from __future__ import annotations

import socket

import pytest

from kisscluster.cluster.heartbeat import ethernet
from kisscluster.cluster.heartbeat.ethernet import ARP_PACKET, ArpProbe

MAC = bytes.fromhex("525400000001")


@pytest.mark.parametrize("own", ["192.0.2.11", "0.0.0.0"])
def test_arp_probe_carries_the_senders_address(own: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """A peer that boots would take a probe without it for an address conflict (RFC 5227)."""
    sent: list[bytes] = []

    class Socket:
        def getsockname(self) -> tuple[object, ...]:
            return "br0", 0x0806, 0, 1, MAC

        def sendto(self, packet: bytes, _: object) -> None:
            sent.append(packet)
    monkeypatch.setattr(ethernet, "open_socket", lambda *_: Socket())
    ArpProbe("br0", "192.0.2.12", None).ask(1.0, own)
    *_, kind, hardware, sender, _, target = ARP_PACKET.unpack(sent[0])
    assert (kind, hardware, socket.inet_ntoa(sender), socket.inet_ntoa(target)) == (1, MAC, own, "192.0.2.12")
