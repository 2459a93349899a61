"""The server side of NBD, as far as QEMU's client uses it (see NBD's doc/proto.md)."""

import errno
import os
import socket
import struct
from collections.abc import Callable
from typing import NamedTuple

OPTION_MAGIC, OPTION, OPTION_REPLY = b"IHAVEOPT", struct.Struct(">8sII"), struct.Struct(">QIII")
REQUEST, REPLY = struct.Struct(">IHHQQI"), struct.Struct(">IIQ")
OPTION_REPLY_MAGIC, REQUEST_MAGIC, REPLY_MAGIC = 0x3E889045565A9, 0x25609513, 0x67446698
GO, ACK, INFO, UNSUPPORTED = 7, 1, 3, (1 << 31) + 1  # an option and its reply types
READ, WRITE, DISCONNECT, FLUSH, ZEROES = 0, 1, 2, 3, 6
EXPORT_FLAGS = 1 | 1 << 2 | 1 << 6  # flags, flush, zeroes
MAX_OPTION_LENGTH = 1 << 20


class Request(NamedTuple):
    kind: int
    handle: int
    offset: int
    length: int


def listener(path: str, umask: int = 0) -> socket.socket:
    """Open to all by default: its folder admits only the guest's QEMU. No chmod(): QEMU could swap in a link."""
    out = socket.socket(socket.AF_UNIX)
    before = os.umask(umask)
    try:
        out.bind(path)
    finally:
        os.umask(before)
    out.listen()
    return out


def handshake(client: socket.socket, size: Callable[[str], int]) -> str:
    """Do the handshake and return the export's name. `size` maps that name to the export's size."""
    client.sendall(b"NBDMAGIC" + OPTION_MAGIC + struct.pack(">H", 1 | 1 << 1))
    receive(client, 4)
    while True:
        magic, option, length = OPTION.unpack(receive(client, OPTION.size))
        if magic != OPTION_MAGIC or length > MAX_OPTION_LENGTH:
            raise ConnectionError(0, "not an NBD client")
        data = receive(client, length)
        if option != GO:
            client.sendall(OPTION_REPLY.pack(OPTION_REPLY_MAGIC, option, UNSUPPORTED, 0))
            continue
        name = data[4 : 4 + int.from_bytes(data[:4], "big")].decode("ascii", "replace")
        export = struct.pack(">HQH", 0, size(name), EXPORT_FLAGS)
        client.sendall(OPTION_REPLY.pack(OPTION_REPLY_MAGIC, GO, INFO, len(export)) + export)
        client.sendall(OPTION_REPLY.pack(OPTION_REPLY_MAGIC, GO, ACK, 0))
        return name


def read_request(client: socket.socket) -> Request | None:
    magic, _, kind, handle, offset, length = REQUEST.unpack(receive(client, REQUEST.size))
    return None if magic != REQUEST_MAGIC or kind == DISCONNECT else Request(kind, handle, offset, length)


def answer(client: socket.socket, request: Request, error: int = 0) -> None:
    reply(client, request, error if request.kind in (WRITE, ZEROES, FLUSH) else errno.EINVAL)


def reply(client: socket.socket, request: Request, error: int, read: bytes = b"") -> None:
    client.sendall(REPLY.pack(REPLY_MAGIC, error, request.handle) + read)


def receive(client: socket.socket, length: int) -> bytearray:
    data = bytearray(length)
    left = memoryview(data)
    while left:
        if not (size := client.recv_into(left)):
            raise ConnectionResetError(0, "QEMU has closed the connection")
        left = left[size:]
    return data
