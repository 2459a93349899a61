"""A socket in the place of QEMU's monitor, which sends whatever a test wants."""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from typing import Any

GREETING = b'{"QMP": {}}\r\n'
LONG = 60.0  # seconds, which a busy machine needs for nothing here
Request = dict[str, Any]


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


def serving_qmp(path: Path, returns: Callable[[str], object]) -> AbstractContextManager[list[str]]:
    """A monitor's socket. `returns` gives the result of each command."""
    return serving_replies(path, lambda request: {"return": returns(request["execute"])})


def serving_replies(path: Path, fields: Callable[[Request], Mapping[str, object]]) -> AbstractContextManager[list[str]]:
    """A monitor's socket. `fields` gives the whole reply to each request, except its id."""
    return serving_lines(path, lambda request: reply_to(request, fields(request)).encode(), GREETING)


@contextmanager
def serving_lines(path: Path, answer: Callable[[Request], bytes], greeting: bytes = b"") -> Iterator[list[str]]:
    """Answer one client after the other. Yields the list of the commands received."""
    asked: list[str] = []

    def serve() -> None:
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            with suppress(OSError), connection, connection.makefile("rb") as lines:
                connection.sendall(greeting)
                for line in lines:
                    request = json.loads(line.lstrip(b"\xff"))
                    asked.append(request["execute"])
                    connection.sendall(answer(request))

    with socket.create_server(str(path), family=socket.AF_UNIX) as listener:
        threading.Thread(target=serve, daemon=True).start()
        try:
            yield asked
        finally:
            listener.shutdown(socket.SHUT_RDWR)
