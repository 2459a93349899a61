"""Run the product's commands in forks of this process, also when another command or a shell starts them.

A fork needs no imports, and inherits the site's clock. Each program that a node lacks is a client of this process.
"""

from __future__ import annotations

import gc
import importlib
import os
import pkgutil
import runpy
import select
import signal
import socket
import sys
import time
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, NoReturn

import kisscluster
from kisscluster.base import clock, journal
from kisscluster.base.run import Completed

BIN = Path(kisscluster.__file__).resolve().parents[2] / "bin"  # of the checkout under test
LONGEST = 300  # seconds
MODELLED = ("drbdadm", "systemctl", "timedatectl", "ansible-playbook")
# These only succeed. Boot tests and comparisons change neither a guest nor a backup.
IDLE = ("kc-prove", "kc-compare", "ip", "journalctl", "logger", "nft", "ping")
# It passes its stdin, stdout and stderr. Importing `socket` would triple its run time.
CLIENT = """\
#!/usr/bin/python3 -IS
import _socket, posix, sys
line = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
line.connect("{address}")
files = b"".join(fd.to_bytes(4, sys.byteorder) for fd in range(3))
words = [posix.environ[b"KC_NODE"].decode(), sys.argv[0].rpartition("/")[2], *sys.argv[1:]]
line.sendmsg(["\\0".join(words).encode()], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, files)])
posix._exit(line.recv(1)[0])
"""
# Real nodes have the same paths, and these have a folder each
SSH = """\
#!/bin/bash
test "$KC_NODE" = node1 && peer=node2 || peer=node1
line=${{!#}}
line=${{line//"{base}/$KC_NODE/"/"{base}/$peer/"}}
KC_NODE=$peer exec sh -c "$line"
"""


class Result(NamedTuple):
    status: int
    stdout: str
    text: str  # all that it has printed
    journal: str


def import_product() -> None:
    for module in pkgutil.walk_packages(kisscluster.__path__, "kisscluster."):
        importlib.import_module(module.name)
    importlib.import_module("configobj")


class Commands:
    """Those of one pair. `modelled` plays a program on a node, and `tick` lets the cluster react."""

    def __init__(self, base: Path, modelled: Callable[[str, list[str]], Completed], tick: Callable[[], None]) -> None:
        self.base, self.modelled, self.tick = base, modelled, tick
        self.journal = base / "journal"
        self.server = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.server.bind(str(base / "socket"))
        self.server.listen()
        self.children: dict[int, tuple[int, socket.socket | None]] = {}  # by pidfd: the process, and its caller
        folder = base / "bin"
        folder.mkdir()
        for name, text in (("client", CLIENT.format(address=base / "socket")), ("ssh", SSH.format(base=base))):
            (folder / name).write_text(text)
            (folder / name).chmod(0o755)
        for name in {*os.listdir(BIN), *MODELLED, *IDLE}:
            (folder / name).symlink_to("/bin/true" if name in IDLE else "client")

    def run(self, node: str, argv: Sequence[str]) -> Result:
        """Run a command as if typed."""
        with open(os.devnull) as null, open(os.memfd_create("out")) as out, open(os.memfd_create("err")) as err:
            self.tick()
            self.journal.write_text("")
            self._start(node, argv, [null.fileno(), out.fileno(), err.fileno()], None)
            status = self._serve()
            self.tick()
            out.seek(0)
            err.seek(0)
            stdout = out.read()
            return Result(status, stdout, err.read() + stdout, self.journal.read_text())

    def kill(self) -> None:
        for pid, _ in self.children.values():
            with suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGKILL)

    def close(self) -> None:
        self.kill()
        for fd, (pid, caller) in self.children.items():
            os.waitpid(pid, 0)
            os.close(fd)
            if caller:
                caller.close()
        self.children.clear()
        self.server.close()

    def _serve(self) -> int:
        """Answer the clients until all commands have ended. Return the status of the typed one."""
        end, typed = time.monotonic() + LONGEST, 0
        while self.children:
            if time.monotonic() > end:
                raise TimeoutError(f"a command did not end within {LONGEST} s")
            ready = select.select([self.server.fileno(), *self.children], [], [], 1)[0]
            if not ready:
                self.tick()
            elif ready[0] in self.children:
                pid, caller = self.children.pop(ready[0])
                os.close(ready[0])
                status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
                if caller:
                    _reply(caller, status)
                else:
                    typed = status
            else:
                self._answer(self.server.accept()[0])
        return typed

    def _answer(self, caller: socket.socket) -> None:
        message, files, _, _ = socket.recv_fds(caller, 1 << 16, 3)
        node, *argv = message.decode().split("\0")
        self.tick()
        if not argv:
            _reply(caller, 0)
        elif argv[0] in MODELLED:
            done = self.modelled(node, argv)
            self.tick()
            with suppress(BrokenPipeError):  # the caller was killed
                os.write(files[1], done.stdout.encode())
                os.write(files[2], done.stderr.encode())
            _reply(caller, done.status)
        else:
            self._start(node, argv, files, caller)
        for fd in files:
            os.close(fd)

    def _start(self, node: str, argv: Sequence[str], files: list[int], caller: socket.socket | None) -> None:
        sys.stdout.flush()
        if not (pid := os.fork()):
            self._become(node, argv, files)
        self.children[os.pidfd_open(pid)] = pid, caller

    def _sleep(self, seconds: float) -> None:
        """A command that waits lets the cluster react at once."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as line:
            line.connect(str(self.base / "socket"))
            line.send(b"tick")
            line.recv(1)
        time.sleep(seconds / 10)

    def _log(self, identifier: str, line: str, level: int) -> None:
        with self.journal.open("a") as file:
            print(f"{identifier}: {line}", file=file)

    def _become(self, node: str, argv: Sequence[str], files: list[int]) -> NoReturn:
        root, status = self.base / node, 1
        try:
            gc.freeze()  # a collection would copy every page
            os.setsid()
            os.chdir(root)
            for number, fd in enumerate(files):
                os.dup2(fd, number)
            os.closerange(3, 1024)
            sys.stdin, sys.stdout, sys.stderr = (
                os.fdopen(fd, mode, buffering=1, closefd=False) for fd, mode in enumerate("rww"))
            os.environ.clear()
            os.environ.update(
                PATH=f"{self.base}/bin:/usr/bin:/bin", HOME=str(root), TZ="UTC", KC_NODE=node, KC_ROOT=str(root),
                KC_STATE_DIR=f"{root}/state", KC_PROC_DRBD=f"{root}/proc/drbd", KC_BY_RES=f"{root}/dev/by-res",
                KC_SYSRQ=f"{root}/sysrq", KC_USERMODE_HELPER=f"{root}/helper")
            time.tzset()
            os.nice = lambda _: 0  # beside other tests, a nice process may wait for minutes
            clock.sleep, journal.log = self._sleep, self._log
            places = ["--config", f"{root}/etc/kisscluster/kisscluster.conf", "--run-dir", f"{root}/run"]
            folder = BIN.with_name("libexec") if argv[0] == "kc-housekeeping" else BIN
            sys.argv = [str(folder / argv[0]), *places, *argv[1:]]
            runpy.run_path(sys.argv[0], run_name="__main__")
        except SystemExit as end:
            status = int(end.code or 0)
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(status)


def _reply(caller: socket.socket, status: int) -> None:
    with caller, suppress(BrokenPipeError):
        caller.send(bytes([status % 256]))
