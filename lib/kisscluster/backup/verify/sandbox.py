"""The sandbox of a boot test: a QEMU without network that cannot write to the backup.

Its disks are throwaway overlays; firmware variables and TPM state are copies. Servers that run as root read the images,
so even code that escapes from QEMU cannot reach them. QEMU's user owns nothing of a running guest.
"""

import os
import pwd
import resource
import shlex
import shutil
import socket
from collections.abc import Sequence
from contextlib import ExitStack, suppress

from kisscluster.backup.nightly.job_failure import NOT_PROVEN
from kisscluster.backup.store.disk_image import Image, options
from kisscluster.backup.store.writer import OPEN_TIMEOUT, SERVE, until_open
from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import SHELL, Running, run
from kisscluster.base.scratch import own_folder
from kisscluster.base.state_names import Run
from kisscluster.base.systemd import SANDBOX_SCOPE as SCOPE
from kisscluster.cluster.decide.memory import most
from kisscluster.hypervisor import agent, firmware, hardware, qemu
from kisscluster.hypervisor.guest_mounts import BOUNDS
from kisscluster.hypervisor.hardware import OVERLAY, Volumes
from kisscluster.hypervisor.qmp import Qmp
from kisscluster.hypervisor.screenshot import LARGEST, Picture, picture
from kisscluster.hypervisor.sockets import open_connection

UNSHARE = ("unshare", "--net", "--mount", "--propagation=slave", "--", *SHELL)
TIMEOUT = 10.0  # seconds for QEMU and systemctl
CACHE = 448  # MiB for the throwaway disks: unlike a guest's real disks, they go through the page cache
MAX_WRITTEN = 4 << 30  # bytes that the guest may write to its disks
FIRMWARE, TPM = hardware.EXTRA_VOLUMES


def memory_limit(vm: Vm) -> int:
    return most(vm.memory, vm.cpus) + CACHE


def _admit_only(user: str, folder: str) -> None:
    """Let that user's group pass. The folder stays root's, so QEMU cannot replace a file in it."""
    os.chown(folder, -1, int(user) if user.isdecimal() else pwd.getpwnam(user).pw_gid)
    os.chmod(folder, 0o710)


