"""ARP probes, and the lookup of interfaces. tests/net has the frames on real networks."""

from __future__ import annotations

import socket
import threading
from unittest.mock import Mock

import pytest

from kisscluster.cluster.heartbeat import ethernet
from kisscluster.cluster.heartbeat.ethernet import ARP_PACKET, IDLE_TICKS, ArpProbe, Frames
from tests.lab.pair import wait

MAC = bytes.fromhex("525400000001")
ADDRESS = "10.0.0.1"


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


@pytest.fixture
def frames(monkeypatch: pytest.MonkeyPatch) -> Frames:
    monkeypatch.setattr(ethernet, "open_socket", lambda *_: None)
    monkeypatch.setattr(ethernet, "interfaces", lambda: {ADDRESS: "eth1"})
    return Frames({"storage": ADDRESS})


def interface_after_tick(frames: Frames) -> str:
    frames.find()
    return frames.interfaces["storage"]


def test_known_interface_is_used_while_a_lookup_waits(frames: Frames, monkeypatch: pytest.MonkeyPatch) -> None:
    asked, unlocked = threading.Event(), threading.Event()

    def interfaces() -> dict[str, str]:
        asked.set()
        unlocked.wait(60)
        return {ADDRESS: "bond0"}
    monkeypatch.setattr(ethernet, "interfaces", interfaces)
    assert interface_after_tick(frames) == "eth1"
    assert asked.wait(60) and interface_after_tick(frames) == "eth1"
    unlocked.set()
    wait(lambda: interface_after_tick(frames) == "bond0", 10, "the new interface is used")


def test_lookups_continue_after_one_has_failed(frames: Frames, monkeypatch: pytest.MonkeyPatch) -> None:
    errors = [OSError()]

    def interfaces() -> dict[str, str]:
        if errors:
            raise errors.pop()
        return {ADDRESS: "bond0"}
    monkeypatch.setattr(ethernet, "interfaces", interfaces)
    wait(lambda: interface_after_tick(frames) == "bond0", 10, "the new interface is used")


def test_interfaces_are_looked_up_at_each_tick_only_while_frames_are_missing(
        frames: Frames, monkeypatch: pytest.MonkeyPatch) -> None:
    for arrival, lookups in (("eth1", 1), ("bond0", IDLE_TICKS)):
        monkeypatch.setattr(frames.lookup, "refresh", refresh := Mock())
        for _ in range(IDLE_TICKS):
            frames.is_there("storage", arrival)
            frames.find()
        assert refresh.call_count == lookups
