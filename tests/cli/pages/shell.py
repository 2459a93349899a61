"""Runs the manual's shell scripts with the real commands, on a node whose systemd and peer are played by the test."""

import os
import re
import shlex
import signal
import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

from tests.cli.drbd_guest import DrbdGuest, drbd_guest
from tests.cli.drbd_states import PRIMARY, SECONDARY
from tests.cli.forked import LONGEST
from tests.cli.node import BIN, STUB, FakeNode, put
from tests.cli.qemu_guest import MIB, HaltedGuest
from tests.cli.situations import make_healthy

# The commands' own ssh begins with -o, and finds no peer. A script's ssh is recorded, and answers by its host.
SSH = STUB.replace("\n", "\ncase $1 in -o*) exit 255 ;; -n) shift ;; esac\n", 1)
UNIT = """
case $2 in kc-vm@web1.*)
    {action} {base}/run/local/running/web1
    sed -i 's,ro:[A-Za-z]*/Secondary,ro:{role}/Secondary,' {base}/proc.web1 {base}/proc
    sed -i 's, [A-Za-z]*/Secondary, {role}/Secondary,' {base}/run/drbd/web1
esac"""


class Result(NamedTuple):
    status: int
    out: str
    err: str
    calls: str  # of stub programs, a line for each


class QuietGuest(DrbdGuest, HaltedGuest):
    sizes: tuple[int, ...] = (MIB, MIB)


class Shell(ExitStack):
    """`node` is healthy: web1 runs here, and web2 on the peer. Scripts run in its folder."""

    def __init__(self, base: Path) -> None:
        super().__init__()
        self.base = base
        self.node = node = FakeNode(base / "n")
        self.stuck: set[str] = set()  # guests whose migration fails
        self.variables: dict[str, str] = {}
        make_healthy(node)
        node.echo_flags()
        self.program("ssh", SSH)
        node.answer("systemctl", "start", UNIT.format(base=node.base, action="touch", role="Primary"))
        node.answer("systemctl", "stop", UNIT.format(base=node.base, action="rm -f", role="Secondary"))

    def program(self, name: str, text: str = STUB) -> None:
        path = self.node.base / "bin" / name
        put(path, text.format(log=self.node.log, answers=self.node.base / "answers"))
        path.chmod(0o755)

    def use_store(self) -> Path:
        """Also give web1 a disk that can be read while it is stopped, and a monitor for its start."""
        node, conf = self.node, self.node.etc / "kisscluster.conf"
        store = node.base / "store"
        store.mkdir()
        conf.write_text(f"backup = {store}\n{conf.read_text()}")
        (node.base / "bin/setpriv").unlink()
        node.volumes("web1", {0: MIB}, 11)
        node.drbd("web1", PRIMARY)
        node.answer("drbdadm", "sh-ll-dev", f"echo {node.base}/by-res/$2")
        self.enter_context(node.qemu())
        return store

    def start_qemu(self) -> DrbdGuest:
        """A real QEMU for web1. After a rollback has ended it, its unit starts only a monitor."""
        guest = self.enter_context(drbd_guest(self.node, QuietGuest))
        self.enter_context(self.node.qemu("next"))
        start = self.node.base / "answers/systemctl.start"
        action = f"ln -f {guest.where}/next {guest.where}/qmp; touch"
        unit = UNIT.format(base=self.node.base, action=action, role="Primary")
        start.write_text(start.read_text() + unit)
        return guest

    def add_visitor(self, vm: str) -> None:
        """A guest of the peer that runs here."""
        put(self.node.etc / f"vm/{vm}.conf", (self.node.etc / "vm/web2.conf").read_text())
        self.node.drbd(vm, PRIMARY)
        self.node.facts({f"local/running/{vm}": "", f"peer/local/running/{vm}": None, f"peer/drbd/{vm}": SECONDARY})

    def is_set(self, flag: str) -> bool:
        file = self.node.run / "local" / flag
        return file.exists() and file.read_text().startswith("yes")

    def running(self) -> list[str]:
        return sorted(file.name for file in self.node.run.glob("local/running/[!.]*"))

    def send(self, vm: str) -> None:
        if vm not in self.stuck:
            self.node.drbd(vm, SECONDARY)
            self.node.facts({f"peer/local/running/{vm}": "", f"local/running/{vm}": None})
        outcome = "failed: the link broke" if vm in self.stuck else "handed over"
        self.node.facts({f"migration/{vm}": outcome, f"local/outgoing/{vm}": None})

    def _play_cluster(self) -> None:
        self.node.confirms = True
        self.node.beat()
        for vm in self.running():
            if self.is_set("standby") or (self.node.run / f"local/outgoing/{vm}").exists():
                self.send(vm)

    def _on_node(self, script: str) -> str:
        node = self.node
        places = {"/etc/kisscluster": node.etc, "/run/kisscluster": node.run, "/var/lib/kisscluster": node.lib,
                  "/dev/drbd/by-res": node.base / "by-res", "/proc/drbd": node.base / "proc", "/srv": node.base / "srv"}
        (node.base / "srv/images").mkdir(parents=True, exist_ok=True)
        return re.sub("|".join(places), lambda found: str(places[found[0]]), script)

    def run(self, script: str, *arguments: str) -> Result:
        node = self.node
        for command in BIN.glob("kc-*"):
            if not (node.base / "bin" / command.name).exists():
                self.program(command.name, f'#!/bin/sh\nexec {shlex.join(node.argv(command.name))} "$@"')
        node.called()
        self._play_cluster()
        argv = ["timeout", str(LONGEST), "sh", "-c", self._on_node(script), "sh", *arguments]
        with subprocess.Popen(argv, env=node.environment() | self.variables, cwd=node.base, start_new_session=True,
                              text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE) as process:
            try:
                while True:
                    with suppress(subprocess.TimeoutExpired):
                        out, err = process.communicate(timeout=0.1)
                        return Result(process.returncode, out, err, "\n".join(node.called()))
                    self._play_cluster()
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)
