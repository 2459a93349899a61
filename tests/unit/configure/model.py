"""Two nodes made of folders, for the real planner and its steps. DRBD and LVM are models; qemu-img is real."""

from __future__ import annotations

import json
import os
import re
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml

from kisscluster.base import run as programs
from kisscluster.base.run import Completed
from kisscluster.cluster.decide.drbd_config import options
from kisscluster.configure import act, api, disks
from tests.cli.node import CONF
from tests.lab import playbook
from tests.lab.host import require
from tests.unit.hypervisor.machine import LISTINGS

MIB = 1 << 20
FRESH, WRITTEN = 4, 0xABCDEF
METADATA = 44 << 10  # bytes at the end of a small disk
OLD = b"?"  # what a new logical volume holds
DEFAULTS = {"node": "node1", "memory": 64, "cpus": 1, "bridge": "br0", "disks": ["1M"]}
OK = Completed(0, "", "")


def device_size(disk: int) -> int:
    return disk - METADATA


class Died(BaseException):
    """The node's part of the run was killed."""


class Node:
    """A DRBD device is a file, which is copied from its disk when it comes up, and to both disks after each write."""

    def __init__(self, name: str, base: Path, pair: Pair) -> None:
        self.name, self.pair, self.root = name, pair, base / name
        self.etc, self.run, self.state = (self.root / part for part in ("etc/kisscluster", "run", "state"))
        for folder in ("etc/kisscluster", "etc/drbd.d", "dev/vg0", "sys/class/net/br0/bridge", "run", "state", "proc"):
            (self.root / folder).mkdir(parents=True)
        (self.etc / "kisscluster.conf").write_text(CONF.format(fence=""))
        self.tags: dict[str, str] = {}  # by logical volume
        self.thin: set[str] = set()
        self.layouts: dict[str, str] = {}  # of those that are neither thin nor linear
        self.freed: dict[str, bytes] = {}  # the content of removed volumes, by their extents
        self.free = 100 * MIB
        self.ids: dict[str, int] = {}  # DRBD's identifier, by disk
        self.up: dict[str, dict[int, tuple[int, str]]] = {}  # minor and disk, by resource and volume
        self.primary: set[str] = set()
        self.blind: set[str] = set()  # the peer's disk is still shown as Inconsistent
        self.diskless: set[str] = set()
        self.cut_off: set[str] = set()  # disconnected by force
        self.guests: dict[str, dict[str, int]] = {}  # QEMU's block nodes with their sizes, by running guest
        self.qemu = 10
        self.calls: list[str] = []
        self.published: list[str] = []

    @property
    def peer(self) -> Node:
        return next(node for node in self.pair.nodes if node is not self)

    def file(self, path: str) -> Path:
        return self.root / path.lstrip("/")

    def conf(self, vm: str) -> str:
        file = self.etc / f"vm/{vm}.conf"
        return file.read_text() if file.exists() else ""

    def mark(self, name: str, text: str = "") -> None:
        (self.state / name).parent.mkdir(parents=True, exist_ok=True)
        (self.state / name).write_text(text)

    def volume(self, path: str, size: int, tags: str = "") -> None:
        self.tags[path] = tags
        self.file(path).write_bytes(OLD * size)

    def layout(self, path: str) -> str:
        return "thin,sparse" if path in self.thin else self.layouts.get(path, "linear")

    def settings(self, name: str) -> dict[str, str]:
        found = options(self.file(f"/etc/drbd.d/{name}.res").read_text())
        return {key.removeprefix(f"resource {name} "): value for key, value in found.items()}

    def volumes(self, name: str) -> dict[int, tuple[int, str]]:
        found = self.settings(name)
        numbers = [int(key.split()[1]) for key in found if re.fullmatch(r"volume \d+ device", key)]
        return {one: (int(found[f"volume {one} device"].split()[1]), found[f"volume {one} disk"]) for one in numbers}

    def other_end(self, name: str) -> str:
        """The peer's resource that is connected to this one. DRBD does not compare their names."""
        same = (other for other, volumes in self.peer.up.items() if volumes == self.up[name])
        return next(same, "") if self.pair.cable else ""

    def has_fewer_volumes(self, name: str) -> bool:
        """The peer's further volumes then stay in the handshake."""
        return self.pair.cable and 0 < len(self.up.get(name, ())) < len(self.peer.up.get(name, ()))

    def device(self, name: str, number: int) -> Path:
        return self.file(f"/dev/drbd{self.up[name][number][0]}")

    def attach(self, name: str) -> None:
        self.up[name] = self.volumes(name)
        self.diskless.discard(name)
        self.cut_off.discard(name)
        for number, (_, path) in self.up[name].items():
            assert path in self.ids, f"{path} has no meta-data"
            if not self.device(name, number).exists():
                data = self.file(path).read_bytes()
                self.device(name, number).write_bytes(data[: device_size(len(data))])
                self.file(f"/dev/by-res/{name}").mkdir(parents=True, exist_ok=True)
                self.file(f"/dev/by-res/{name}/{number}").symlink_to(self.device(name, number))
        self.resync()
        self.peer.resync()

    def detach(self, name: str) -> None:
        for number in self.up.get(name, ()):
            self.device(name, number).unlink()
        if self.up.pop(name, None):
            shutil.rmtree(self.file(f"/dev/by-res/{name}"))

    def resync(self) -> None:
        for name in filter(self.other_end, self.up):
            for number, (_, path) in self.up[name].items():
                if self.ids[path] != FRESH and self.peer.ids[path] == FRESH:
                    self.peer.ids[path] = self.ids[path]
                    self.flush(name, number)

    def flush(self, name: str, number: int) -> None:
        data, path, other = self.device(name, number).read_bytes(), self.up[name][number][1], self.other_end(name)
        for node in (self, self.peer) if other else (self,):
            with node.file(path).open("r+b") as disk:
                disk.write(data)
        if other:
            self.peer.device(other, number).write_bytes(data)

    def publish(self) -> None:
        lines = ["version: 8.4.11 (api:1/proto:86-101)"]
        for name, volumes in self.up.items():
            other = name if self.has_fewer_volumes(name) else self.other_end(name)
            for minor, path in volumes.values():
                mine, theirs = (
                    "UpToDate" if node.ids.get(path, FRESH) != FRESH else "Inconsistent" for node in (self, self.peer)
                )
                mine = "Diskless" if name in self.diskless else mine
                theirs = "Inconsistent" if name in self.blind else theirs
                roles = [
                    "Primary" if vm in node.primary else "Secondary" for node, vm in ((self, name), (self.peer, other))
                ]
                state = f"Connected ro:{roles[0]}/{roles[1]} ds:{mine}/{theirs}"
                apart = f"WFConnection ro:{roles[0]}/Unknown ds:{mine}/DUnknown"
                lines.append(f"{minor}: cs:{state if other else apart} C r-----")
        if lines != self.published:  # rewriting a file is slow
            self.file("/proc/drbd").write_text("\n".join(lines))
            self.published = lines

    def dump(self) -> str:
        out = []
        for file in sorted(self.file("/etc/drbd.d").glob("*.res")):
            found = self.settings(file.stem)
            volumes = "".join(
                f'<volume vnr="{number}"><device minor="{minor}"/><disk>{path}</disk>'
                f"<meta-disk>{found[f'volume {number} meta-disk']}</meta-disk></volume>"
                for number, (minor, path) in self.volumes(file.stem).items()
            )
            port = found[f"on {self.name} address"].partition(":")[2]
            out.append(
                f'<resource name="{file.stem}" conf-file-line="/etc/drbd.d/{file.name}:1">'
                f'<host name="{self.name}">{volumes}<address port="{port}"/></host></resource>'
            )
        return f"<config>{''.join(out)}</config>"

    def metadata(self, verb: str, path: str) -> Completed:
        if path in self.ids:
            return Completed(0, f"{self.ids[path]:016X}:0:0:0\n", "")
        return Completed(1, "", "No valid meta data found" if verb == "dump-md" else "")

    def drbdadm(self, words: list[str]) -> Completed:
        verb, *rest = [word for word in words if not word.startswith("-")]
        if verb == "dump-xml":
            return Completed(0, self.dump(), "")
        name, _, number = rest[0].partition("/")
        path = self.volumes(name)[int(number or 0)][1]
        if verb in ("get-gi", "dump-md"):
            return self.metadata(verb, path)
        if verb in ("sh-dev", "dump"):
            return Completed(0, "", "")
        if verb == "create-md":
            assert self.ids.get(path, FRESH) == FRESH, f"{path} on {self.name} holds data"
            self.ids[path] = FRESH
        elif verb == "adjust":
            self.attach(name)
        elif verb == "down":
            assert name not in self.guests
            if self.has_fewer_volumes(name) and name not in self.cut_off:
                return Completed(11, "", f"{name}: State change failed: (-10) State change was refused by peer node")
            if self.peer.has_fewer_volumes(name) and name not in self.cut_off:
                return Completed(11, "", f"{name}: State change failed: (-18) In transient state")
            self.primary.discard(name)
            self.detach(name)
        elif verb == "new-current-uuid":
            assert self.other_end(name) and self.ids[path] == self.peer.ids[path] == FRESH
            self.ids[path] = self.peer.ids[path] = WRITTEN
            self.blind |= {name} if self.pair.race else set()
        elif verb == "connect":
            self.blind.discard(name)
        elif verb == "primary":
            assert self.other_end(name) not in self.peer.primary and self.ids[path] != FRESH
            self.primary.add(name)
        elif verb == "secondary":
            self.primary.discard(name)
        elif verb == "resize":
            assert name in self.primary
            size = min(one.file(path).stat().st_size for one in self.pair.nodes)
            with self.device(name, int(number)).open("ab") as device:
                before = device.tell()
                gain = self.file(path).read_bytes()[before : device_size(size)]
                device.write((OLD * METADATA + gain[METADATA:])[: len(gain)])  # its old meta-data come first
            self.flush(name, int(number))
        else:
            assert verb == "disconnect"
            if "--force" in words:
                self.cut_off.add(name)
        return OK

    def lvm(self, program: str, words: list[str]) -> Completed:
        given = dict(word.split("=", 1) for word in words if "=" in word)
        extents = words.pop() if words[-1].startswith("/dev/sdb1:") else ""
        path, size = f"/dev/{words[-1]}", int(given.get("--size", "0").removesuffix("b"))
        if "seg_pe_ranges" in words:
            return Completed(0, f"  /dev/sdb1:{path}\n", "")
        if program == "lvs":
            rows = [
                f"{path}|{self.file(path).stat().st_size}|{MIB}|{tags}|{self.layout(path)}\n"
                for path, tags in self.tags.items()
            ]
            return Completed(0, "".join(rows), "")
        if program == "vgs":
            used = sum(self.file(path).stat().st_size for path in self.tags.keys() - self.thin)
            return Completed(0, f"  vg0|{MIB}|{self.free - used}|/dev/sdb1\n", "")
        if program == "lvcreate":
            assert f"{path}/{given['--name']}" not in self.tags
            self.volume(f"{path}/{given['--name']}", size, given["--addtag"])
        elif program == "lvchange":
            tags = [tag for tag in self.tags[path].split(",") if tag and f"--deltag={tag}" not in words]
            tags += [word.partition("=")[2] for word in words if word.startswith("--addtag=")]
            self.tags[path] = ",".join(tags)
        elif program == "lvextend":
            gain = size - self.file(path).stat().st_size
            content = self.freed.pop(extents) if extents else (b"\0" if path in self.thin else OLD) * gain
            assert len(content) >= gain
            with self.file(path).open("ab") as disk:
                disk.write(content[:gain])
        else:
            if given.get("--config") == "devices/issue_discards=0":
                self.freed[f"/dev/sdb1:{path}"] = self.file(path).read_bytes()
            assert not [disk for volumes in self.up.values() for _, disk in volumes.values() if disk == path]
            self.lose(path)
        return OK

    def lose(self, path: str) -> None:
        del self.tags[path]
        self.ids.pop(path, None)
        self.file(path).unlink()

    def monitor(self, vm: str, _qmp: str, command: str, arguments: str = "") -> Completed:
        if vm not in self.guests:
            return Completed(1, "", "does not run")
        if command == "block_resize":
            self.guests[vm][json.loads(arguments)["node-name"]] = json.loads(arguments)["size"]
        nodes = [{"node-name": name, "image": {"virtual-size": size}} for name, size in self.guests[vm].items()]
        return Completed(0, json.dumps(nodes), "")

    def program(self, argv: Sequence[str]) -> Completed:
        program, *words = argv
        if program == "drbdadm":
            return self.drbdadm(words)
        if program == "drbdmeta":
            return self.metadata(words[-1], words[2])
        if program.startswith(("lv", "vg")):
            return self.lvm(program, words)
        if program == "kc-monitor":
            return self.monitor(*words)
        if program == "kc-adjust":
            self.ids |= {path: WRITTEN for _, path in self.up[words[-1]].values()}
        if program == "sh":
            done = REAL_RUN(argv, 60)
            for name in self.primary:
                for number in self.up[name]:
                    self.flush(name, number)
            return done
        units = "".join(f"kc-vm@{vm}.service loaded active\n" for vm in self.guests)
        return Completed(0, {"systemctl": units, "qemu-system-x86_64": LISTINGS[self.qemu]}.get(program, ""), "")

    def start(self, vm: str) -> None:
        self.primary.add(vm)
        self.guests[vm] = {"disk0": self.device(vm, 0).stat().st_size}

    def stop(self, vm: str) -> None:
        self.primary.discard(vm)
        del self.guests[vm]


