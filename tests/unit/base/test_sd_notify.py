"""Messages to systemd's notification socket."""

import os
import socket

import pytest

from kisscluster.base.sd_notify import notify


def test_systemd_notification_reaches_an_abstract_socket_and_ignores_a_closed_one(
        monkeypatch: pytest.MonkeyPatch) -> None:
    name = f"kisscluster-test-{os.getpid()}"
    monkeypatch.setenv("NOTIFY_SOCKET", f"@{name}")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as listener:
        listener.bind(f"\0{name}")
        notify("READY=1")
        assert listener.recv(100) == b"READY=1"
    notify("WATCHDOG=1")
