"""One virtual node: its process, and the agent inside that runs commands and reports dots."""

from __future__ import annotations

import errno
import itertools
import json
import os
import re
import socket
import subprocess
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from concurrent.futures import TimeoutError as FutureTimeout
from pathlib import Path
from typing import Any

from tests.lab import build, isolate
from tests.lab.pair import NETWORKS, Network, wait
from tests.lab.progress import LabError
from tests.lab.virtual_image import EMULATED, PROBED, Base

OnDots = Callable[[str, int, str], None]  # the guest, how many dots, and the text before the last one
MEMORY = 1024
# Two emulated CPUs cost half as much again. They may also crash when the kernel patches its own code, as it does when
# its last KVM guest ends (QEMU 7.2: "Oops: int3").
CPUS = {"kvm": "2", "tcg": "1"}
# tcg emulates only AMD's virtualisation. Westmere has the AES of x86-64-v2, and lacks AVX, which tcg emulates slowly.
TCG_CPU = "Westmere,vendor=AuthenticAMD,+rdrand,+svm,+npt"
FAKETIME = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1"
QEMU_SECONDS = 600.0  # for its start and its answers; only a QEMU that hangs reaches that
PROBE_SECONDS = 20.0  # a kernel on a working KVM needs one
RESET_ONCE = 5.0  # seconds; SeaBIOS resets once more after a reset of the kernel
NETWORK_BYTE: dict[Network, int] = {"production": 1, "storage": 2}
CMDLINE = (
    "console=ttyS0 quiet loglevel=4 net.ifnames=0 systemd.show_status=0 systemd.hostname={name} "
    "systemd.machine_id={machine:032x} "
    f"{EMULATED} hardened_usercopy=off randomize_kstack_offset=off audit=0 apparmor=0 oops=panic panic=5"
)


def accelerator(base: Base) -> str:
    """Use this machine's KVM only if a node on it can run KVM guests itself."""
    nests = any(file.read_text().strip() in ("1", "Y") for file in Path("/sys/module").glob("kvm_*/parameters/nested"))
    if not (nests and os.access("/dev/kvm", os.R_OK | os.W_OK)):
        return "tcg"
    boot = Path("/proc/sys/kernel/random/boot_id").read_text()

    def probe(work: Path) -> None:
        (work / "accel").write_text("kvm" if offers_kvm(base) else "tcg")

    return (build.cached("virtual-accel", build.digest(boot, base.path.name), probe) / "accel").read_text()


def offers_kvm(base: Base) -> bool:
    """Does the nodes' kernel boot under this machine's KVM, and get a /dev/kvm?"""
    command = [*machine("kvm"), "-kernel", str(base.kernel), "-initrd", str(base.initrd), "-no-reboot",
               "-append", "console=ttyS0 quiet panic=-1 rdinit=/probe", "-serial", "stdio"]
    try:
        output = subprocess.run(command, timeout=PROBE_SECONDS, capture_output=True, stdin=subprocess.DEVNULL).stdout
    except subprocess.TimeoutExpired:
        return False
    return PROBED.encode() in output


def slow_clock(factor: int, age: float) -> list[str]:
    """The prefix of QEMU's command that makes all clocks of a node `factor` times slower.

    DRBD, systemd and KISScluster have many time limits, and a node's periodic work takes a fixed time each second. A
    slower clock adapts all of them to a slow host at once. `age`: the seconds since the pair's clocks were right.
    """
    if factor == 1:
        return []
    return ["env", f"LD_PRELOAD={FAKETIME}", f"FAKETIME=-{age - age / factor:.0f} x{1 / factor}", "NO_FAKE_STAT=1"]


def machine(accel: str, memory: int = MEMORY) -> list[str]:
    """What both nodes have in common."""
    fast = ["-accel", "kvm", "-cpu", "host"] if accel == "kvm" else ["-accel", "tcg", "-cpu", TCG_CPU]
    return ["qemu-system-x86_64", "-M", "pc", *fast, "-smp", CPUS[accel], "-m", str(memory), "-display", "none",
            "-vga", "none", "-nodefaults", "-no-user-config"]


class Channel:
    """A line-oriented unix stream socket, read by a thread of its own."""

    def __init__(self, connected: socket.socket, on_line: Callable[[str], None],
                 on_end: Callable[[], None] = lambda: None) -> None:
        self.socket = connected
        self.on_line, self.on_end, self.sending = on_line, on_end, threading.Lock()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        try:
            with self.socket.makefile("r", errors="replace") as lines:
                for line in lines:
                    self.on_line(line)
        except (OSError, ValueError):
            return
        finally:
            self.on_end()

    def send(self, message: dict[str, Any]) -> None:
        """One JSON object on one line."""
        with self.sending:
            self.socket.sendall(json.dumps(message).encode() + b"\n")

    def close(self) -> None:
        """Hang up."""
        self.socket.close()


