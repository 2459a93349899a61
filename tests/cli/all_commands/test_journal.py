"""How commands write to the journal, and that a full journal blocks none of them."""

import json
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.base.cli import Command
from tests.cli.drbd_states import BOTH_SECONDARY
from tests.cli.node import FakeNode


@pytest.fixture
def journal(node: FakeNode) -> socket.socket:
    """The socket on which the journal accepts streams. Nothing reads /dev/log."""
    path = Path("root/run/systemd/journal/stdout")
    (node.base / path).parent.mkdir(parents=True)
    out = socket.socket(socket.AF_UNIX)
    out.bind(str(node.base / path))
    out.listen(1)
    out.settimeout(60)
    return out


def read_stream(journal: socket.socket) -> str:
    with journal.accept()[0] as connection, connection.makefile() as stream:
        return stream.read()


def stop_as_unit(node: FakeNode, *arguments: str) -> int:
    """Run kc-vm-stop as a unit with StandardError=null does."""
    environment = node.environment() | {"JOURNAL_AS": f"kc-vm kc-vm@{arguments[-1]}.service"}
    return subprocess.run(node.argv("kc-vm-stop", *arguments), env=environment, stderr=subprocess.DEVNULL,
                          check=False).returncode


def test_command_in_a_systemd_unit_without_stderr_connects_to_the_journal_itself(
        node: FakeNode, journal: socket.socket) -> None:
    stop_as_unit(node, "--ended", "gone")
    head, _, line = read_stream(journal).partition("\n5\n1\n0\n0\n0\n")
    assert head == "kc-vm\nkc-vm@gone.service" and line.startswith("kc-vm-stop: ") and "gone" in line


def test_command_in_a_systemd_unit_writes_to_a_redirected_stderr_and_not_to_the_journal(
        node: FakeNode, journal: socket.socket) -> None:
    """For example with StandardError=append:/var/log/guests."""
    done = node.call("kc-vm-stop", "--ended", "gone", JOURNAL_AS="kc-vm kc-vm@gone.service")
    assert "gone" in done.stderr
    journal.settimeout(0)
    with pytest.raises(BlockingIOError):
        journal.accept()


def test_drbd_fence_handler_logs_to_the_journals_stream_socket_without_dev_log(
        node: FakeNode, journal: socket.socket) -> None:
    node.drbd("web1", BOTH_SECONDARY)
    assert node.call("kc-fence-peer", "web1").returncode == 1
    assert read_stream(journal).startswith("kc-fence-peer\n\n5\n1\n0\n0\n0\n<7>web1: DRBD asks for its promotion")


def test_full_journal_socket_does_not_block_kc_vm_stop_or_kc_fence_peer(node: FakeNode, journal: socket.socket) -> None:
    waiting = []
    with pytest.raises(BlockingIOError):
        while True:
            waiting.append(socket.socket(socket.AF_UNIX))
            waiting[-1].setblocking(False)
            waiting[-1].connect(journal.getsockname())
    assert stop_as_unit(node, "--ended", "web1") == 0
    assert node.call("kc-fence-peer", "web1").returncode == 1
    for one in waiting:
        one.close()


@pytest.fixture
def dev_log(node: FakeNode) -> Iterator[socket.socket]:
    """The journal's end of /dev/log."""
    (node.base / "root/dev").mkdir(parents=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as out:
        out.bind(str(node.base / "root/dev/log"))
        out.setblocking(False)
        yield out


@pytest.mark.parametrize(("command", "args"), [
    ("kc-vm-stop", ["web1"]), ("kc-vm-start", ["web1"]), ("kc-standby", ["on"]), ("kc-maintenance", ["on"])])
def test_administrators_command_is_logged_once_to_syslog_unless_it_is_a_dry_run(
        node: FakeNode, dev_log: socket.socket, command: str, args: list[str]) -> None:
    node.call(command, "--dry-run", *args)
    with pytest.raises(BlockingIOError):
        dev_log.recv(4096)
    node.call(command, "--timeout", "1", *args, SUDO_USER="eva")
    line = dev_log.recv(4096).decode()
    about = "web1: " if args == ["web1"] else ""
    assert line.startswith(f"<29>kc-typed: {about}typed by ") and f": {command} --config " in line
    with pytest.raises(BlockingIOError):
        dev_log.recv(4096)


def test_administrators_command_that_changes_nothing_is_not_logged(node: FakeNode, dev_log: socket.socket) -> None:
    node.call("kc-standby", "status")
    node.call("kc-standby", "off")
    with pytest.raises(BlockingIOError):
        dev_log.recv(4096)


def test_full_syslog_socket_does_not_block_kc_standby(node: FakeNode, dev_log: socket.socket) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other:
        other.setblocking(False)
        other.connect(dev_log.getsockname())
        with pytest.raises(BlockingIOError):
            while True:
                other.send(b"x")
    assert node.call("kc-standby", "on").returncode == 0


@pytest.mark.parametrize("options", [[], ["-q"], ["-n"]])
def test_fallback_reaches_stderr_the_result_and_the_journal(
        node: FakeNode, dev_log: socket.socket, monkeypatch: pytest.MonkeyPatch, options: list[str]) -> None:
    monkeypatch.setattr(Command, "work", staticmethod(lambda call: call.warn("web1: not frozen") or 0))
    done = node.call("kc-backup", "--json", *options)
    assert (done.returncode, done.stderr) == (0, "" if "-q" in options else "kc-backup: warning: web1: not frozen\n")
    if "-n" not in options:
        assert done.stdout == '{"warnings": ["web1: not frozen"]}\n'
        assert dev_log.recv(4096) == b"<28>kc-backup: web1: not frozen"
    with pytest.raises(BlockingIOError):
        dev_log.recv(4096)


def test_result_of_a_success_lists_the_errors_that_it_survived(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Command, "work", staticmethod(lambda call: call.error("web1: no backup") or 0))
    assert node.call("kc-night", "--json").stdout == '{"warnings": ["web1: no backup"]}\n'


@pytest.mark.parametrize("words", [["kc-vm-start", "web1"], ["kc-standby", "--wait", "on"]])
def test_typed_command_repeats_the_warnings_of_its_units(node: FakeNode, words: list[str]) -> None:
    node.answer("journalctl", "-q", "echo kc-vm-start: web1: a fallback")
    with node.qemu():
        assert '"warnings": ["web1: a fallback"]' in node.call(*words, "--json").stdout


@pytest.mark.parametrize("file", ["kisscluster.conf", "vm/web1.conf"])
def test_typed_command_warns_once_if_it_uses_the_last_valid_version_of_a_file(node: FakeNode, file: str) -> None:
    node.drbd("web1", BOTH_SECONDARY)
    node.settle()
    path = node.etc / file
    path.write_text(f"bakup = /srv/new\n{path.read_text()}")
    assert "last valid" not in node.call("kc-outdate", "web1").stderr, "a unit does not warn"
    done = node.call("kc-vm-stop", "--json", "web1", SYSTEMD_EXEC_PID="")
    (warning,) = [line for line in json.loads(done.stdout)["warnings"] if line.endswith("using the last valid version")]
    assert done.returncode == 0 and "bakup" in warning
    status = node.call("kc-status", "--json", SYSTEMD_EXEC_PID="")
    assert "warnings" not in json.loads(status.stdout), "it shows the error as a problem"
