"""A socket that answers as a guest's agent does."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

from tests.unit.hypervisor.fake_qemu import serving_lines

Answer = Callable[[str, dict[str, object]], bytes]


def serving(path: Path, answer: Answer) -> AbstractContextManager[list[str]]:
    """An agent's socket. Yields the list of the commands that it has received."""
    return serving_lines(path, lambda request: answer(request["execute"], request.get("arguments", {})))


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
