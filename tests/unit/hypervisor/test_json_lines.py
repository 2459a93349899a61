"""A compromised QEMU can send anything. That must cause no crash, no long wait and no large use of memory."""

from __future__ import annotations

import socket
import threading
import time
import tracemalloc
from pathlib import Path

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor import json_lines
from kisscluster.hypervisor.qmp import Qmp
from tests.unit.hypervisor.fake_qemu import GREETING, LONG, fake_qemu

PATIENCE = 0.5


def assert_unavailable(path: str) -> Failure:
    """The command fails, and reports that QEMU does not answer."""
    with pytest.raises(Failure, match="does not answer") as raised, Qmp(path, PATIENCE) as qmp:
        qmp.execute("quit")
    assert raised.value.status == Exit.UNAVAILABLE
    return raised.value


@pytest.mark.parametrize("answer", [
    b"", b"{", b"\n", b"\xff\xfe\n", b"[]\n", b"5\n", b"[" * 100000 + b"\n",
], ids=lambda answer: repr(answer[:20]))
def test_malformed_answer_from_qemu_counts_as_no_answer(answer: bytes, tmp_path: Path) -> None:
    with fake_qemu(tmp_path, lambda client: client.sendall(GREETING + answer)) as path:
        assert_unavailable(path)


@pytest.mark.parametrize(("data", "pause"), [
    (b"x" * 65536, 0), (b"x", 0.05), (b'{"event": "RESET"}\n' * 1000, 0), (b'{"event": "RESET"}\n', 0.05),
], ids=["line", "slow line", "events", "slow events"])
def test_endless_output_from_qemu_is_cut_off_in_bounded_time_and_memory(
        data: bytes, pause: float, tmp_path: Path) -> None:
    sent_all = threading.Event()

    def endless(client: socket.socket) -> None:
        end = time.monotonic() + LONG
        while time.monotonic() < end:
            client.sendall(data)
            time.sleep(pause)
        sent_all.set()

    tracemalloc.start()
    try:
        with fake_qemu(tmp_path, endless) as path:
            assert_unavailable(path)
        assert not sent_all.is_set()
        assert tracemalloc.get_traced_memory()[1] < 10 * json_lines.MAX_BYTES
    finally:
        tracemalloc.stop()