REAL_RUN = programs.run
QUERIES = re.compile(
    r"drbdadm (dump|get-gi|sh-dev)|drbdmeta|lvs|vgs|systemctl list|qemu-system|.*query-named"
    r"|ip route get|nft "  # nft changes nothing that a later run reads
)


class Pair:
    """`before_change` is called before each change of a node, and may raise."""

    def __init__(self, base: Path) -> None:
        self.base, self.folder = base, base / "definitions"
        (self.folder / "vm").mkdir(parents=True)
        (self.folder / "defaults.yml").write_text(yaml.safe_dump(DEFAULTS))
        self.nodes = [Node(name, base, self) for name in ("node1", "node2")]
        self.node1, self.node2 = self.nodes
        self.cable, self.race = True, False
        self.before_change: Callable[[Node, str], None] = lambda node, what: None
        self.fsync: Callable[[int], None] = lambda fd: None
        self.broken: dict[str, Completed] = {}  # by the beginning of a command line

    def define(self, name: str, text: str = "", /, **keys: object) -> None:
        (self.folder / f"vm/{name}.yml").write_text(text + (yaml.safe_dump(keys) if keys else ""))

    def undefine(self, name: str) -> None:
        (self.folder / f"vm/{name}.yml").unlink()

    def image(self, name: str, size: int = MIB) -> str:
        """A raw image whose content follows from its name."""
        require("qemu-img")
        file = self.base / f"{name}.raw"
        file.write_bytes(
            (name.encode().ljust(510, b".") + b"\x55\xaa").ljust(size, name.encode()[:1]).replace(b".", b"\0")
        )
        return str(file)

    def numbers(self) -> Any:
        return yaml.safe_load((self.folder / "numbers.yml").read_text())

    def holds(self, path: str, image: str) -> bool:
        """Do both copies of that disk begin with the image?"""
        return all(node.file(path).read_bytes().startswith(Path(image).read_bytes()) for node in self.nodes)

    @contextmanager
    def _on(self, node: Node) -> Iterator[None]:
        inside = False

        def run(argv: Sequence[str], *_: object) -> Completed:
            nonlocal inside
            node.calls.append(line := " ".join(argv))
            if not QUERIES.match(line):
                self.before_change(node, line)
            if answer := next((answer for start, answer in self.broken.items() if line.startswith(start)), None):
                return answer
            inside = True
            try:
                return node.program(argv)
            finally:
                inside = False
                node.publish()

        def watched(function: Callable[..., None]) -> Callable[..., None]:
            def change(*paths: str, **more: Any) -> None:
                if not inside and os.path.lexists(paths[0]):
                    self.before_change(node, f"{function.__name__} {paths[-1]}")
                function(*paths, **more)

            return change

        @contextmanager
        def undo(function: Callable[[str], None]) -> Iterator[None]:
            """As after a power loss, no child survives."""
            try:
                yield
            finally:
                function("")

        node.publish()
        with pytest.MonkeyPatch.context() as patch:
            places = {
                "ROOT": node.root,
                "STATE_DIR": node.state,
                "NODE": node.name,
                "PROC_DRBD": node.file("/proc/drbd"),
                "BY_RES": node.file("/dev/by-res"),
            }
            for key, value in places.items():
                patch.setenv(f"KC_{key}", str(value))
            patch.setattr(programs, "run", run)
            patch.setattr(os, "rename", watched(os.rename))
            patch.setattr(os, "unlink", watched(os.unlink))
            patch.setattr(os, "fsync", self.fsync)
            patch.setattr(disks, "has_lvm", lambda: True)
            patch.setattr(act, "Undo", undo)
            for timeout in (
                "DRBD_TIMEOUT",
                "CONNECT_TIMEOUT",
                "REPORT_TIMEOUT",
            ):  # the model changes only when it is called
                patch.setattr(act, timeout, 0.0)
            yield

    def ask(self, name: str, verb: str, request: object) -> dict[str, Any]:
        node = self.nodes[int(name[-1]) - 1]
        try:
            with self._on(node):
                answer: dict[str, Any] = json.loads(
                    api.serve(verb, json.dumps(request), str(node.etc / "kisscluster.conf"), str(node.run))
                )
        except Died:
            return {"error": "it has died"}
        return answer

    def run(self, *only: str, nodes: Sequence[str] = ("node1", "node2"), check: bool = False) -> playbook.Run:
        for node in self.nodes:
            node.calls.clear()
            node.primary -= {
                vm for vm in node.primary if node.conf(vm) and vm not in node.guests
            }  # as kc-failover does
        return playbook.play(self.ask, nodes, self.folder, only, check)

    def apply(self, *only: str, nodes: Sequence[str] = ("node1", "node2")) -> list[str]:
        """The lines of a run without errors. No cluster starts a guest here, so that remark is removed."""
        done = self.run(*only, nodes=nodes)
        assert not done.errors
        return [line.removesuffix(", does not run yet: see kc-status") for line in done.lines]

    def refusal(self, *only: str) -> str:
        """The errors of a run that changes nothing."""
        done = self.run(*only)
        assert done.errors and not done.rounds, done
        return "\n".join(done.errors)
