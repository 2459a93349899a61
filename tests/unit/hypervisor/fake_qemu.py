"""A socket in the place of QEMU's monitor, which sends whatever a test wants."""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

GREETING = b'{"QMP": {}}\r\n'
LONG = 60.0  # seconds, which a busy machine needs for nothing here


def reply_to(request: dict[str, object], fields: Mapping[str, object]) -> str:
    """QEMU repeats the request's id in its reply."""
    return json.dumps({**fields, "id": request.get("id")}) + "\r\n"


@contextmanager
def fake_qemu(path: Path, send: Callable[[socket.socket], object]) -> Iterator[str]:
    """Listen where QEMU would, and pass the connection to `send`. Yields the socket's path."""
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(str(path / "qmp"))
    listener.listen(1)

    def serve() -> None:
        with suppress(OSError):
            connection = listener.accept()[0]
            with connection:
                send(connection)
    thread = threading.Thread(target=serve)
    thread.start()
    try:
        yield str(path / "qmp")
    finally:
        listener.close()
        thread.join()