class Node(ABC):
    """A running node of either kind. It dies with this process."""

    process: subprocess.Popen[bytes]

    def __init__(self, name: str, log: Path, on_dots: OnDots) -> None:
        self.name, self.log, self.on_dots = name, log, on_dots
        self.pending: dict[str, Future[dict[str, Any]]] = {}
        self.numbers = itertools.count()
        self.resets = 0  # by itself: a reboot, a panic, sysrq
        self.channels: list[Channel] = []

    def _connect(self, run: socket.socket, dots: socket.socket) -> None:
        self.run_channel = Channel(run, self._run_line, lambda: self._end_commands("the node is off"))
        self.channels += [self.run_channel, Channel(dots, self._dots_line)]

    def _alive(self) -> bool:
        if self.process.poll() is not None:
            raise LabError(f"{self.name} has crashed: {self.log.read_text()[-1000:]}")
        return True

    def check_crash(self) -> None:
        """A node that switches itself off exits with 0."""
        if self.process.poll():
            self._alive()

    def _end_commands(self, why: str) -> None:
        """The agent has died with its node."""
        for name in list(self.pending):
            if name.startswith("run"):
                self._fulfil({"id": name, "code": 255, "out": "", "err": why})

    def _run_line(self, line: str) -> None:
        try:
            message = json.loads(line)
        except ValueError:
            return
        if "code" in message or "files" in message:  # a serial line echoes requests until the agent has set it up
            self._fulfil(message)

    def _fulfil(self, message: dict[str, Any]) -> None:
        future = self.pending.pop(message["id"], None)
        if future:
            future.set_result(message)

    def _dots_line(self, line: str) -> None:
        if found := re.fullmatch(r"(\S+) (\d+) ((?:[0-9a-f]{2})*)\n", line):
            self.on_dots(found[1], int(found[2]), bytes.fromhex(found[3]).decode(errors="replace"))

    def _ask(self, channel: Channel, message: dict[str, Any], timeout: float) -> dict[str, Any]:
        name = f"{'run' if channel is self.run_channel else 'qmp'}-{next(self.numbers)}"
        future: Future[dict[str, Any]] = Future()
        self.pending[name] = future
        channel.send({**message, "id": name})
        try:
            return future.result(timeout)
        finally:
            self.pending.pop(name, None)

    def run(self, command: str, timeout: float, data: str | None = None) -> subprocess.CompletedProcess[str]:
        """Run a shell command inside; TimeoutExpired if there is no answer."""
        message: dict[str, Any] = {"command": command, "timeout": timeout}
        if data is not None:
            message["input"] = data
        try:
            answer = self._ask(self.run_channel, message, timeout + 5)
        except (FutureTimeout, ConnectionError):
            raise subprocess.TimeoutExpired(command, timeout) from None
        if answer["code"] == 124 and answer["err"].startswith("timed out inside"):
            raise subprocess.TimeoutExpired(command, timeout)
        return subprocess.CompletedProcess(command, answer["code"], answer["out"], answer["err"])

    def files(self, paths: Sequence[str], timeout: float) -> dict[str, str] | None:
        """Read those of these files that exist. None if the agent does not answer."""
        try:
            files: dict[str, str] | None = self._ask(self.run_channel, {"read": list(paths)}, timeout).get("files")
        except (FutureTimeout, ConnectionError):
            return None
        return files

    def answers(self, timeout: float = 2) -> bool:
        """Does the agent inside answer?"""
        return self.files([], timeout) is not None

    def queue(self, command: str) -> None:
        """A paused node runs this command when it wakes."""
        self.run_channel.send({"command": command, "timeout": None, "id": "queued"})

    @abstractmethod
    def pause(self, paused: bool) -> None:
        """Let the whole node stand still, or continue."""

    def cut_power(self) -> None:
        self.process.kill()

    def close(self) -> None:
        """Call this after cut_power()."""
        self.process.wait()
        for channel in self.channels:
            channel.close()


def _connected(path: Path) -> socket.socket:
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(str(path))
    return connection


