"""An NBD server that receives a disk and writes it to a pipe; qemu-nbd can serve only files.

QEMU reads a few blocks at once, so that it does not wait for the disk and for the pipe in turn. Some then arrive early.
"""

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
MAX_BLOCK, MAX_EARLY = 4 * BLOCK_SIZE, 128  # bytes, and blocks: a guest may have broken into its QEMU
PATIENCE = 2.0  # seconds of silence after which an early block is answered anyway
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
        self.early: dict[int, tuple[nbd.Request, bytearray]] = {}  # by offset
        self.unanswered: list[nbd.Request] = []

    @property
    def position(self) -> int:
        return self.size - self.missing

    def run(self) -> None:
        try:
            connection, _ = self.listener.accept()
        except OSError:
            return  # closed before QEMU connected
        with connection, closing(Mover()) as self.mover:
            try:
                nbd.handshake(connection, lambda _: self.size)
                while request := self._next_request(connection):
                    self._serve(connection, request)
            except OSError as error:
                self.error = error.strerror or str(error)

    def _next_request(self, client: socket.socket) -> nbd.Request | None:
        """After a read has failed, QEMU waits for the answers to the early blocks before it reports that."""
        while self.unanswered and not select.select([client], [], [], PATIENCE)[0]:
            nbd.answer(client, self.unanswered.pop())
        return nbd.read_request(client)

    def _serve(self, client: socket.socket, request: nbd.Request) -> None:
        if request.kind not in (nbd.WRITE, nbd.ZEROES):
            nbd.answer(client, request)
            return
        if request.offset < self.position or request.offset + request.length > self.size:
            raise ConnectionError(0, f"byte {request.offset} arrived twice, or is beyond the disk")
        if request.offset > self.position:
            self._keep(client, request)
            return
        self._pass_on(client, request)
        nbd.answer(client, request)
        while early := self.early.pop(self.position, None):
            self._pass_on(client, *early)
            if early[0] in self.unanswered:
                self.unanswered.remove(early[0])
                nbd.answer(client, early[0])
        if not self.missing:
            self.complete.set()

    def _keep(self, client: socket.socket, request: nbd.Request) -> None:
        """An early block gets its answer only in its turn, so that QEMU reads no further ahead."""
        length = request.length if request.kind == nbd.WRITE else 0
        if len(self.early) >= MAX_EARLY or length > MAX_BLOCK or request.offset in self.early:
            raise ConnectionError(0, f"byte {self.position} does not arrive: the guest's disk may hang")
        self.early[request.offset] = request, nbd.receive(client, length)
        self.unanswered.append(request)

    def _pass_on(self, client: socket.socket, request: nbd.Request, data: bytearray | None = None) -> None:
        """`data`: of a block that was kept."""
        for done in range(0, request.length, BLOCK_SIZE):
            size = min(request.length - done, BLOCK_SIZE)
            if request.kind == nbd.ZEROES:
                self._write(bytes(size))
            elif data:
                self._write(data[done : done + size])
            elif self.seen:
                self._write(nbd.receive(client, size))
            else:
                self.mover.move(client.fileno(), self.out, size)
        self.missing -= request.length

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
