"""A node made of files: its configuration, its state files, and stub programs that record their calls."""

from __future__ import annotations

import os
import re
import subprocess
import threading
import time
from argparse import Namespace
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryFile
from unittest.mock import patch

from kisscluster import VERSION
from kisscluster.base.cli import NO_REASON, Call
from kisscluster.base.ssh import MARK
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.housekeeping import running_guests
from tests.cli import forked
from tests.cli.drbd_states import BOTH_SECONDARY
from tests.lab.host import require
from tests.lab.pair import slowness
from tests.unit.hypervisor.fake_qemu import serving_qmp

BIN = Path(__file__).resolve().parents[2] / "bin"
DRBDADM_WRAPPER = BIN.parent / "drbd/drbdadm"
CONF = """\
cluster = demo
ping = 192.0.2.1
[nodes]
  [[node1]]
    production = 192.0.2.11
    storage = 10.0.0.1
  [[node2]]
    production = 192.0.2.12
    storage = 10.0.0.2
    fence = "{fence}"
"""
SILENCE = Links(storage=False, production=False, trace=False, storage_ip=False, production_ip=False)
HEALTHY, DEAD = str(Links()), str(SILENCE)
ISOLATED = str(SILENCE._replace(ping=False, unbroken=False, lan="lost"))
# For a stub of ssh that answers without running the command
LOG_IN = f"case $* in *{MARK}*) echo {MARK} ;; esac"
STUB = """\
#!/bin/sh
printf '%s\\n' "${{0##*/}} $*" >> "{log}"
test -f "{answers}/${{0##*/}}.$1" && . "{answers}/${{0##*/}}.$1"
exit 0
"""