class Qemu(Node):
    """An emulated node, with QEMU's monitor."""

    def __init__(self, name: str, directory: Path, command: Sequence[str], on_dots: OnDots) -> None:
        super().__init__(name, directory / "qemu.log", on_dots)
        self.last_reset = -RESET_ONCE
        self.stopped = 0.0  # when the latest pause began
        for path in directory.glob("*.sock"):
            path.unlink()
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            preexec_fn=isolate.die_with_parent)
        sockets = {kind: directory / f"{kind}.sock" for kind in ("qmp", "run", "dots")}
        wait(lambda: self._alive() and all(map(Path.exists, sockets.values())), QEMU_SECONDS, f"QEMU of {name}")
        self.qmp_channel = Channel(_connected(sockets["qmp"]), self._qmp_line)
        self.channels.append(self.qmp_channel)
        self._connect(_connected(sockets["run"]), _connected(sockets["dots"]))
        self.qmp("qmp_capabilities")

    def _qmp_line(self, line: str) -> None:
        message = json.loads(line)
        if "id" in message:
            self._fulfil(message)
        elif message.get("event") == "RESET":
            self._note_reset(message["data"]["guest"])
        elif message.get("event") == "STOP":
            self.stopped = time.monotonic()
        elif message.get("event") == "RESUME" and self.stopped:
            self.last_reset += time.monotonic() - self.stopped  # SeaBIOS has stood still too

    def _note_reset(self, by_guest: bool) -> None:
        now = time.monotonic()
        if by_guest and now > self.last_reset + RESET_ONCE:
            self.resets, self.last_reset = self.resets + 1, now
        self._end_commands("the node was reset")

    def qmp(self, execute: str, timeout: float = QEMU_SECONDS, **arguments: object) -> Any:
        """Ask QEMU for something."""
        named = {name.replace("_", "-"): value for name, value in arguments.items()}
        answer = self._ask(self.qmp_channel, {"execute": execute, "arguments": named}, timeout)
        if "error" in answer:
            raise LabError(f"{self.name}: {execute}: {answer['error']['desc']}")
        return answer["return"]

    def fail_disk(self, name: str, failed: bool) -> None:
        """From now on every read and write of a raw disk fails, or none any more."""
        broken, file = f"{name}-broken", f"{name}-file"
        if failed:
            errors = [{"event": "none", "iotype": kind, "errno": errno.EIO} for kind in ("read", "write")]
            self.qmp("blockdev-add", driver="blkdebug", node_name=broken, image=file, inject_error=errors)
        options = {"driver": "raw", "node-name": name, "discard": "unmap", "file": broken if failed else file}
        self.qmp("blockdev-reopen", options=[options])
        if not failed:
            self.qmp("blockdev-del", node_name=broken)

    def hang_disk(self, position: int, hangs: bool) -> None:
        """At one byte a second, a request of one sector takes eight minutes. No error is reported."""
        limits = dict.fromkeys(("bps_rd", "bps_wr", "iops", "iops_rd", "iops_wr"), 0) | {"bps": int(hangs)}
        self._ask(self.qmp_channel, {"execute": "block_set_io_throttle",
                                     "arguments": {"device": f"disk{position}", **limits}}, QEMU_SECONDS)["return"]

    def pause(self, paused: bool) -> None:
        """Its clocks stand still too."""
        self.qmp("stop" if paused else "cont")

    def close(self) -> None:
        super().close()
        for name in (f"faketime_shm_{self.process.pid}", f"sem.faketime_sem_{self.process.pid}"):
            Path("/dev/shm", name).unlink(missing_ok=True)  # libfaketime removes them only at a normal exit


def mac(number: int, network: Network) -> str:
    """lab-net finds the node's cards by it."""
    return f"52:54:00:00:{NETWORK_BYTE[network]:02}:{number:02}"


def direct_boot(name: str, number: int, base: Base, accel: str) -> list[str]:
    """The start of QEMU's command for a node without a boot loader."""
    return [*machine(accel), "-kernel", str(base.kernel), "-initrd", str(base.initrd),
            "-append", CMDLINE.format(name=name, machine=number)]


def devices(name: str, number: int, directory: Path, disks: Sequence[Path], taps: Mapping[Network, str],
            address: Callable[[Path], str] = str) -> list[str]:
    """QEMU's arguments for one node."""
    words = ["-name", name, "-serial", f"file:{directory / 'console.log'}",
             "-qmp", f"unix:{directory / 'qmp.sock'},server=on,wait=off", "-device", "virtio-serial-pci"]
    for kind in ("run", "dots"):
        words += ["-chardev", f"socket,id={kind},path={directory / kind}.sock,server=on,wait=off",
                  "-device", f"virtserialport,chardev={kind},name=lab.{kind}"]
    words += ["-chardev", f"socket,id=shell,path={directory / 'shell.sock'},server=on,wait=off",
              "-device", "virtconsole,chardev=shell"]
    for position, disk in enumerate(disks):
        source = f"file={address(disk)},format={disk.suffix[1:]}"
        # the names are for fail_disk
        nodes = f"node-name={disk.stem},file.node-name={disk.stem}-file"
        words += ["-drive", f"{source},if=none,id=disk{position},discard=unmap,{nodes}",
                  "-device", f"virtio-blk-pci,drive=disk{position},serial={disk.stem}"]
    for network in NETWORKS:
        words += ["-netdev", f"tap,id={network},ifname={taps[network]},script=no,downscript=no",
                  "-device", f"virtio-net-pci,netdev={network},id=nic-{network},mac={mac(number, network)},romfile="]
    return words
