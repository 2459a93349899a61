"""A fence device on the LAN: a power strip, which also plays each node's management board."""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path

from tests.lab import build, isolate
from tests.lab.net import Net
from tests.lab.pair import NODES, SWITCH, wait

PORT = 2323
ASK = f"socat -t 10 - TCP:{SWITCH}:{PORT},connect-timeout=3 | grep -qx off"
BOARD, ON = "board", "on"
POWER_ON = f"echo {{node}} {ON} | socat -t 30 - TCP:{SWITCH}:{PORT},connect-timeout=3"
# by the state of a fence command, as the scenarios name it
COMMANDS = {
    "works": f"echo {{node}} | {ASK}",
    "broken": "echo no answer from the power strip >&2; exit 1",
    BOARD: f"echo {{node}} {BOARD} | {ASK} || {{{{ echo no answer from the management board >&2; exit 1; }}}}",
}


class PowerStrip:
    """Listens on the switch's address, and answers `off` once the named node has no power.

    As a management board it answers only while that node has power. `cut` returns whether it had.
    """

    def __init__(self, net: Net, cut: Callable[[str], bool], switch_on: Callable[[str], None] | None = None) -> None:
        self.cut, self.switch_on = cut, switch_on
        self.path = build.lab_dir() / f"strip-{os.getpid()}-{net.netns}"
        self.path.unlink(missing_ok=True)
        self.server = socket.socket(socket.AF_UNIX)
        self.server.bind(str(self.path))
        self.server.listen()
        threading.Thread(target=self._serve, daemon=True).start()
        listen = f"TCP-LISTEN:{PORT},fork,reuseaddr"
        self.relay = subprocess.Popen(net.enter("socat", listen, f"UNIX-CONNECT:{self.path}"),
                                      stdin=subprocess.DEVNULL, preexec_fn=isolate.die_with_parent)
        wait(lambda: _listens(net), 5, "the power strip listens")

    def _serve(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.server.accept()
                with client, client.makefile("rw") as stream:
                    self._answer(stream.readline().strip(), stream.write)

    def _answer(self, line: str, write: Callable[[str], object]) -> None:
        node, _, device = line.partition(" ")
        if node in NODES and device == ON and self.switch_on:
            self.switch_on(node)
        elif node in NODES and (self.cut(node) or device != BOARD):
            write("off\n")

    def close(self) -> None:
        """Unplug it."""
        self.relay.kill()
        self.relay.wait()
        with contextlib.suppress(OSError):
            self.server.shutdown(socket.SHUT_RDWR)
        self.server.close()
        Path(self.path).unlink(missing_ok=True)


def _listens(net: Net) -> bool:
    done = subprocess.run(net.enter("ss", "-Hltn", f"sport = :{PORT}"), capture_output=True, text=True)
    return bool(done.stdout.strip())
