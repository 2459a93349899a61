"""Requests to the service that keeps a guest's snapshot."""

import socket
from pathlib import Path

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.cluster.for_tools import snapshot_control
from tests.unit.files_node import FilesNode
from tests.unit.hypervisor.fake_qemu import LONG, fake_qemu


@pytest.mark.parametrize(("reply", "status", "why"), [
    (b"it is full\n", Exit.NO, "it is full"), (b"", Exit.UNAVAILABLE, "it has ended")])
def test_request_fails_if_the_snapshot_service_refuses_it_or_ends_without_an_answer(
        tmp_path: Path, reply: bytes, status: Exit, why: str) -> None:
    def serve(client: socket.socket) -> None:
        client.recv(100)
        client.sendall(reply)

    with fake_qemu(tmp_path, serve) as path, pytest.raises(Failure, match=why) as raised:
        snapshot_control.ask(path, "attach 1", LONG)
    assert raised.value.status == status


def test_ending_a_snapshot_stops_its_systemd_service_and_fails_if_the_service_keeps_running(node1: FilesNode) -> None:
    snapshot_control.end(node1.call, "web1", "the guest moved")
    assert node1.programs == ["systemctl stop kc-snapshot@web1.service"]
    with node1.run.lock("lock/web1:snapshot"), pytest.raises(Failure, match="does not stop"):
        snapshot_control.end(node1.call, "web1", "the guest moved")
