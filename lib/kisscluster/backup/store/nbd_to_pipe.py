"""An NBD server that receives a disk in order and writes it to a pipe; qemu-nbd can serve only files."""

import fcntl
import os
import select
import socket
import threading
from collections.abc import Callable
from contextlib import closing, suppress

from kisscluster.backup.store import nbd, untrusted
from kisscluster.base import pipes

BLOCK_SIZE = 1 << 20
Seen = Callable[[bytes | bytearray], object]


class PipeServer(threading.Thread):
    """`missing`: bytes not yet received; `error`: the error, if any; `complete`: set after the last byte.

    `seen` is called with all data. Without it the kernel moves the data, and `out` must not be a file.
    """

    def __init__(self, path: str, size: int, out: int, seen: Seen | None) -> None:
        super().__init__(daemon=True)
        self.size = self.missing = size
        self.out, self.seen, self.error = out, seen, ""
        self.listener, self.complete = nbd.listener(path), threading.Event()

    def run(self) -> None:
        try:
            connection, _ = self.listener.accept()
        except OSError:
            return  # closed before QEMU connected
        with connection, closing(Mover()) as self.mover:
            try:
                nbd.handshake(connection, lambda _: self.size)
                while request := nbd.read_request(connection):
                    self._serve(connection, request)
            except OSError as error:
                self.error = error.strerror or str(error)

    def _serve(self, client: socket.socket, request: nbd.Request) -> None:
        if request.kind in (nbd.WRITE, nbd.ZEROES):
            if request.offset != self.size - self.missing:
                raise ConnectionError(0, f"byte {request.offset} arrived out of order")
            for done in range(0, request.length, BLOCK_SIZE):
                size = min(request.length - done, BLOCK_SIZE)
                if request.kind == nbd.WRITE and not self.seen:
                    self.mover.move(client.fileno(), self.out, size)
                else:
                    self._write(nbd.receive(client, size) if request.kind == nbd.WRITE else bytes(size))
            self.missing -= request.length
        nbd.answer(client, request)
        if not self.missing:
            self.complete.set()

    def _write(self, data: bytes | bytearray) -> None:
        if self.seen:
            self.seen(data)
        pipes.write(self.out, data, untrusted.STALL_TIMEOUT)


class Mover:
    """Moves data from socket to socket without a copy. splice(2) needs a pipe between them."""

    def __init__(self) -> None:
        self.reader, self.writer = os.pipe()
        with suppress(PermissionError):
            fcntl.fcntl(self.writer, fcntl.F_SETPIPE_SZ, BLOCK_SIZE)

    def move(self, source: int, out: int, size: int) -> None:
        while size:
            if not (waiting := os.splice(source, self.writer, size)):
                raise ConnectionResetError(0, "QEMU has closed the connection")
            size -= waiting
            while waiting:
                try:
                    waiting -= os.splice(self.reader, out, waiting)
                except BlockingIOError:
                    if not select.select([], [out], [], untrusted.STALL_TIMEOUT)[1]:
                        raise TimeoutError(0, f"it has taken no data for {untrusted.STALL_TIMEOUT:g} s") from None

    def close(self) -> None:
        os.close(self.reader)
        os.close(self.writer)
