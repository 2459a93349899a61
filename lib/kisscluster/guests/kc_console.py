"""kc-console: attach to a guest's serial console until Ctrl-] is typed."""

import os
import select
import signal
import socket
import sys
import termios
import tty
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.pipes import write
from kisscluster.base.signals import ENDS, fail_by_signals
from kisscluster.cluster.arguments import load_node, on_either_node, vm_argument
from kisscluster.cluster.for_tools.empty_disk import report_empty_disk
from kisscluster.hypervisor import console_log
from kisscluster.hypervisor.sockets import accepted, open_connection
from kisscluster.toolkit.guest_socket import socket_of

ESCAPE = b"\x1d"  # Ctrl-], as in telnet(1) and virsh(1)


@contextmanager
def raw_terminal(fd: int) -> Iterator[None]:
    """Put the terminal into raw mode, so that every key reaches the guest, and restore it afterwards."""
    if not os.isatty(fd):
        yield
        return
    before = termios.tcgetattr(fd)
    try:
        tty.setraw(fd, termios.TCSANOW)
        yield
    finally:
        for number in ENDS:
            signal.signal(number, signal.SIG_IGN)  # a second signal must not interrupt the restore
        with suppress(termios.error):  # the terminal has gone
            termios.tcsetattr(fd, termios.TCSAFLUSH, before)


def relay(guest: socket.socket) -> Exit:
    """Copy bytes both ways until the escape key, the end of the input, or the end of QEMU.

    Input is buffered here, so that the escape key also works while the guest reads nothing.
    """
    pending = b""
    while True:
        readable, writable, _ = select.select([0, guest], [guest] if pending else [], [])
        if guest in readable:
            data = guest.recv(65536)
            if not data:
                return Exit.UNAVAILABLE
            write(1, data)
        if writable:
            pending = pending[guest.send(pending) :]
        if 0 in readable:
            typed = escape = b""
            with suppress(OSError):  # a terminal that has gone counts as the end of the input
                typed, escape, _ = os.read(0, 65536).partition(ESCAPE)
            pending += typed
            if escape or not typed:
                with suppress(BlockingIOError):  # send as much of the rest as the socket takes at once
                    guest.send(pending)
                return Exit.OK


def attach(call: Call, path: str) -> tuple[Exit, str]:
    """Run the session; returns the exit status and the reason why it ended."""
    with open_connection(path, call.timeout) as guest:
        earlier = console_log.read(call.run, call.options.vm)  # at once: all later output comes through the socket
        accepted(guest, path, min(2.0, call.timeout))
        call.log(f"attached to {call.options.vm}; leave with Ctrl-]")
        call.prints_data = True
        guest.setblocking(False)
        try:
            write(1, console_log.last_lines(earlier).encode())
            with raw_terminal(0):
                status = relay(guest)
        except Failure as failure:
            return failure.status, str(failure)
        except OSError as error:
            return Exit.UNAVAILABLE, error.strerror or str(error)
        return status, "detached" if status == Exit.OK else "QEMU ended"


def work(call: Call) -> int:
    with socket_of(call, "serial", connects=not call.dry) as path:
        if call.dry:
            call.runner.announce(f"socat -,rawer,escape=0x1d UNIX-CONNECT:{path}")
            return Exit.OK
        fail_by_signals()
        report_empty_disk(call, load_node(call).config, call.options.vm)
        status, why = attach(call, path)
    if sys.stderr.isatty():
        call.log("")
    report = call.error if status else call.log
    report(f"{call.options.vm}: {why}")
    return status


main = on_either_node(
    Command("kc-console", "Attach to a guest's serial console; leave with Ctrl-].", work, vm_argument, timeout=10),
    is_console=True,
)
