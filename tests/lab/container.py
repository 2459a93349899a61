"""The container pair: two systemd nodes in their own namespaces, with a stand-in for DRBD, up in a second."""

from __future__ import annotations

import itertools
import json
import os
import re
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from kisscluster.base.exits import Exit
from tests.lab import build, container_root, isolate, pair, setup
from tests.lab.container_node import BOOT_SECONDS, CommandError, Node
from tests.lab.net import Net
from tests.lab.pair import NODES, VMS, Dots, Network
from tests.lab.serial import Collector

DISK_MEBIBYTES = 2
DISK_SPACE = "16g"  # of both nodes, whatever memory this machine has: kc-prove wants 8 GiB free
PAUSE = 1.0  # seconds before a command is retried
# Journal lines of every tick
NOISE = re.compile(r"systemd\[1\]: (Starting |Finished )?kc-(quorum|failover)\.service( - |: Deactivated)")
_numbers = itertools.count()
META = {"current": 0, "bitmap": 0, "history": [0, 0], "consistent": True, "up_to_date": True, "peer_outdated": False,
        "primary": False, "dirty": []}
DISKS = {vm: f"{container_root.DISKS}/{vm}" for vm in VMS}
OPEN: list[ContainerPair] = []  # for the report of a failed test


class ContainerPair:
    """A Pair of containers. Without `deb`, the nodes have no KISScluster.

    `more`: further Debian packages for both nodes. `suites`: a node's Debian release, if it is not the newest.
    """

    def __init__(self, deb: Path | None, more: Sequence[str] = (), suites: Mapping[str, str] | None = None) -> None:
        isolate.enter()
        container_root.check_host()
        container_root.sweep()
        debians = {**dict.fromkeys(NODES, container_root.SUITE), **(suites or {})}
        lowers = {node: container_root.layers(deb, more, suite) for node, suite in debians.items()}
        number = next(_numbers)
        self.base = build.lab_dir() / f"run-{os.getpid()}-{number}"
        self.base.mkdir(exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_SPACE}", "lab", str(self.base)], check=True)
        self.net = Net(prefix=f"container{number}-")
        isolate.on_exit(self.close)
        self.nodes = {name: Node(name, self.base / name, lowers[name], self.net) for name in NODES}
        self._make_disks()
        self._closing = threading.Event()
        self.collector = Collector(lambda node, vm: self.nodes[node].inside(f"/run/kisscluster/vm/{vm}/serial"))
        self._watcher = threading.Thread(target=self._watch, daemon=True)
        self._watcher.start()
        self.spoiled = False  # by a test; the next one renews the pair
        self.configuration: list[str] = []  # as it was when both nodes were healthy
        OPEN.append(self)
        self._together(Node.boot)

    def renew(self) -> None:
        """Reset both nodes to their first boot, and end every fault."""
        self._together(Node.renew)
        self.net.heal()
        self.collector.forget()
        self.spoiled = False
        self._make_disks()
        self._together(Node.boot)

    def _make_disks(self) -> None:
        for vm in VMS:
            meta = {**META, "current": 0x1000 + VMS[vm].minor * 2}
            for node in self.nodes.values():
                disk = node.root / DISKS[vm].lstrip("/")
                disk.parent.mkdir(parents=True, exist_ok=True)
                disk.write_bytes(setup.guest_disk(DISK_MEBIBYTES, VMS[vm].ticks))
                disk.with_name(disk.name + ".meta").write_text(json.dumps(meta))

    def _together(self, action: Callable[[Node], None]) -> None:
        errors: list[BaseException] = []

        def guarded(node: Node) -> None:
            try:
                action(node)
            except BaseException as error:
                errors.append(error)

        threads = [threading.Thread(target=guarded, args=[node]) for node in self.nodes.values()]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        if errors:
            raise errors[0]

    def _watch(self) -> None:
        """A node that wrote to its sysrq-trigger, or called reboot(2), is power-cycled."""
        while not self._closing.wait(0.02):
            for node in self.nodes.values():
                node.obey_sysrq()

    # The Pair

    def run(self, node: str, command: str, timeout: float = 30, check: bool = True
            ) -> subprocess.CompletedProcess[str]:
        """Run a shell command as root inside a node. Retry it while it exits with "try again"."""
        end = time.monotonic() + timeout
        while True:
            try:
                return self.nodes[node].run(command, timeout, check)
            except CommandError as error:
                if error.status != Exit.AGAIN or time.monotonic() > end:
                    raise
            time.sleep(PAUSE)

    def write(self, node: str, path: str, text: str, mode: int = 0o644) -> None:
        """Write a file inside a node."""
        self.nodes[node].run(f"install -D -m {mode:o} /dev/stdin '{path}'", stdin=text)

    def read(self, node: str, path: str) -> str:
        """Read a file inside a node."""
        return self.nodes[node].run(f"cat '{path}'").stdout

    def power_off(self, node: str) -> None:
        """Pull the plug."""
        self.nodes[node].kill()

    def power_on(self, node: str) -> None:
        """Boot again; returns when commands can be run."""
        self.nodes[node].boot()

    def is_on(self, node: str) -> bool:
        """Has it power?"""
        return self.nodes[node].has_power

    def boots(self, node: str) -> int:
        """How often the node has booted since this pair was created."""
        return self.nodes[node].boots

    def pause(self, node: str) -> None:
        """The whole node stands still and answers nothing."""
        self.nodes[node].freeze(True)

    def resume(self, node: str) -> None:
        """End a pause."""
        self.nodes[node].freeze(False)

    def cable(self, node: str, network: Network, up: bool) -> None:
        """Pull a cable out (the node sees its carrier go) or put it back."""
        self.net.cable(node, network, up)

    def silence(self, node: str, network: Network, on: bool) -> None:
        """Drop the packets of that link while its carrier stays up, or stop doing so."""
        self.net.silence(node, network, on)

    def switch(self, up: bool) -> None:
        """Switch the LAN's switch off or on."""
        self.net.switch(up)

    def fail_disk(self, node: str, vm: str, failed: bool, empty: bool = False) -> None:
        """The stand-in treats `detach` as a disk error. A node that is off attaches its disks when it boots."""
        if empty:
            self._empty_disk(node, vm)
        if failed or self.is_on(node):
            self.run(node, f"drbdadm {'detach' if failed else 'attach'} {vm}")

    def _empty_disk(self, node: str, vm: str) -> None:
        disk = self.nodes[node].root / DISKS[vm].lstrip("/")
        with disk.open("r+b") as file:
            file.write(bytes(DISK_MEBIBYTES << 20))
        meta = {**META, "consistent": False, "up_to_date": False}
        disk.with_name(disk.name + ".meta").write_text(json.dumps(meta))

    def dots(self, vm: str) -> Dots:
        """What a guest printed so far."""
        return self.collector.dots[vm]

    def acknowledged(self, vm: str) -> int:
        """How many writes the guest has seen confirmed."""
        return len(self.dots(vm))

    def counter(self, node: str, vm: str) -> int:
        """The counter on that node's copy of the guest's disk."""
        with (self.nodes[node].root / DISKS[vm].lstrip("/")).open("rb") as disk:
            return setup.count_on(disk.read(1024))

    def wait(self, predicate: Callable[[], object], timeout: float, what: str) -> float:
        """Wait until a predicate holds."""
        return pair.wait(predicate, timeout, what)

    def journal(self, node: str, lines: int = 200) -> str:
        """The end of a node's journal, also of a dead one."""
        directory = self.nodes[node].root / "var/log/journal"
        command = ["journalctl", "-D", str(directory), "--no-pager", "-o", "short-precise"]
        text = subprocess.run(command, capture_output=True, text=True).stdout
        return "\n".join([line for line in text.splitlines() if not NOISE.search(line)][-lines:])

    def story(self, node: str) -> str:
        """The node's status, state files and journal, for the report of a failure."""
        if not self.nodes[node].process:
            return f"{node} is off\n{self.journal(node)}"
        command = "kc-status; cat $KC_PROC_DRBD; cd /run/kisscluster && grep -rs . --exclude-dir=vm ."
        try:
            now = self.run(node, command, timeout=10, check=False).stdout
        except subprocess.TimeoutExpired:
            now = f"{node} answers nothing\n"
        return now + self.journal(node)

    def close(self) -> None:
        """Leave nothing behind."""
        isolate.forget(self.close)
        if self in OPEN:
            OPEN.remove(self)
        if hasattr(self, "collector"):
            self._closing.set()
            self._watcher.join(BOOT_SECONDS)
            self.collector.close()
        for node in getattr(self, "nodes", {}).values():
            node.close()
        if hasattr(self, "net"):
            self.net.close()
        subprocess.run(["umount", "-l", str(self.base)], check=False, capture_output=True)
        shutil.rmtree(self.base, ignore_errors=True)
