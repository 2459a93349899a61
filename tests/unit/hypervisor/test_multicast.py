"""The multicast queries for a guest that has migrated. tests/net sends them to a real kernel."""

import socket
import struct

import pytest

from kisscluster.hypervisor.multicast import igmp_query, mld_query


def has_valid_checksum(data: bytes) -> bool:
    """RFC 1071: the one's complement sum is zero."""
    return int.from_bytes(data, "big") % 0xFFFF == 0


@pytest.mark.parametrize("address", ["10.0.0.1", "192.168.255.254"])
def test_igmp_query_has_its_source_and_valid_checksums(address: str) -> None:
    packet = igmp_query(address)
    assert packet[12:16] == socket.inet_aton(address) and int.from_bytes(packet[2:4], "big") == len(packet)
    assert has_valid_checksum(packet[:24]) and has_valid_checksum(packet[24:])


def test_mld_query_has_a_valid_checksum() -> None:
    packet = mld_query()
    addresses, query = packet[8:40], packet[48:]
    assert query[0] == 130 and has_valid_checksum(addresses + struct.pack("!II", len(query), 58) + query)
