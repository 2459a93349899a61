"""kc-monitor: reset a guest, insert or eject a CD image, or send a QMP command."""

import argparse
import json
import os
import shlex
import signal
import stat
from contextlib import closing
from typing import Any

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import ENDS
from kisscluster.cluster.arguments import on_either_node, vm_argument
from kisscluster.hypervisor import agent
from kisscluster.hypervisor.qmp import Qmp, request
from kisscluster.toolkit.guest_socket import socket_of

POLL_INTERVAL = 0.05  # seconds
# action: (minimum and maximum number of arguments, their description)
ACTIONS = {
    "reset": (0, 0, "no argument"),
    "insert": (1, 1, "an ISO file"),
    "eject": (0, 0, "no argument"),
    "boot": (1, 1, "an ISO file"),
    "qmp": (1, 2, "a QMP command and its arguments as one JSON object"),
}


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    parser.add_argument("action", choices=ACTIONS)
    parser.add_argument("words", nargs="*", metavar="ARG", help="insert, boot: an ISO file; qmp: COMMAND [JSON]")
    parser.add_argument("--second", action="store_true", help="insert, eject: use the second CD drive")
    parser.add_argument("--force", action="store_true", help="insert, eject: even if the guest has locked the drive")


class Monitor:
    """A QMP connection. A dry run prints each request as a socat(1) command instead."""

    def __init__(self, call: Call, path: str) -> None:
        self.call = call
        self.path = path
        self.qmp = None if call.dry else Qmp(path, call.timeout)

    def request(self, command: str, arguments: dict[str, object], *fds: int) -> Any:
        line = shlex.quote(request("qmp_capabilities", {}) + request(command, arguments))
        self.call.runner.announce(f"printf %s {line} | socat -t5 - UNIX-CONNECT:{self.path}")
        return self.qmp.request(command, arguments, fds) if self.qmp else {}

    def close(self) -> None:
        if self.qmp:
            self.qmp.__exit__()


def open_image(path: str) -> int:
    """Open the image with the caller's permissions: QEMU's own user may not be able to read it."""
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    if not stat.S_ISREG(os.fstat(fd).st_mode):
        os.close(fd)
        raise Failure(Exit.USAGE, f"{path}: expected a regular file with a CD image")
    return fd


def insert(monitor: Monitor, drive: str, fd: int, force: bool) -> None:
    """Pass the open file to QEMU. QEMU duplicates the descriptor, so the fd set can be removed afterwards."""
    reply = monitor.request("add-fd", {}, fd)
    number = reply.get("fdset-id", 0) if isinstance(reply, dict) else 0
    try:
        medium = {"id": drive, "filename": f"/dev/fdset/{number}", "format": "raw", "read-only-mode": "read-only"}
        monitor.request("blockdev-change-medium", {**medium, "force": force})
    finally:
        monitor.request("remove-fd", {"fdset-id": number})


def wait_for_cd_read(qmp: Qmp, seconds: float) -> bool:
    """Wait until the firmware reads the CD, which shows that it has chosen the boot device.

    SeaBIOS follows an external reset with one to five of its own, and reads the boot order again at each.
    """
    if not qmp.wait("RESET", 1, seconds):
        return False
    try:
        before = cd_read_count(qmp)
        while cd_read_count(qmp) == before:
            clock.sleep(POLL_INTERVAL)
    except Failure:  # the connection has timed out
        return False
    return True


def cd_read_count(qmp: Qmp) -> list[Any]:
    drives = [drive.get("stats") for drive in qmp.items("query-blockstats") if drive.get("qdev") == "cd0"]
    return [stats.get("rd_operations") for stats in drives if isinstance(stats, dict)]


