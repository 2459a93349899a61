"""The server side of NBD. The client's bytes are spelled out as in NBD's doc/proto.md."""

import errno
import socket
import struct
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.backup.store import nbd

Ends = tuple[socket.socket, socket.socket]


@pytest.fixture
def ends() -> Iterator[Ends]:
    client, server = socket.socketpair()
    with client, server:
        for end in (client, server):
            end.settimeout(30)
        yield client, server


def option(number: int, data: bytes = b"") -> bytes:
    return b"IHAVEOPT" + struct.pack(">II", number, len(data)) + data


def option_reply(number: int, kind: int, data: bytes = b"") -> bytes:
    return bytes.fromhex("0003e889045565a9") + struct.pack(">III", number, kind, len(data)) + data


def request(kind: int) -> bytes:
    """With the handle 9, for 512 bytes at 1 TiB."""
    return bytes.fromhex("25609513") + struct.pack(">HHQQI", 0, kind, 9, 1 << 40, 512)


def test_nbd_handshake_declines_unknown_options_and_sends_the_size_of_the_requested_disk(ends: Ends) -> None:
    client, server = ends
    client.sendall(bytes(4) + option(8) + option(7, b"\0\0\0\4disk\0\0"))
    assert nbd.handshake(server, {"disk": 4096}.__getitem__) == "disk"
    declined = option_reply(8, 0x80000001)
    accepted = option_reply(7, 3, struct.pack(">HQH", 0, 4096, 0x45)) + option_reply(7, 1)
    assert client.recv(1000) == b"NBDMAGICIHAVEOPT\0\3" + declined + accepted


@pytest.mark.parametrize("sent", [bytes(16), b"IHAVEOPT" + struct.pack(">II", 7, 1 << 21)], ids=["magic", "size"])
def test_nbd_handshake_refuses_another_protocol_or_an_oversized_option(ends: Ends, sent: bytes) -> None:
    client, server = ends
    client.sendall(bytes(4) + sent)
    with pytest.raises(ConnectionError, match="not an NBD client"):
        nbd.handshake(server, len)


def test_nbd_requests_are_read_until_the_client_asks_to_disconnect(ends: Ends) -> None:
    client, server = ends
    client.sendall(request(1) + request(2))
    assert nbd.read_request(server) == nbd.Request(nbd.WRITE, handle=9, offset=1 << 40, length=512)
    assert nbd.read_request(server) is None


def test_connection_that_closes_within_an_nbd_request_is_an_error(ends: Ends) -> None:
    client, server = ends
    client.sendall(request(1)[:-1])
    client.close()
    with pytest.raises(ConnectionResetError):
        nbd.read_request(server)


@pytest.mark.parametrize(("kind", "error"), [(nbd.WRITE, 0), (nbd.FLUSH, 0), (nbd.READ, errno.EINVAL)])
def test_write_only_nbd_server_acknowledges_writes_and_refuses_reads(ends: Ends, kind: int, error: int) -> None:
    client, server = ends
    nbd.answer(server, nbd.Request(kind, 9, 0, 512))
    assert client.recv(1000) == bytes.fromhex("67446698") + struct.pack(">IQ", error, 9)


@pytest.mark.parametrize(("umask", "mode"), [(0, 0o777), (0o077, 0o700)])
def test_listening_socket_is_created_with_the_requested_umask(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch, umask: int, mode: int) -> None:
    monkeypatch.chdir(tmp_path)
    with nbd.listener("socket", umask):
        assert Path("socket").stat().st_mode & 0o777 == mode
