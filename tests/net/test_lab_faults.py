"""The laboratory's firewall and fence device, tested without nodes."""

from __future__ import annotations

import socket
import struct
import subprocess
from collections.abc import Iterator

import pytest

from tests.lab.fence_device import COMMANDS, PowerStrip
from tests.lab.net import Direction, Net
from tests.lab.pair import NODES, STORAGE, other
from tests.net.raw_socket import packet_socket

IP, ARP, OURS = 0x0800, 0x0806, 0x88B5
FROM = {node: bytes([2, 0, 0, 0, 1, number]) for number, node in enumerate(NODES)}  # no kernel sends from these
Cable = dict[str, socket.socket]


@pytest.fixture
def cable(net: Net) -> Iterator[Cable]:
    """A raw socket at each end of the storage link."""
    ends = {node: packet_socket(f"/run/netns/{net.prefix}{node}") for node in NODES}
    yield ends
    for end in ends.values():
        end.close()
    net.heal()


def ip_packet(source: str, target: str) -> bytes:
    """An empty packet with a valid checksum, because a bridge may drop invalid IP."""
    addresses = socket.inet_aton(source), socket.inet_aton(target)
    header = struct.pack("!BBHHHBBH4s4s", 0x45, 0, 20, 0, 0, 64, 253, 0, *addresses)
    total = sum(struct.unpack("!10H", header))
    return header[:10] + struct.pack("!H", ~(total + (total >> 16)) & 0xFFFF) + header[12:]


def arriving(cable: Cable, sender: str) -> set[int]:
    """The frame types that reach the peer. A frame that has not arrived before the last one counts as lost."""
    receiver = other(sender)
    packet = ip_packet(STORAGE[sender], STORAGE[receiver])
    for kind in (IP, ARP, OURS):
        cable[sender].send(b"\xff" * 6 + FROM[sender] + struct.pack("!H", kind) + packet.ljust(46, b"\0"))
    found: set[int] = set()
    while OURS not in found:
        frame = cable[receiver].recv(2048)
        if frame[6:12] == FROM[sender]:
            found.add(int.from_bytes(frame[12:14], "big"))
    return found


@pytest.mark.parametrize("direction,deaf", [("in", {"node1"}), ("out", {"node2"}), ("both", {"node1", "node2"})])
def test_lab_firewall_drops_ip_packets_and_no_other_frames(
        net: Net, cable: Cable, direction: Direction, deaf: set[str]) -> None:
    def without_ip() -> set[str]:
        found = {other(sender): arriving(cable, sender) for sender in NODES}
        assert all(types >= {ARP, OURS} for types in found.values())
        return {node for node, types in found.items() if IP not in types}

    assert without_ip() == set()
    net.firewall("node1", "storage", True, direction)
    assert without_ip() == deaf
    net.firewall("node1", "storage", False)
    assert without_ip() == set()


def test_fake_management_board_answers_only_while_its_node_has_power(net: Net) -> None:
    powered = set(NODES)

    def cut(node: str) -> bool:
        on = node in powered
        powered.discard(node)
        return on

    def fence(state: str) -> tuple[int, str]:
        command = net.enter("sh", "-c", COMMANDS[state].format(node="node1"))
        done = subprocess.run(command, capture_output=True, text=True, timeout=300)
        return done.returncode, done.stderr

    strip = PowerStrip(net, cut)
    try:
        assert fence("board") == (0, "")
        assert powered == {"node2"}
        assert fence("board") == (1, "no answer from the management board\n")
        assert fence("works") == (0, "")
    finally:
        strip.close()
