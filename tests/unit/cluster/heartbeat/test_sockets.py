"""The UDP socket of kc-heartbeat."""

from __future__ import annotations

import socket

import pytest

from kisscluster.cluster.heartbeat.sockets import open_udp


def test_udp_socket_receives_only_from_the_peers_address_and_port() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as peer:
        peer.bind(("127.0.0.2", 0))
        port = peer.getsockname()[1]
        with open_udp("127.0.0.1", port, "127.0.0.2") as mine:
            for address, number in (("127.0.0.3", port), ("127.0.0.2", 0)):
                with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
                    stranger.bind((address, number))
                    stranger.sendto(b"stranger", ("127.0.0.1", port))
            peer.sendto(b"x" * 60000, ("127.0.0.1", port))
            assert mine.recv(65535) == b"x" * 60000
            with pytest.raises(BlockingIOError):
                mine.recv(65535)