class Sandbox:
    """A context manager. `scratch`: the folder for what the guest writes.

    `sizes`: of all disks. One without an image is empty, so that the others keep their places. An absent one has 0.
    """

    def __init__(self, call: Call, vm: Vm, images: dict[int, Image], scratch: str, sizes: Sequence[int]) -> None:
        self.sizes = sizes
        self.call, self.vm, self.images, self.scratch = call, vm._replace(boxed=True), images, scratch
        self.run_dir = call.run.path(Run.SANDBOX)
        self.where = qemu.folder(self.run_dir, vm.name)
        self.folder = ""
        self.opened = ExitStack()

    def __enter__(self) -> "Sandbox":
        try:
            self._prepare()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.opened.close()

    def _prepare(self) -> None:
        self.folder = own_folder(self.scratch)
        for path in (self.folder, self.run_dir):
            self.opened.callback(shutil.rmtree, path, ignore_errors=True)
        self.opened.callback(run, ["systemctl", "stop", SCOPE], TIMEOUT)
        shutil.rmtree(self.run_dir, ignore_errors=True)  # left by a killed kc-prove
        os.makedirs(f"{self.run_dir}/vm")
        for path in (self.run_dir, self.folder):  # they alone protect the sockets and files in them
            _admit_only(qemu.user(self.vm), path)
        disks = [self._overlay(one) if one in self.images else self._empty(one) for one in range(len(self.sizes))]
        volumes = Volumes(disks, self._copy(FIRMWARE), self._copy(TPM))
        files = [path for path in (*disks, volumes.variables, volumes.tpm) if path]
        qemu.prepare(self.call.runner, self.vm._replace(bridge=(), mac=()), self.run_dir, files)
        self.begun = clock.monotonic()
        self.program = self.opened.enter_context(Running(self.scope(), self.script(volumes)))
        self.sockets = f"/proc/{self.program.pid}/root{self.where}"  # only its namespace has the mount
        self.console = self._attach()

    def scope(self) -> list[str]:
        limits = [f"MemoryMax={memory_limit(self.vm)}M", "CPUWeight=1", "IOWeight=1"]
        args = [arg for limit in limits for arg in ("-p", limit)]
        return ["systemd-run", "--scope", "--quiet", "--collect", f"--unit={SCOPE}", *args, *UNSHARE]

    def script(self, volumes: Volumes) -> str:
        state = f"backend-uri=file://{volumes.tpm}"
        tpm = [shlex.join(firmware.tpm(self.vm, self.where, state))] if volumes.tpm else []
        user = qemu.user(self.vm)
        bound = shlex.join(["mount", "-t", "tmpfs", "-o", f"{BOUNDS},uid={user},gid={user}", "tmpfs", self.where])
        return "\n".join(["set -e", bound, *tpm, f"exec {shlex.join([*self._limits(), *self._qemu(volumes)])}"])

    def _limits(self) -> list[str]:
        """Give QEMU the lowest priority, and make it the OOM killer's first choice."""
        files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]  # as qemu.room_for_queues
        limit = MAX_WRITTEN // max(1, len(self.images))
        # Linux may derive the idle I/O class from --idle, and that class starves on a busy disk
        last = ["choom", "-n", "500", "--", "chrt", "--idle", "0", "ionice", "-c", "best-effort", "-n", "7"]
        return [*last, "prlimit", f"--fsize={limit}", f"--nofile={files}", "--core=0"]

    def _qemu(self, volumes: Volumes) -> list[str]:
        drop = qemu.drop_privileges(self.vm)
        args = hardware.arguments(self.vm, self.where, [""] * len(self.vm.bridge), volumes)
        return [drop[0], "--pdeathsig", "KILL", *drop[1:], "qemu-system-x86_64", *args]

    def _overlay(self, number: int) -> str:
        """Create an overlay on an image, which its own qemu-nbd serves read-only."""
        image, path, out = self.images[number], f"{self.run_dir}/disk{number}", f"{self.folder}/disk{number}{OVERLAY}"
        serve = ["qemu-nbd", "--read-only", "--persistent", "--shared=4", f"--socket={path}", "--export-name=disk"]
        if not shutil.which("qemu-nbd"):
            raise Failure(Exit.UNAVAILABLE, "qemu-nbd is not installed: apt install qemu-utils")
        args = ["sh", "-c", SERVE, "sh", *serve, "--image-opts", options(image.format)]
        server = self.opened.enter_context(image.running(args))
        disk = f"nbd+unix:///disk?socket={path}"
        until_open(server, ["qemu-img", "create", "-qf", "qcow2", "-F", "raw", "-b", disk, out], image.name)
        return out

    def _empty(self, number: int) -> str | None:
        if not self.sizes[number]:
            return None
        out = f"{self.folder}/disk{number}{OVERLAY}"
        done = run(["qemu-img", "create", "-qf", "qcow2", out, str(self.sizes[number])], OPEN_TIMEOUT)
        if done.status:
            raise Failure(Exit.UNAVAILABLE, f"{self.vm.name}: {NOT_PROVEN}: {done.message}")
        return out

    def _copy(self, number: int) -> str:
        if number not in self.images:
            return ""
        path = f"{self.folder}/volume{number}"
        with open(path, "xb") as copy:
            copy.write(os.pread(self.images[number].file.fileno(), hardware.EXTRA_VOLUMES[number].used, 0))
            copy.truncate(hardware.EXTRA_VOLUMES[number].used)
        return path

    def _attach(self) -> socket.socket:
        """Connect to the serial console before the guest prints anything."""
        end = clock.monotonic() + OPEN_TIMEOUT
        while True:
            with suppress(Failure):
                found = self.opened.enter_context(open_connection(f"{self.sockets}/serial", TIMEOUT))
                found.setblocking(False)
                return found
            why = self.ended()
            if not why and clock.monotonic() > end:
                why = "its QEMU does not answer"
            if why:
                raise Failure(Exit.UNAVAILABLE, f"{self.vm.name}: {NOT_PROVEN}: {why}")
            clock.sleep(0.05)

    def ended(self) -> str:
        """Return why QEMU has exited, or "" while it runs.

        Raise Failure AGAIN after a signal: a failover or the OOM killer has sent it, and the backup is not at fault.
        """
        if not self.program.ended(0):
            return ""
        output = self.program.result().stderr
        errors = qemu.complaints(output)
        why = f"its QEMU ended: {errors[-1] if errors else f'with {self.program.status}'}"
        if (self.program.status or 0) > 128 or "terminating on signal" in output:
            raise Failure(Exit.AGAIN, f"{self.vm.name}: {NOT_PROVEN}: {why}")
        return why

    def qmp(self) -> Qmp:
        return Qmp(f"{self.sockets}/qmp", TIMEOUT)

    def agent_answers(self) -> bool:
        with suppress(Failure):
            if agent.listens(self.sockets):
                with agent.Agent(self.sockets):
                    return True
        return False

    def read_console(self) -> str:
        with suppress(OSError):
            return self.console.recv(1 << 16).decode("utf-8", "replace")
        return ""

    def bytes_written(self) -> int:
        with self.qmp() as qmp:
            counts = [block.get("stats", {}).get("wr_bytes", 0) for block in qmp.items("query-blockstats")]
        return sum(number for number in counts if isinstance(number, int))

    def cpu_time(self) -> tuple[float, float]:
        """Return the seconds that QEMU's threads have run, and have waited for a processor."""
        ran, waited, tasks = 0, 0, f"/proc/{self.program.pid}/task"
        with suppress(OSError):
            for task in os.listdir(tasks):
                with open(f"{tasks}/{task}/schedstat", encoding="ascii") as stream:
                    args = stream.read().split()
                ran, waited = ran + int(args[0]), waited + int(args[1])
        return ran / 1e9, waited / 1e9

    def screenshot(self) -> Picture | None:
        with self.qmp() as qmp:
            qmp.execute("screendump", filename=f"{self.where}/screen")
        try:
            fd = os.open(f"{self.sockets}/screen", os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        except OSError:
            return None
        with open(fd, "rb") as stream:
            return picture(stream.read(LARGEST) or b"")