class FakeNode:
    """A healthy node1 with the guests web1 (home node1) and web2 (home node2). Both disks are secondary and equal."""

    def __init__(self, base: Path) -> None:
        self.base = base
        self.etc, self.run, self.lib = base / "etc", base / "run", base / "lib"
        self.log = base / "log"
        self.confirms = False  # node2 copies the flags `stopped` and `maintenance`
        for folder in (self.etc / "vm", self.run, self.lib / "ahead", base / "bin", base / "answers", base / "by-res"):
            folder.mkdir(parents=True)
        self.configure()
        for program in "drbdadm systemctl ip setpriv journalctl logger nft ping timedatectl".split():
            stub = base / "bin" / program
            stub.write_text(STUB.format(log=self.log, answers=base / "answers"))
            stub.chmod(0o755)
        ssh = base / "bin/ssh"  # the peer is unreachable
        ssh.write_text("#!/bin/sh\nexit 255\n")
        ssh.chmod(0o755)
        self.beat()
        self.links(HEALTHY)
        self.facts({"peer/local/lan": "steady", "peer/local/version": VERSION, "peer/boot": "ab" * 16})
        for vm in ("web1", "web2"):
            self.drbd(vm, BOTH_SECONDARY)

    def configure(self, fence: str = "") -> None:
        (self.etc / "kisscluster.conf").write_text(CONF.format(fence=fence))
        for vm, home in (("web1", "node1"), ("web2", "node2")):
            (self.etc / f"vm/{vm}.conf").write_text(f"node = {home}\nmemory = 64\ncpus = 1\nbridge = br0\n")

    def beat(self, ago: float = -0.9) -> None:
        """Write the heartbeat's time. The default lies ahead, because a busy machine is slow to start a command."""
        put(self.run / "alive", f"{time.clock_gettime(time.CLOCK_BOOTTIME) - ago:.3f}")
        for flag in (self.lib / "words/stopped").glob("[!.]*") if self.confirms else ():
            self.facts({f"peer/local/stopped/{flag.name}": flag.read_text().strip()})
        if self.confirms and (flag := self.lib / "words/maintenance").exists():
            self.facts({"peer/local/maintenance": flag.read_text().strip()})

    @contextmanager
    def beating(self) -> Iterator[None]:
        """Keep the heartbeat fresh for a command that is not started by call()."""
        over = threading.Event()

        def beat() -> None:
            while not over.wait(0.2):
                self.beat()
        self.beat()
        thread = threading.Thread(target=beat)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()

    @contextmanager
    def started(self, command: str, *arguments: str,
                stderr: int = subprocess.DEVNULL) -> Iterator[subprocess.Popen[bytes]]:
        """Start a command in the background. It is killed at the end of the block."""
        with self.beating(), subprocess.Popen(self.unit(command, *arguments), env=self.environment(),
                                              stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                              stderr=stderr) as process:
            try:
                yield process
            finally:
                process.kill()

    def links(self, line: str) -> None:
        put(self.run / "links", line)

    def drbd(self, vm: str, line: str, oos: int = 0) -> None:
        """Set a disk's state, both in the heartbeat's file and in /proc/drbd."""
        self._disk(vm, line, oos)
        self._kernel()

    def volume_states(self, vm: str, *lines: str, oos: int = 0) -> None:
        """The same for a guest with several volumes."""
        for volume, line in enumerate(lines):
            self._disk(vm, line, oos, volume)
        self.facts({f"drbd/{vm}": str(Drbd.worst([Drbd.parse(line) for line in lines]))})
        self._kernel()

    def progress(self, vm: str, done: str, finish: str) -> None:
        """Add the lines of a running resync to what drbd() has written."""
        with (self.base / f"proc.{vm}").open("a") as stream:
            stream.write(f"\t[====>...............] sync'ed: {done}\n\tfinish: {finish}\n")
        self._kernel()

    def _disk(self, vm: str, line: str, oos: int = 0, volume: int = 0) -> None:
        self.facts({f"drbd/{vm}": line})
        minor = 10 + int(re.sub(r"\D", "", vm) or 0) + 100 * volume
        connection, roles, disks, flag = line.split()
        device = f"{minor}: cs:{connection} ro:{roles} ds:{disks} C {flag}-----\n"
        put(self.base / f"proc.{vm}{'+' * volume}",
            f"{device}    ns:0 nr:0 dw:0 dr:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:{oos}")
        (self.base / "by-res" / vm).mkdir(exist_ok=True)
        link = self.base / "by-res" / vm / str(volume)
        if not link.is_symlink():
            link.symlink_to(f"../../../drbd{minor}")

    def _kernel(self) -> None:
        text = "".join(part.read_text() for part in sorted(self.base.glob("proc.*")))
        put(self.base / "proc", "version: 8.4.11 (api:1/proto:86-101)\n" + text.rstrip("\n"))

    def facts(self, facts: Mapping[str, str | None]) -> None:
        for name, value in facts.items():
            (self.run / name).unlink(missing_ok=True) if value is None else put(self.run / name, value)

    def add_guests(self, guests: int) -> None:
        """Define web1 to webN. All run here, and their disks are in a resync."""
        definition = (self.etc / "vm/web1.conf").read_text()
        for number in range(1, guests + 1):
            put(self.etc / f"vm/web{number}.conf", definition.rstrip("\n"))
            self._disk(f"web{number}", "SyncSource Primary/Secondary UpToDate/Inconsistent r")
            self.facts({f"local/running/web{number}": ""})
        self._kernel()
        resource = "resource web$i { net { protocol C; } }"
        self.answer("drbdadm", "dump", f'for i in $(seq {guests}); do echo "{resource}"; done')

    def volumes(self, vm: str, sizes: dict[int, int], first: int) -> dict[int, Path]:
        """Create the guest's devices as files full of old data. `first` is the minor of the first."""
        out = {}
        for minor, (number, size) in enumerate(sizes.items(), first):
            device = out[number] = self.base / f"drbd{minor}"
            device.write_bytes(b"old " * (size // 4))
            link = self.base / f"by-res/{vm}/{number}"
            link.parent.mkdir(exist_ok=True)
            link.unlink(missing_ok=True)
            link.symlink_to(device)
        lines = [f"{minor}: cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate C r-----\n    ns:0 oos:0"
                 for minor in range(first, first + len(sizes))]
        put(self.base / f"proc.{vm}", "\n".join(lines))
        self.facts({f"drbd/{vm}": BOTH_SECONDARY})
        self._kernel()
        return out

    def echo_flags(self) -> None:
        """Make node2 confirm each flag `unfinished` with the next beat."""
        beat = self.beat

        def echo() -> None:
            beat()
            for mark in (self.run / "local/unfinished").glob("[!.]*"):
                self.facts({f"peer/local/unfinished/{mark.name}": mark.read_text().strip()})

        self.beat = echo

    def ahead(self, vm: str) -> Path:
        return self.lib / "ahead" / vm

    def answer(self, program: str, verb: str, script: str) -> None:
        """Set the script that a stub runs when `verb` is its first argument."""
        (self.base / "answers" / f"{program}.{verb}").write_text(script)

    @contextmanager
    def qemu(self, name: str = "qmp", vm: str = "web1", status: str = "running", **answers: object) -> Iterator[None]:
        """A QEMU socket that accepts every command. `answers` has the results of commands such as x_query_virtio."""
        folder = self.run / "vm" / vm
        folder.mkdir(parents=True, exist_ok=True)
        with (
            serving_qmp(folder / name, lambda command: answers.get(command.replace("-", "_"), {"status": status})),
            patch.multiple(running_guests, TOTAL_TIMEOUT=60, QMP_TIMEOUT=30),  # a busy machine misses the tick's limits
        ):
            yield
        (folder / name).unlink()

    def environment(self) -> dict[str, str]:
        return {**{key: value for key, value in os.environ.items() if key == "TZ"},  # the tests' time zone
                "PATH": f"{self.base / 'bin'}:/usr/bin:/bin", "KC_NODE": "node1", "KC_STATE_DIR": str(self.lib),
                "KC_PROC_DRBD": str(self.base / "proc"), "KC_BY_RES": str(self.base / "by-res"),
                "KC_SYSRQ": str(self.base / "sysrq"), "HOME": "/",
                "KC_USERMODE_HELPER": str(self.base / "helper"), "KC_ROOT": str(self.base / "root")}

    def argv(self, command: str, *arguments: str) -> list[str]:
        """For a Python of its own."""
        require("libraries")
        return self._argv(command, *arguments)

    def _argv(self, command: str, *arguments: str) -> list[str]:
        places = ["--config", str(self.etc / "kisscluster.conf"), "--run-dir", str(self.run)]
        return [str(program_path(command)), *places, *arguments]

    def unit(self, command: str, *arguments: str) -> list[str]:
        """The command line as systemd would start it."""
        return ["/bin/sh", "-c", 'SYSTEMD_EXEC_PID=$$ exec "$0" "$@"', *self.argv(command, *arguments)]

    def call(self, command: str, *arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
        """Run a command as systemd does, or with SYSTEMD_EXEC_PID="" as if typed.

        The heartbeat beats meanwhile, because a busy machine may take seconds for a short command.
        """
        argv = self._argv(command, *arguments)
        self.confirms = command in ("kc-vm-start", "kc-vm-stop", "kc-restore")
        self.confirms |= command == "kc-maintenance" and {"--wait", "-w", "-n", "status"}.isdisjoint(arguments)
        with TemporaryFile() as out, TemporaryFile() as err:
            status = forked.run(argv, {**self.environment(), **environment}, out, err, self.beat)
            out.seek(0)
            err.seek(0)
            done = subprocess.CompletedProcess(argv, status, out.read().decode(), err.read().decode())
        assert NO_REASON not in done.stderr, done  # so every test of a failure checks that -q would show its reason
        return done

    def context(self, command: str) -> Call:
        """What a command passes to the library's functions."""
        return Call(command, Namespace(run_dir=str(self.run), config="", dry_run=False, verbose=False, timeout=1.0))

    def tick(self) -> subprocess.CompletedProcess[str]:
        """Run the housekeeping and kc-quorum. Return the result of kc-quorum."""
        done = self.call("kc-housekeeping")
        assert ": bug: " not in done.stderr, done.stderr
        return self.call("kc-quorum")

    def settle(self) -> None:
        """Run the tick until it has nothing left to do, and has cached the configuration."""
        for _ in range(2):
            self.facts({"wake/failover": None})  # as kc-failover does
            done = self.tick()
            assert done.returncode == 0, done.stderr

    def called(self) -> list[str]:
        """The calls of stub programs since this was last asked."""
        lines = self.log.read_text().splitlines() if self.log.exists() else []
        self.log.unlink(missing_ok=True)
        return lines

    def snapshot(self) -> dict[str, str]:
        """The text of every state and configuration file, to check that a dry run changes nothing."""
        found = [path for root in (self.run, self.lib, self.etc) for path in root.rglob("*") if path.is_file()]
        return {str(path): path.read_text() for path in found if path.name != "alive"}


def program_path(name: str) -> Path:
    return BIN.with_name("libexec") / name if name == "kc-housekeeping" else BIN / name


def within(seconds: float) -> tuple[str, str]:
    """The option --timeout for work that must fit into this time. A busy or slow machine gets more."""
    return "--timeout", f"{seconds * slowness():.1f}"


def until(holds: Callable[[], object], seconds: float = 60) -> None:
    end = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < end
        time.sleep(0.05)


def status(pid: int) -> dict[str, str]:
    """The fields of /proc/PID/status, or nothing once the process has ended."""
    try:
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    except (FileNotFoundError, ProcessLookupError):
        return {}
    found = {key: value for key, _, value in (line.partition(":\t") for line in lines)}
    return {} if found["State"][0] in "ZX" else found


def wait_for_polls(pid: int, times: int = 4) -> None:
    """Wait until a polling process has slept so many more times, or has ended."""
    slept = "voluntary_ctxt_switches"
    enough = int(status(pid).get(slept, 0)) + times
    until(lambda: not (now := status(pid)) or int(now[slept]) >= enough)


def has_open(pid: int, path: Path) -> bool:
    """Does the process have the file open? For a lock that another process holds, it then waits."""
    return any(os.path.realpath(fd) == str(path) for fd in Path(f"/proc/{pid}/fd").glob("*"))


def is_waited_for(path: Path) -> bool:
    """Does a flock(1) wait for this lock? /proc/locks marks each waiter with an arrow."""
    return bool(re.search(rf"-> FLOCK .*:{path.stat().st_ino} ", Path("/proc/locks").read_text()))


def put(path: Path, line: str) -> None:
    """Replace a file atomically, as the heartbeat does."""
    path.parent.mkdir(parents=True, exist_ok=True)
    fresh = path.with_name(f".{path.name}.{threading.get_ident()}")
    fresh.write_text(line + "\n")
    fresh.rename(path)


def may_be_realtime() -> bool:
    """Even root may not, if its control group has no share of real-time scheduling."""
    return subprocess.run(["chrt", "--rr", "2", "true"], capture_output=True).returncode == 0


def is_root() -> bool:
    return os.geteuid() == 0
