"""Two real kc-heartbeats in two network namespaces, with files in place of DRBD."""

from __future__ import annotations

import os
import secrets
import shlex
import signal
import subprocess
from pathlib import Path

from tests.cli.node import may_be_realtime
from tests.lab import isolate
from tests.lab.net import Net
from tests.lab.pair import NODES, wait
from tests.lab.setup import kisscluster_conf

BIN = Path(__file__).resolve().parents[2] / "bin"
REAL_TIME = ["chrt", "--rr", "2"] if may_be_realtime() else []  # as in the unit
EVEN = " 10: cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate C r-----\n"
DISCONNECTED = " 10: cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown C r-----\n"
DEAD = "storage=down production=down ping=up trace=down unbroken=yes steady=yes starting=no "


class HeartbeatPair:
    """Both nodes' daemons, with an interval of 0.1 s and a deadtime of 1.2 s, so that a test takes seconds."""

    def __init__(self, base: Path, net: Net, secret: str = "") -> None:
        self.net = net
        self.base = base
        self.daemons: dict[str, subprocess.Popen[bytes]] = {}
        self.bins: dict[str, Path] = {}  # of a node that has other programs than this checkout's
        self.undo: list[tuple[str, str]] = []
        self.secret = secret or secrets.token_hex(32)
        for node in NODES:
            self._prepare(node)

    def _prepare(self, node: str) -> None:
        home = self.base / node
        (home / "etc/vm").mkdir(parents=True)
        (home / "etc/kisscluster.conf").write_text(kisscluster_conf(interval=0.1, deadtime=1.2, settle=0.5))
        (home / "etc/vm/web1.conf").write_text("node=node1\nmemory=32\ncpus=1\nbridge=br0\n")
        (home / "etc/secret").write_text(self.secret)
        (home / "etc/secret").chmod(0o600)
        (home / "by-res/web1").mkdir(parents=True)
        (home / "by-res/web1/0").symlink_to("../../../drbd10")
        (home / "run").mkdir()
        (home / "lib").mkdir()
        self.drbd(node, EVEN)

    def drbd(self, node: str, text: str) -> None:
        """Set the node's /proc/drbd."""
        (self.base / node / "proc.new").write_text("version: 8.4.11 (api:1/proto:86-101)\n" + text)
        (self.base / node / "proc.new").rename(self.base / node / "proc")

    def command(self, node: str, name: str, *arguments: str) -> list[str]:
        home, folder = self.base / node, self.bins.get(node, BIN)
        if name == "kc-housekeeping":
            folder = folder.with_name("libexec")
        return ["nsenter", f"--net=/run/netns/{self.net.prefix}{node}", "--", *REAL_TIME, str(folder / name),
                "--config", str(home / "etc/kisscluster.conf"), "--run-dir", str(home / "run"), *arguments]

    def environment(self, node: str) -> dict[str, str]:
        home = self.base / node
        return {**os.environ, "KC_NODE": node, "KC_PROC_DRBD": str(home / "proc"),
                "KC_BY_RES": str(home / "by-res"), "KC_STATE_DIR": str(home / "lib"), "KC_SYSRQ": str(home / "sysrq")}

    def start(self, *nodes: str) -> None:
        for node in nodes or NODES:
            self.daemons[node] = subprocess.Popen(self.command(node, "kc-heartbeat"), stdin=subprocess.DEVNULL,
                                                  stderr=subprocess.PIPE, env=self.environment(node),
                                                  preexec_fn=isolate.die_with_parent)

    def kill(self, node: str) -> bytes:
        """Kill the daemon, and return its stderr."""
        daemon = self.daemons.pop(node)
        daemon.send_signal(signal.SIGCONT)
        daemon.kill()
        return daemon.communicate()[1]

    def run(self, node: str, name: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(node, name, *arguments), stdin=subprocess.DEVNULL, text=True,
                              capture_output=True, env=self.environment(node), timeout=60)

    def inside(self, node: str, command: str, undo: str) -> None:
        """Run a command in the node's network namespace. close() runs `undo`."""
        self.undo.append((node, undo))
        self._inside(node, command)

    def _inside(self, node: str, command: str) -> None:
        netns = f"--net=/run/netns/{self.net.prefix}{node}"
        subprocess.run(["nsenter", netns, "--", *shlex.split(command)], check=True)

    def path(self, node: str, name: str) -> Path:
        return self.base / node / "run" / name

    def read(self, node: str, name: str) -> str | None:
        try:
            return self.path(node, name).read_text().rstrip("\n")
        except FileNotFoundError:
            return None

    def fact(self, node: str, name: str) -> str | None:
        """One value of the state file `links`."""
        values = dict(word.split("=") for word in (self.read(node, "links") or "").split())
        return values.get(name)

    def settled(self) -> None:
        """Wait until both nodes report all links as up and steady."""
        pair = "storage=up production=up ping=up trace=up unbroken=yes steady=yes starting=no storage_ip=up"
        for node in NODES:
            wait(lambda node=node: (self.read(node, "links") or "").startswith(pair), 10,
                 f"healthy links on {node}")

    def close(self) -> None:
        while self.undo:
            self._inside(*self.undo.pop())
        for node in list(self.daemons):
            self.kill(node)


def cut_off(pair: HeartbeatPair, node: str) -> None:
    """Drop all packets of that node, and let DRBD report the lost connection on both."""
    for network in ("production", "storage"):
        pair.net.silence(node, network, True)
    for each in NODES:
        pair.drbd(each, DISCONNECTED)
