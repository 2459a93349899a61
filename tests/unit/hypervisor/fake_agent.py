"""Sockets that answer as QEMU's monitor and a guest's agent do."""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from typing import Any

from tests.unit.hypervisor.fake_qemu import GREETING, reply_to

Answer = Callable[[str, dict[str, object]], bytes]


def serving(path: Path, answer: Answer) -> AbstractContextManager[list[str]]:
    """An agent's socket. Yields the list of the commands that it has received."""
    return _serving(path, lambda request: answer(request["execute"], request.get("arguments", {})))


def serving_qmp(path: Path, returns: Callable[[str], object]) -> AbstractContextManager[list[str]]:
    """A monitor's socket. `returns` gives the result of each command."""
    return _serving(path, lambda request: reply_to(request, {"return": returns(request["execute"])}).encode(), GREETING)


@contextmanager
def _serving(path: Path, answer: Callable[[dict[str, Any]], bytes], greeting: bytes = b"") -> Iterator[list[str]]:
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

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        listener.listen()
        threading.Thread(target=serve, daemon=True).start()
        yield asked
        listener.shutdown(socket.SHUT_RDWR)


def reply(value: object) -> bytes:
    return json.dumps({"return": value}).encode() + b"\n"


def with_sync(answer_others: Answer) -> Answer:
    """An agent that synchronises, after it has sent the rest of its answer to an earlier client."""
    def answer(command: str, given: dict[str, object]) -> bytes:
        if command == "guest-sync-delimited":
            return b'["the end of an earlier answer"\xff' + reply({"old": 1}) + b"\xff" + reply(given["id"])
        return answer_others(command, given)
    return answer


def card(mac: str, *addresses: str) -> dict[str, object]:
    return {"name": "eth0", "hardware-address": mac, "ip-addresses": [{"ip-address": one} for one in addresses]}
