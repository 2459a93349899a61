"""Virtual nodes on User-Mode Linux. That kernel runs as a process, so the nodes keep up with real clocks."""

from __future__ import annotations

import json
import os
import select
import shutil
import signal
import socket
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from tests.lab import isolate, setup, virtual_image
from tests.lab.pair import NETWORKS, NODES, VMS, Network
from tests.lab.virtual import VirtualPair
from tests.lab.virtual_node import MEMORY, Channel, Node, OnDots, mac

KERNEL, MODULES = "linux.uml", Path("/usr/lib/uml/modules")
OVERLAYS = {"": Path(__file__).with_name("uml_root"), "usr/lib/modules": MODULES}
# Each of its programs is a process of the host. They all end with the namespace.
CONTAINED = ("unshare", "--pid", "--fork", "--kill-child", "sh", "-c", '"$@"; exit', "sh")
PROBED, PROBE_SECONDS = b"programs run here", 60
# A disk's flag. After a reset, the kernel can find its own lock from before, and then does not boot.
NO_LOCK = "c"
BANNER = "Linux version"
SHARED = "shared"  # a node has this folder as /mnt
FAILED = f"{SHARED}/failed"  # the folder that lab-fail-volumes reads


def kernel_command(folder: Path, root: Path) -> list[str]:
    return ["env", f"TMPDIR={folder}", *CONTAINED, KERNEL, f"mem={MEMORY}M", f"uml_dir={folder}",
            f"ubd0{NO_LOCK}={folder}/root.cow,{root}", "root=/dev/ubda", "rw", "con=null", "con0=null,fd:1"]


@cache
def boots(deb: Path) -> bool:
    """Does it work on this machine? KC_UML=no pretends that it does not."""
    if os.environ.get("KC_UML") == "no" or not shutil.which(KERNEL):
        return False
    root = virtual_image.root_disk(virtual_image.base(), deb, OVERLAYS)
    with TemporaryDirectory() as folder, suppress(subprocess.TimeoutExpired):
        command = [*kernel_command(Path(folder), root), "init=/usr/local/sbin/lab-probe"]
        done = subprocess.run(command, input=b"", capture_output=True, timeout=PROBE_SECONDS, start_new_session=True,
                              preexec_fn=isolate.die_with_parent)
        return PROBED in done.stdout
    return False


def _child(pid: int) -> int:
    """The oldest."""
    return int(subprocess.check_output(["pgrep", "--oldest", "--parent", str(pid)]))


class Uml(Node):
    """A running node. Its agent uses two serial lines."""

    def __init__(self, name: str, directory: Path, command: Sequence[str], on_dots: OnDots) -> None:
        super().__init__(name, directory / "console.log", on_dots)
        self.shared, self.has_booted = directory / SHARED, False
        self.log.write_text("")
        (console, output), (run, run_line), (dots, dots_line) = (socket.socketpair() for _ in range(3))
        with output, run_line, dots_line:
            lines = run_line.fileno(), dots_line.fileno()
            self.process = subprocess.Popen(
                [*command, *(f"ssl{number}=fd:{fd}" for number, fd in enumerate(lines))], stdin=subprocess.DEVNULL,
                stdout=output, stderr=output, pass_fds=lines, start_new_session=True,
                preexec_fn=isolate.die_with_parent)
        self.channels.append(Channel(console, self._console_line))
        self._connect(run, dots)

    def _console_line(self, line: str) -> None:
        with self.log.open("a") as log:
            log.write(line)
        if BANNER in line:
            self.resets += self.has_booted
            self.has_booted = True
            self._end_commands("the node was reset")

    def _ask(self, channel: Channel, message: dict[str, Any], timeout: float) -> dict[str, Any]:
        """Pass the request as a file: a serial line stops reading for ever once 4 KiB wait in it."""
        name = f"request-{next(self.numbers)}"
        (self.shared / name).write_text(json.dumps(message))
        return super()._ask(channel, {"stored": f"/mnt/{name}"}, timeout)

    def pause(self, paused: bool) -> None:
        """Its clocks run on."""
        os.kill(_child(_child(self.process.pid)), signal.SIGSTOP if paused else signal.SIGCONT)

    def cut_power(self) -> None:
        """Return once the namespace is empty. Until then its processes hold the disks and the taps."""
        with suppress(subprocess.CalledProcessError, ProcessLookupError):
            init = os.pidfd_open(_child(self.process.pid))
            self.process.kill()
            select.select([init], [], [])
            os.close(init)
        self.process.kill()


class UmlPair(VirtualPair):
    """Its guests have no KVM, no disk can hang, and a pulled cable keeps its carrier."""

    disk_prefix = "/dev/ubd"
    guests = setup.GUESTS

    def _root(self, node: str, deb: Path | None) -> Path:
        return virtual_image.root_disk(self.base, deb, OVERLAYS)

    def _make_root(self, node: str) -> None:
        """The kernel creates its copy-on-write file itself."""
        (self.directory / node / FAILED).mkdir(parents=True)

    def _launch(self, node: str) -> Node:
        folder, number = self.directory / node, NODES.index(node) + 1
        # One processor for each node: its kernel and its programs wake each other at every system call
        processors = sorted(os.sched_getaffinity(0))
        command = [
            "taskset", "--cpu-list", str(processors[number % len(processors)]),
            *kernel_command(folder, self.roots[node]), f"hostfs={folder / SHARED}",
            *(f"ubd{position}{NO_LOCK}={folder}/{name}.raw" for position, name in enumerate(self.disks, 1)),
            *(f"eth{position}=tuntap,{self.taps[node][network]},{mac(number, network)}"
              for position, network in enumerate(NETWORKS)),
            f"systemd.hostname={node}", f"systemd.machine_id={number:032x}", "systemd.show_status=0", "audit=0"]
        return Uml(node, folder, self.net.enter(*command), partial(self._note_dots, node))

    def cable(self, node: str, network: Network, up: bool) -> None:
        self.net.run("ip", "link", "set", self.taps[node][network], "up" if up else "down")

    def _set_errors(self, node: str, vm: str, failed: bool) -> None:
        """Only one volume fails, as after a bad sector: web1's first, and web2's second."""
        file = self.directory / node / FAILED / setup.backing_disk(vm, list(VMS).index(vm) % self.written)
        if not failed:
            file.unlink(missing_ok=True)
            return
        file.touch()
        if node in self.paused:
            self.machines[node].queue("lab-fail-volumes")
        elif self.is_on(node):
            self.run(node, "lab-fail-volumes")
