"""Which packets count as the answer to a ping. tests/net sends real ones."""

import struct
from unittest.mock import Mock

import pytest

from kisscluster.cluster.heartbeat.ping import MAX_OUTSTANDING, Pinger

SWITCH, IDENTITY = "192.0.2.1", 7
Packet = tuple[bytes, tuple[str, int]]


def reply(sequence: int, kind: int = 0, identity: int = IDENTITY, source: str = SWITCH) -> Packet:
    return b"\x45".ljust(20, b"\0") + struct.pack("!BBHHH", kind, 0, 0, identity, sequence), (source, 0)


def answered(pings: int, *packets: Packet) -> list[float]:
    """Ping once a second from second 1 on, through a socket that sends nothing and receives these packets."""
    pinger, socket = Pinger("192.0.2.11", IDENTITY), Mock()
    socket._sock.recvfrom.side_effect = [*packets, BlockingIOError]
    pinger.socket = socket
    for second in range(1, pings + 1):
        pinger.ask(SWITCH, second)
    return pinger.answers(10)


def test_late_and_repeated_ping_replies_each_count_once_with_the_time_of_their_request() -> None:
    assert answered(3, reply(3), reply(1), reply(3)) == [3, 1]


@pytest.mark.parametrize("packet", [reply(1, source="192.0.2.99"), reply(1, identity=8), reply(1, kind=3), reply(2)],
                         ids=["another host", "another program", "unreachable", "never sent"])
def test_icmp_packet_that_is_no_reply_to_our_ping_is_ignored(packet: Packet) -> None:
    assert answered(1, packet) == []


def test_oldest_unanswered_ping_is_forgotten_when_too_many_are_open() -> None:
    assert answered(MAX_OUTSTANDING + 1, reply(1), reply(2)) == [2]
