"""kc-console on a real terminal, with a socket in place of QEMU's serial port."""

import os
import pty
import signal
import socket
import subprocess
import termios
from collections.abc import Iterator
from contextlib import suppress

import pytest

from tests.cli.node import FakeNode
from tests.cli.serial_guest import TIMEOUT, vm_folder
from tests.lab.pair import wait


class Terminal:
    """kc-console on a terminal of its own."""

    def __init__(self, node: FakeNode) -> None:
        self.master, self.slave = pty.openpty()
        self.before = termios.tcgetattr(self.slave)
        self.output = b""
        self.process = subprocess.Popen(node.argv("kc-console", "web1"), env=node.environment(), stdin=self.slave,
                                        stdout=self.slave, stderr=self.slave, start_new_session=True)
        os.set_blocking(self.master, False)

    def wait_for(self, text: bytes) -> None:
        wait(lambda: text in self._more(), TIMEOUT, f"{text!r} is shown")

    def _more(self) -> bytes:
        with suppress(BlockingIOError):
            self.output += os.read(self.master, 65536)
        return self.output

    def is_raw(self) -> bool:
        return not termios.tcgetattr(self.slave)[3] & (termios.ICANON | termios.ECHO | termios.ISIG)

    def wait_for_exit(self) -> int:
        wait(lambda: (self._more(), self.process.poll() is not None)[1], TIMEOUT, "kc-console ends")
        assert termios.tcgetattr(self.slave) == self.before
        os.close(self.master)
        os.close(self.slave)
        return self.process.returncode


class Serial:
    """QEMU's end of a serial port."""

    def __init__(self, node: FakeNode) -> None:
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(vm_folder(node) / "serial"))
        self.listener.listen(1)
        self.listener.settimeout(60)

    def accept(self) -> socket.socket:
        connection, _ = self.listener.accept()
        connection.settimeout(60)
        return connection


@pytest.fixture
def serial(node: FakeNode) -> Iterator[Serial]:
    out = Serial(node)
    with node.beating():
        yield out
    out.listener.close()


def test_console_passes_control_keys_to_the_guest_and_exits_at_ctrl_right_bracket(
        node: FakeNode, serial: Serial) -> None:
    terminal = Terminal(node)
    with serial.accept() as port:
        wait(terminal.is_raw, TIMEOUT, "the terminal is raw")
        port.sendall(b"login: ")
        terminal.wait_for(b"login: ")
        os.write(terminal.master, b"\x03\x1a\r")
        got = b""
        while len(got) < 3:
            got += port.recv(16)
        assert got == b"\x03\x1a\r"
        os.write(terminal.master, b"last\x1dnot this")
        assert terminal.wait_for_exit() == 0
        assert port.recv(64) + port.recv(64) == b"last"


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP, signal.SIGINT, signal.SIGQUIT])
def test_console_restores_the_terminal_after_a_signal(node: FakeNode, serial: Serial, number: signal.Signals) -> None:
    terminal = Terminal(node)
    with serial.accept():
        wait(terminal.is_raw, TIMEOUT, "the terminal is raw")
        terminal.process.send_signal(number)
        assert terminal.wait_for_exit() == 1


def test_console_restores_the_terminal_when_qemu_ends(node: FakeNode, serial: Serial) -> None:
    terminal = Terminal(node)
    with serial.accept():
        wait(terminal.is_raw, TIMEOUT, "the terminal is raw")
    assert terminal.wait_for_exit() == 69


def test_console_exits_at_ctrl_right_bracket_even_if_the_guest_reads_no_input(node: FakeNode, serial: Serial) -> None:
    terminal = Terminal(node)
    with serial.accept():
        wait(terminal.is_raw, TIMEOUT, "the terminal is raw")
        written = 0

        def is_written() -> bool:
            nonlocal written
            written += try_write(terminal.master, b"x" * 4096)
            return written >= 1 << 20

        wait(is_written, TIMEOUT, "1 MiB is typed", every=0.001)
        wait(lambda: try_write(terminal.master, b"\x1d"), TIMEOUT, "the key to leave is typed")
        assert terminal.wait_for_exit() == 0


def try_write(fd: int, data: bytes) -> int:
    try:
        return os.write(fd, data)
    except BlockingIOError:
        return 0


def test_console_of_a_guest_with_an_empty_disk_names_the_command_that_boots_a_cd(
        node: FakeNode, serial: Serial) -> None:
    disk = node.base / "by-res/web1/0"
    disk.unlink()
    disk.write_bytes(bytes(1 << 20))
    terminal = Terminal(node)
    with serial.accept():
        wait(terminal.is_raw, TIMEOUT, "the terminal is raw")
    terminal.wait_for_exit()
    assert b"its first disk looks empty; to boot a CD, type on node1: kc-monitor web1 boot FILE.iso" in terminal.output
