"""The client of QEMU's monitor."""

from __future__ import annotations

import array
import fcntl
import json
import socket
import termios
import time
from pathlib import Path

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor.qmp import Qmp
from tests.unit.hypervisor.fake_qemu import GREETING, LONG, fake_qemu

DONE = b'{"return": {}}\r\n'


def is_read(client: socket.socket) -> bool:
    """Has the other side read everything that was sent?"""
    left = array.array("i", [0])
    fcntl.ioctl(client, termios.TIOCOUTQ, left)
    return not left[0]


def test_qmp_client_keeps_qemus_answers_errors_and_events_apart(tmp_path: Path) -> None:
    def send(client: socket.socket) -> None:
        client.sendall(GREETING + DONE + b'{"event": "RESET"}\n{"return": {"status": "run')
        while not is_read(client):
            time.sleep(0.001)
        client.sendall(b'ning"}}\n{"error": {"desc": "no such command"}}\n{"event": "RESET"}\n')
        while client.recv(65536):  # until the client closes the connection
            pass
    with fake_qemu(tmp_path, send) as path, Qmp(path, LONG) as qmp:
        assert qmp.execute("query-status") == {"status": "running"}
        with pytest.raises(Failure, match="nothing: no such command") as raised:
            qmp.execute("nothing")
        assert raised.value.status == Exit.NO
        assert qmp.wait("RESET", 2, 0.2) and not qmp.wait("RESET", 3, 0.1)


@pytest.mark.parametrize("late", [{"return": {}}, {"error": {"desc": "not ours"}}])
def test_qmp_client_skips_the_reply_to_an_earlier_client(tmp_path: Path, late: dict[str, object]) -> None:
    def send(client: socket.socket) -> None:
        client.sendall(GREETING + json.dumps({**late, "id": "earlier"}).encode() + b"\n")
        with client.makefile() as lines:
            for asked in map(json.loads, lines):
                reply = {"return": {"for": asked["execute"]}, "id": asked.get("id")}
                client.sendall(json.dumps(reply).encode() + b"\n")
    with fake_qemu(tmp_path, send) as path, Qmp(path, LONG) as qmp:
        assert qmp.execute("query-status") == {"for": "query-status"}