def boot(monitor: Monitor) -> None:
    """Reset with the CD first in the boot order, then undo that, so that the guest's next reset boots its disk."""
    order: dict[str, object] = {"path": "/machine/peripheral/cd0", "property": "bootindex"}
    # clear the index first: if a killed call has left 0, QEMU refuses 0 as already in use
    for value in (-1, 0):
        monitor.request("qom-set", {**order, "value": value})
    try:
        monitor.request("system_reset", {})
        if monitor.qmp and not wait_for_cd_read(monitor.qmp, monitor.call.timeout):
            vm = monitor.call.options.vm
            raise Failure(Exit.UNAVAILABLE, f"{vm}: its firmware has not read the CD: is the guest paused?")
    finally:
        # a timeout leaves the connection unusable
        monitor.close()
        again = Monitor(monitor.call, monitor.path)
        again.request("qom-set", {**order, "value": -1})
        monitor.qmp = again.qmp


def parse_request(words: list[str]) -> tuple[str, dict[str, object]]:
    """A QMP command and its arguments; raises Failure USAGE."""
    try:
        found = json.loads(words[1]) if len(words) > 1 else {}
        # Python also takes NaN and text that is not UTF-8. QEMU's error for those lacks our id, so we would wait
        json.dumps([words[0], found], allow_nan=False, ensure_ascii=False).encode()
    except ValueError as error:
        raise Failure(Exit.USAGE, f"{' '.join(words)!r}: {error}: expected a command and one JSON object") from None
    if not isinstance(found, dict):
        raise Failure(Exit.USAGE, f"{words[1]!r}: expected one JSON object")
    return words[0], found


def act(call: Call, monitor: Monitor, fd: int) -> None:
    call.note_typed()
    options = call.options
    drive = "cd1" if options.second else "cd0"
    if options.action == "reset":
        monitor.request("system_reset", {})
    elif options.action == "insert":
        insert(monitor, drive, fd, options.force)
    elif options.action == "eject":
        monitor.request("eject", {"id": drive, "force": options.force})
    else:
        insert(monitor, "cd0", fd, force=True)
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, ENDS)  # until the boot order is restored
        try:
            boot(monitor)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    call.answer(vm=options.vm, done=options.action)


def qmp(call: Call, monitor: Monitor, command: str, given: dict[str, object]) -> None:
    answer = monitor.request(command, given)
    if command == "cont" and not call.dry:
        correct_clock(call, monitor)
    if (call.options.json or not call.options.quiet) and not call.dry:
        call.prints_data = True
        print(json.dumps(answer, indent=None if call.options.json else 2))


def correct_clock(call: Call, monitor: Monitor) -> None:
    """A guest's clock stands still while the guest is paused."""
    try:
        if late := agent.set_clock(os.path.dirname(monitor.path)):
            call.log(f"{call.options.vm}: its clock was {late:.0f} s behind and has been set")
    except Failure as failure:
        call.warn(f"{call.options.vm}: its clock may be behind: {failure}")


def check_arguments(options: argparse.Namespace) -> None:
    minimum, maximum, what = ACTIONS[options.action]
    if not minimum <= len(options.words) <= maximum:
        raise Failure(Exit.USAGE, f"{options.action}: {shlex.join(options.words)!r}: expected {what}")
    if options.second and options.action not in ("insert", "eject"):
        raise Failure(Exit.USAGE, f"{options.action} --second: expected insert or eject: only the first drive boots")


def names_file(options: argparse.Namespace) -> bool:
    """A QMP command such as screendump can name one, too."""
    return options.action in ("insert", "boot") or any("/" in word for word in options.words)


def work(call: Call) -> int:
    check_arguments(call.options)
    action, words = call.options.action, call.options.words
    qmp_request = parse_request(words) if action == "qmp" else None
    fd = open_image(words[0]) if action in ("insert", "boot") else -1
    with socket_of(call, "monitor", connects=not call.dry) as path, closing(Monitor(call, path)) as monitor:
        if qmp_request:
            qmp(call, monitor, *qmp_request)
        else:
            act(call, monitor, fd)
    return Exit.OK


PURPOSE = "Reset a guest, change its CD, or send a QMP command."
DANGER = "reset and boot reset the guest without asking, and `qmp quit` cuts its power. Unwritten data is lost."
main = on_either_node(Command("kc-monitor", PURPOSE, work, arguments, timeout=10, danger=DANGER), names_file)
