"""What a QEMU may say that a guest has broken into: nothing of it is a bug of ours, and nothing lasts."""

from __future__ import annotations

import array
import fcntl
import socket
import termios
import threading
import time
import tracemalloc
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor import json_lines
from kisscluster.hypervisor.qmp import Qmp
from tests.lab.pair import slowness

GREETING = b'{"QMP": {}}\r\n'
DONE = b'{"return": {}}\r\n'
PATIENCE = 0.5
LONG = 60.0  # seconds, which a busy machine needs for nothing here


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


def assert_unavailable(path: str) -> Failure:
    """The command fails within its timeout, and reports that QEMU does not answer."""
    begun = time.monotonic()
    with pytest.raises(Failure, match="does not answer") as raised, Qmp(path, PATIENCE) as qmp:
        qmp.execute("quit")
    assert raised.value.status == Exit.UNAVAILABLE
    assert time.monotonic() - begun < PATIENCE + 10 * slowness()
    return raised.value


@pytest.mark.parametrize("answer", [
    b"", b"{", b"\n", b"\xff\xfe\n", b"[]\n", b"5\n", b'{"error": null}\n', b'{"error": []}\n', b'{"return": null}\n',
    b"[" * 100000 + b"\n",
], ids=lambda answer: repr(answer[:20]))
def test_malformed_answer_counts_as_no_answer(answer: bytes, tmp_path: Path) -> None:
    with fake_qemu(tmp_path, lambda client: client.sendall(GREETING + answer)) as path:
        assert_unavailable(path)


def endless(data: bytes, pause: float = 0) -> Callable[[socket.socket], None]:
    def send(client: socket.socket) -> None:
        end = time.monotonic() + 2 * LONG
        while time.monotonic() < end:
            client.sendall(data)
            time.sleep(pause)
    return send


@pytest.mark.parametrize(("data", "pause"), [
    (b"x" * 65536, 0), (b"x", 0.05), (b'{"event": "RESET"}\n' * 1000, 0), (b'{"event": "RESET"}\n', 0.05),
], ids=["line", "slow line", "events", "slow events"])
def test_endless_output_is_cut_off_in_bounded_time_and_memory(data: bytes, pause: float, tmp_path: Path) -> None:
    tracemalloc.start()
    try:
        with fake_qemu(tmp_path, endless(data, pause)) as path:
            assert_unavailable(path)
        assert tracemalloc.get_traced_memory()[1] < 10 * json_lines.MAX_BYTES
    finally:
        tracemalloc.stop()


def is_read(client: socket.socket) -> bool:
    """Has the other side read everything that was sent?"""
    left = array.array("i", [0])
    fcntl.ioctl(client, termios.TIOCOUTQ, left)
    return not left[0]


def test_answers_errors_and_events_are_kept_apart(tmp_path: Path) -> None:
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
