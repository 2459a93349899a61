"""Connections to a socket of QEMU, which serves one client at a time."""

import os
import socket
from pathlib import Path

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor import sockets


def test_connecting_to_a_missing_socket_fails_with_its_path(tmp_path: Path) -> None:
    with pytest.raises(Failure, match=f"{tmp_path}/qmp: No such file") as raised:
        sockets.open_connection(f"{tmp_path}/qmp", 1)
    assert raised.value.status == Exit.UNAVAILABLE


def test_process_is_reported_as_using_a_qemu_socket_only_after_qemu_has_accepted_its_connection(tmp_path: Path) -> None:
    path = f"{tmp_path}/qmp"
    with socket.create_server(path, family=socket.AF_UNIX) as qemu, sockets.open_connection(path, 60):
        assert sockets.attached(path) == ""
        with qemu.accept()[0]:
            assert f"process {os.getpid()}" in sockets.attached(path)
