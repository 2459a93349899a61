"""A healthy pair: the modelled DRBD and LVM of tests/unit/configure, with a real QEMU for each running guest.

This module also plays kc-heartbeat and kc-failover: a guest runs at home unless a flag keeps it down.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import time
from pathlib import Path
from typing import Any
from unittest.mock import patch

from kisscluster.base.config import Vm, load, load_vm
from kisscluster.base.run import WITH_US, Completed
from kisscluster.hypervisor.hardware import Volumes, arguments
from tests.cli.node import CONF, HEALTHY, put
from tests.cli.qemu_guest import listens
from tests.cli.stores import PASSWORD
from tests.life.commands import Commands
from tests.unit.configure.model import OK, Node, Pair

MARK_AT, MARK_SIZE = 4096, 64  # where a guest's data are on its disk


def _mark_in(file: Path) -> str:
    with file.open("rb") as disk:
        data = os.pread(disk.fileno(), MARK_SIZE, MARK_AT)
    return data.decode().strip() if data.startswith(b"guest ") else ""


def _on_both(node: Node, name: str) -> tuple[Path, Path]:
    """A state file, and the peer's copy of it."""
    return node.run / name, node.peer.run / "peer" / name


class Machines(Pair):
    def __init__(self, base: Path, cluster: str) -> None:
        super().__init__(base)
        self.has_true_time, self.folder = True, self.node1.etc / "definitions"
        self.commands = Commands(base, self._program, self._tick)
        self.qemus: dict[str, subprocess.Popen[bytes]] = {}
        self.booted: dict[str, Vm] = {}  # by running guest
        self.kills_writer = False  # a command dies as soon as it has made a disk primary
        self.written: dict[Path, str] = {}
        (base / "bios").write_bytes(b"\xf4" * (64 << 10))  # it halts at once
        for node in self.nodes:
            for folder in ("local/stopped", "local/unfinished"):
                (node.run / folder).mkdir(parents=True)
            for name, line in (("links", HEALTHY), ("peer/local/lan", "steady"), ("peer/boot", "ab" * 16)):
                put(node.run / name, line)
            (node.etc / "vm").mkdir()
            put(node.etc / "secret", base.name * 32)
            put(node.etc / "backup.password", PASSWORD)
            (node.etc / "backup.password").chmod(0o600)
            # on a busy machine, a heartbeat can be many seconds old
            put(node.etc / "kisscluster.conf", "deadtime = 60\n" + CONF.format(fence="").replace("demo", cluster))
        self.config = load(str(self.node1.etc / "kisscluster.conf"), mine="node1")

    def set(self, **keys: object) -> None:
        """Edit kisscluster.conf on both nodes. An empty value removes the line."""
        for node in self.nodes:
            file = node.etc / "kisscluster.conf"
            others = [line for line in file.read_text().splitlines() if line.partition(" ")[0] not in keys]
            put(file, "\n".join([*(f"{key} = {value}" for key, value in keys.items() if value), *others]))
            for program in ("kc-quorum", "kc-housekeeping"):
                self.commands.run(node.name, [program])

    def git(self, *words: str) -> str:
        return subprocess.run(["git", "-C", self.folder, *words], capture_output=True, text=True).stdout.strip()

    def names(self) -> list[str]:
        return sorted(name for name in self.node1.up if all(node.conf(name) for node in self.nodes))

    def home(self, name: str) -> Node:
        return self.nodes[[node.name for node in self.nodes].index(self.vm(name).node)]

    def vm(self, name: str) -> Vm:
        return load_vm(self.config, name)

    def boots_with(self, name: str) -> dict[str, object]:
        """The hardware of its running system, or else that of its next start."""
        vm = self.booted.get(name) or self.vm(name)
        return {key: getattr(vm, key) for key in ("disk", "nic", "slot", "firmware", "hardware", "clock")}

    def read(self, name: str, disk: int = 0) -> str:
        return _mark_in(self.home(name).device(name, disk))

    def write(self, name: str, mark: str) -> None:
        node = self.home(name)
        for number in node.up[name]:
            with node.device(name, number).open("r+b") as disk:
                os.pwrite(disk.fileno(), mark.encode().ljust(MARK_SIZE), MARK_AT)
            node.flush(name, number)

    def marks_on_volumes(self) -> list[str]:
        """Of first disks, because a removed one keeps its guest's data."""
        paths = [path for path in self.node1.tags if path in self.node2.tags and not re.search(r"\.\d(_\d+)?$", path)]
        return [_mark_in(self.node1.file(path)) for path in paths]

    def close(self) -> None:
        self.commands.close()
        for node in self.nodes:
            for name in list(node.guests):
                self._power_off(node, name)

    def ask(self, name: str, verb: str, request: object) -> dict[str, Any]:
        self._tick()
        return super().ask(name, verb, request)

    def _program(self, name: str, argv: list[str]) -> Completed:
        node = self.node1 if name == "node1" else self.node2
        match argv:
            case ["ansible-playbook", *words]:
                return self._playbook(node, words)
            case ["drbdadm", *_, "primary", vm] if vm in node.peer.primary:
                return Completed(11, "", "Multiple primaries not allowed by config")
            case ["drbdadm", *_, "primary", vm]:
                node.primary.add(vm)
                if self.kills_writer:
                    self.commands.kill()
            case ["drbdadm", *_, "secondary", vm] if vm in node.primary:
                for number in node.up[vm]:
                    node.flush(vm, number)
                node.primary.discard(vm)
            case ["drbdadm", *_, "sh-ll-dev", volume]:
                vm, _, wanted = volume.partition("/")
                paths = [path for number, (_, path) in node.up[vm].items() if wanted in ("", str(number))]
                return Completed(0, "".join(f"{node.file(path)}\n" for path in paths), "")
            case ["timedatectl", *_]:
                return Completed(0, "yes\n" if self.has_true_time else "no\n", "")
            case ["systemctl", "is-active", unit] if unit.startswith("kc-vm@"):
                runs = unit.removeprefix("kc-vm@").removesuffix(".service") in node.guests
                return Completed(0, "active\n", "") if runs else Completed(3, "inactive\n", "")
        return OK

    def _playbook(self, node: Node, words: list[str]) -> Completed:
        only: list[str] = next((json.loads(word)["vms_only"] for word in words if "vms_only" in word), [])
        assert node is self.node1, "the user edits the definitions on node1"
        folder = next(Path(word.partition("=")[2]) for word in words if word.startswith("vms_definitions="))
        with patch.object(self, "folder", folder):
            done = self.run(*only, check="--check" in words)
        shutil.move(folder.parent / "report.json", node.run / "refused")
        return Completed(2 if done.errors else 0, "".join(f"{line}\n" for line in done.lines), "")

    def _tick(self) -> None:
        down = {name for kind in ("stopped", "unfinished") for name in self._share_flags(kind)}
        for node in self.nodes:
            if (pair_id := node.run / "local/pair").exists():
                self._put(node.peer.run / "peer/local/pair", pair_id.read_text().strip())
            for name in [name for name in node.guests if name in down or f"node = {node.name}" not in node.conf(name)]:
                self._power_off(node, name)
        for name in self.node1.up.keys() - down - self.node1.primary - self.node2.primary:
            if name in self.names() and self.node1.conf(name) == self.node2.conf(name):
                self._boot(self.home(name), name)
        for node in self.nodes:
            node.publish()
            (node.run / "wake/failover").unlink(missing_ok=True)
            self._put(node.run / "alive", f"{int(time.clock_gettime(time.CLOCK_BOOTTIME))}")
            for name in node.up:
                roles = "/".join("Primary" if name in one.primary else "Secondary" for one in (node, node.peer))
                for file in _on_both(node, f"drbd/{name}"):
                    self._put(file, f"Connected {roles} UpToDate/UpToDate r")

    def _put(self, file: Path, line: str) -> None:
        if self.written.get(file) != line:
            put(file, line)
            self.written[file] = line

    def _share_flags(self, kind: str) -> list[str]:
        """Give both nodes the newest value of each flag. Return the guests for which it is set."""
        found: dict[str, dict[Node, str]] = {}
        for node in self.nodes:
            for entry in os.scandir(f"{node.run}/local/{kind}"):
                if not entry.name.startswith("."):
                    found.setdefault(entry.name, {})[node] = Path(entry).read_text().strip()
        newest = {name: max(lines.values(), key=lambda line: int(line.split()[1])) for name, lines in found.items()}
        for name, line in newest.items():
            for node in self.nodes:
                if found[name].get(node) != line:
                    put(node.state / "words" / kind / name, line)
                    put(node.run / "local" / kind / name, line)
                self._put(node.run / f"peer/local/{kind}/{name}", line)
        return [name for name, line in newest.items() if line.startswith("yes")]

    def _boot(self, node: Node, name: str) -> None:
        where = node.run / "vm" / name
        where.mkdir(parents=True, exist_ok=True)
        booted = self.booted[name] = self.vm(name)
        vm = booted._replace(bridge=(), mac=(), hardware=2, accel="tcg", cpu="qemu64")  # for any QEMU
        put(node.state / f"good/running/vm/{name}.conf", node.conf(name))
        put(node.run / f"local/definition/{name}", booted.edition)
        places = range(max(node.up[name]) + 1)
        volumes = Volumes([str(node.device(name, number)) if number in node.up[name] else None for number in places])
        argv = arguments(vm, str(where), [], volumes)
        with (where / "output").open("w") as log:
            self.qemus[name] = subprocess.Popen([*WITH_US, "qemu-system-x86_64", *argv, "-bios", f"{self.base}/bios"],
                                                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        node.start(name)
        while not listens(where / "qmp"):
            assert self.qemus[name].poll() is None, (where / "output").read_text()
            time.sleep(0.01)
        for file in _on_both(node, f"local/running/{name}"):
            put(file, "")

    def _power_off(self, node: Node, name: str) -> None:
        with self.qemus.pop(name) as process:
            process.kill()
        node.stop(name)
        del self.booted[name]
        (node.run / f"local/definition/{name}").unlink()
        shutil.rmtree(node.run / "vm" / name)
        for file in _on_both(node, f"local/running/{name}"):
            file.unlink()
