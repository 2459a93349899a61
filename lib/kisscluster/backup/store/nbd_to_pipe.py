"""An NBD server that receives a disk in order and writes it to a pipe; qemu-nbd can serve only files."""

import socket
import threading
from collections.abc import Callable

from kisscluster.backup.store import nbd, untrusted
from kisscluster.base import pipes

BLOCK_SIZE = 1 << 20


class PipeServer(threading.Thread):
    """`missing`: bytes not yet received; `error`: the error, if any. `seen` is called with all data."""

    def __init__(self, path: str, size: int, out: int, seen: Callable[[bytes | bytearray], object]) -> None:
        super().__init__(daemon=True)
        self.size = self.missing = size
        self.out, self.seen, self.error = out, seen, ""
        self.listener = nbd.listener(path)

    def run(self) -> None:
        try:
            connection, _ = self.listener.accept()
        except OSError:
            return  # closed before QEMU connected
        with connection:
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
                data = nbd.receive(client, size) if request.kind == nbd.WRITE else bytes(size)
                self.seen(data)
                pipes.write(self.out, data, untrusted.STALL_TIMEOUT)
            self.missing -= request.length
        nbd.answer(client, request)
