"""The client of QEMU's monitor."""

from __future__ import annotations

import array
import fcntl
import json
import socket
import termios
import time
from pathlib import Path
from typing import Any

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor.qmp import Qmp
from tests.unit.hypervisor.fake_qemu import GREETING, LONG, fake_qemu, reply_to, serving_replies

RESET = b'{"event": "RESET"}\n'


def is_read(client: socket.socket) -> bool:
    """Has the other side read everything that was sent?"""
    left = array.array("i", [0])
    fcntl.ioctl(client, termios.TIOCOUTQ, left)
    return not left[0]


def test_qmp_client_keeps_qemus_answers_errors_and_events_apart(tmp_path: Path) -> None:
    def send(client: socket.socket) -> None:
        with client.makefile() as lines:
            def reply(fields: dict[str, object]) -> bytes:
                return reply_to(json.loads(lines.readline()), fields).encode()
            client.sendall(GREETING + reply({"return": {}}) + RESET)
            status = reply({"return": {"status": "running"}})
            client.sendall(status[:20])
            while not is_read(client):
                time.sleep(0.001)
            client.sendall(status[20:])
            client.sendall(reply({"error": {"desc": "no such command"}}) + RESET)
            lines.read()  # until the client closes the connection
    with fake_qemu(tmp_path, send) as path, Qmp(path, LONG) as qmp:
        assert qmp.execute("query-status") == {"status": "running"}
        with pytest.raises(Failure, match="nothing: no such command") as raised:
            qmp.execute("nothing")
        assert raised.value.status == Exit.NO
        assert qmp.wait("RESET", 2, 0.2) and not qmp.wait("RESET", 3, 0.1)


@pytest.mark.parametrize("late", [{"return": {}}, {"return": {}, "id": "earlier"}, {"error": {"desc": "not ours"}}])
def test_qmp_client_skips_the_reply_to_an_earlier_client(tmp_path: Path, late: dict[str, object]) -> None:
    def send(client: socket.socket) -> None:
        client.sendall(GREETING + json.dumps(late).encode() + b"\n")
        with client.makefile() as lines:
            for asked in map(json.loads, lines):
                client.sendall(reply_to(asked, {"return": {"for": asked["execute"]}}).encode())
    with fake_qemu(tmp_path, send) as path, Qmp(path, LONG) as qmp:
        assert qmp.execute("query-status") == {"for": "query-status"}


@pytest.mark.parametrize("reply", [{}, {"return": None}, {"return": []}, {"error": None}, {"error": []}], ids=str)
def test_qmp_reply_of_the_wrong_type_counts_as_no_answer(tmp_path: Path, reply: dict[str, object]) -> None:
    def send(client: socket.socket) -> None:
        client.sendall(GREETING + reply_to(json.loads(client.recv(65536)), reply).encode())
    with fake_qemu(tmp_path, send) as path, pytest.raises(Failure, match="is not a valid reply") as raised:
        Qmp(path, LONG)
    assert raised.value.status == Exit.UNAVAILABLE


def test_qmp_reply_without_a_result_or_an_error_is_no_success(tmp_path: Path) -> None:
    def fields(asked: dict[str, Any]) -> dict[str, object]:
        return {"return": {}} if asked["execute"] == "qmp_capabilities" else {}
    with serving_replies(tmp_path / "qmp", fields), Qmp(str(tmp_path / "qmp"), LONG) as qmp, \
            pytest.raises(Failure, match="is not a valid reply to system_reset") as raised:
        qmp.request("system_reset", {})
    assert raised.value.status == Exit.UNAVAILABLE
