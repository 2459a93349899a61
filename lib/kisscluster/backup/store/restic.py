"""Run restic on one repository. docs/dev/platform.md, "restic" describes the behaviour that this relies on."""

import json
import os
import re
import shlex
import shutil
import signal
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime

from kisscluster.backup.store import restic_env, untrusted
from kisscluster.backup.store.interface import Locked
from kisscluster.base import clock
from kisscluster.base.config_text import as_text, contents
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import WITH_US, Completed, Running, cause_first, environment
from kisscluster.base.ssh import SSH
from kisscluster.base.state import system_path

PASSWORD, SETTINGS = "backup.password", "restic.env"  # beside kisscluster.conf
CACHE = "/var/cache/restic"
BY_SSH = "ssh:"  # our short form for a server whose forced command is `rclone serve restic --stdio`
STOP_TIMEOUT = 10.0  # seconds for restic to remove its lock
ACTIVE = 1 << 16  # bytes; a restic that reads and writes fewer is waiting for its server
MAX_OUTPUT, MAX_ERRORS = 64 << 20, 1 << 16  # bytes
STALE_AFTER = 1800  # seconds after which restic counts any lock as stale
MAX_LOCKS = 20
POLL_INTERVAL = 0.02
LOCKED = "repository is already locked"
NOISE = re.compile(
    r"rclone: .* NOTICE: .*|signal \w+ received.*|the `unlock` command.*|storage ID .*|\S+\.(go|s):\d+|\S+"
    r"|Is there a repository.*|subprocess \S+:"
)
OF_CHILD = re.compile(r"^(subprocess \S+|rclone): .*", re.M)  # the output of ssh, which may begin with a login banner
RETRY = re.compile(r"^\w+\(.*?\) (returned error, retrying after \S+|failed): ")
MayExpire = Callable[[str, str], bool]  # by a lock's ID and host: whether our clock may decide that it is stale


def without_password(text: str) -> str:
    """The address of a REST server can contain one, with any character."""
    login, at, rest = text.rpartition("@")  # or the search would be quadratic in a text without one
    return re.sub(r"(://[^/:\s]*):.*@", r"\1:***@", login + at) + rest


def summary(stderr: str) -> str:
    """Return restic's complaints as one line. It repeats them at each retry, and prints some as JSON."""
    lines = []
    for line in stderr.splitlines():
        with suppress(ValueError, KeyError, TypeError):
            line = str(json.loads(line)["message"])
        lines += [RETRY.sub("", one.strip()).removeprefix("Fatal: ") for one in line.splitlines()]
    useful = list(dict.fromkeys(line for line in lines if line and not NOISE.fullmatch(line)))
    own, of_child = [line for line in useful if not OF_CHILD.match(line)], list(filter(OF_CHILD.match, useful))
    shown = [cause_first(without_password(line))[:300] for line in [*own[:3], *of_child[-2:]]]
    return cause_first("; ".join(shown))


class Process(Running):
    """A running restic. It has no terminal: restic would hand ours to its ssh, which would ask questions there."""

    def __init__(self, command: list[str], variables: dict[str, str], stdin: int | None = None) -> None:
        super().__init__([*WITH_US, *command], facts=variables, source=stdin, session=True)

    @property
    def stderr(self) -> str:
        return self.printed(2, MAX_ERRORS)

    def wait(self, stall: float, until: re.Pattern[str] | None = None, ready: Callable[[], bool] = bool) -> Completed:
        """Wait for the end, or give up after `stall` seconds without traffic.

        A message that matches `until` ends the wait as a failure, and `ready` ends it as a success.
        """
        moved, end = 0, clock.monotonic() + stall
        while not self.ended(POLL_INTERVAL):
            if ready():
                return Completed(0, "", "")
            if (now := self._traffic()) > moved + ACTIVE:
                moved, end = now, clock.monotonic() + stall
            if until and until.search(self.stderr):
                return Completed(1, "", self.stderr)
            if clock.monotonic() > end:
                return Completed(Exit.TIMEOUT, "", f"no answer for {stall:g} s\n{self.stderr}")
            if self.output_size() > MAX_OUTPUT:
                return Completed(1, "", f"restic printed more than {MAX_OUTPUT >> 20} MiB")
        return Completed(self.status or 0, self.printed(1, MAX_OUTPUT), self.stderr)

    def _traffic(self) -> int:
        with suppress(OSError), open(f"/proc/{self.pid}/io", encoding="ascii") as stream:
            return sum(int(line.split()[1]) for line in stream if line.startswith(("rchar", "wchar")))
        return 0

    def close(self) -> None:
        if not self.ended(0):
            os.kill(self.pid, signal.SIGINT)
            self.ended(STOP_TIMEOUT)
        self.__exit__()


class Restic:
    """`shown`: the store, for messages; `etc`: the folder of kisscluster.conf."""

    def __init__(self, repository: str, shown: str, etc: str, may_expire: MayExpire | None = None) -> None:
        self.may_expire = may_expire
        self.repository, self.shown = repository, shown
        self.options: list[str] = []
        self.password, self.settings = f"{etc}/{PASSWORD}", f"{etc}/{SETTINGS}"
        if repository.startswith(BY_SSH):
            ssh = shlex.join([*SSH, repository.removeprefix(BY_SSH)])
            self.repository, self.options = "rclone:", ["-o", f"rclone.program={ssh}"]

    def call(self, *arguments: str) -> tuple[list[str], dict[str, str]]:
        """Return the command and its environment. Command lines are public, so the repository is in the latter."""
        variables = environment() | {"HOME": os.path.expanduser("~"), "RESTIC_CACHE_DIR": system_path(CACHE)}
        if not shutil.which("restic", path=variables["PATH"]):
            raise Failure(Exit.UNAVAILABLE, f"{self.shown}: restic is not installed: apt install restic")
        if not as_text(_secret(self.password)).strip():
            why = "expected the password of the backups: copy it from the other node, or from where you keep it"
            raise Failure(Exit.CONFIG, f"{self.password}: missing or empty: {why}")
        command, variables = restic_env.command(self.settings, self.repository, variables, self.options)
        return [*command, *arguments], variables | {"RESTIC_PASSWORD_FILE": self.password}

    def dump(self, snapshot: str, file: str) -> tuple[list[str], dict[str, str]]:
        """Like `call`, for a command that prints a file. restic's cache would hide damage."""
        command, variables = self.call("--no-lock", "--no-cache")
        if self.repository.startswith(("/", "local:")):
            return [*command, "dump", snapshot, file], variables
        return [*_module("restic_dump"), snapshot, file, *command], variables

    def typed(self, *arguments: str) -> str:
        """The same command for an administrator to type."""
        repository, rest = without_password(self.repository), ["-p", self.password, *arguments]
        if os.path.exists(self.settings):
            return shlex.join([*_module("restic_env"), self.settings, repository, *self.options, *rest])
        return shlex.join(["restic", *self.options, "-r", repository, *rest])

    def run(self, arguments: Sequence[str], stall: float = 0, until: re.Pattern[str] | None = None) -> Completed:
        process = Process(*self.call(*arguments))
        try:
            return process.wait(stall or untrusted.STALL_TIMEOUT, until)
        finally:
            process.close()

    def run_locking(self, arguments: Sequence[str], until: re.Pattern[str] | None = None) -> Completed:
        """Run a command that locks the repository. If a dead restic has left a lock, remove it and try again."""
        done = self.run(arguments, until=until)
        was_locked = done.status and LOCKED in done.stderr
        if was_locked and self._may_unlock() and not self.run(["unlock"]).status:
            done = self.run(arguments, until=until)
        return done

    def _may_unlock(self) -> bool:
        """Whether `restic unlock` would remove a lock, and do no harm.

        It removes a lock that is old by our clock, which may be wrong. It tests a younger lock of this host by a SIGHUP
        to its PID. After a reboot, that may be a guest's QEMU.
        """
        names = self._locks()
        if len(names) > MAX_LOCKS:
            return False
        stale = harm = False
        for name in names:
            with suppress(ValueError, KeyError, TypeError):  # the lock is gone, or restic cannot read it either
                lock = json.loads(self.run(["--no-lock", "cat", "lock", name]).stdout)
                age = clock.wall() - datetime.fromisoformat(lock["time"]).timestamp()
                host = str(lock["hostname"])
                old = age > STALE_AFTER
                nearly_old = age > STALE_AFTER - untrusted.STALL_TIMEOUT
                if host == os.uname().nodename:
                    program = _program(int(lock["pid"]))
                    stale |= old or not program
                    if program == "restic":
                        harm |= nearly_old
                    elif program:
                        harm |= not old
                else:
                    stale |= old
                    may_be_in_use = self.may_expire is not None and not self.may_expire(name, host)
                    harm |= may_be_in_use and nearly_old
        return stale and not harm and self._locks() == names

    def _locks(self) -> set[str]:
        return set(re.findall(r"^[0-9a-f]{64}$", self.run(["--no-lock", "list", "locks"]).stdout, re.M))

    def checked(self, done: Completed) -> str:
        """Return the output, or raise Failure."""
        if not done.status:
            return done.stdout
        why = f"{self.shown}: {summary(done.stderr) or f'restic exited with {done.status}'}"
        if LOCKED in done.stderr:
            raise Locked(Exit.AGAIN, why)
        if "wrong password" in OF_CHILD.sub("", done.stderr):
            raise Failure(Exit.CONFIG, f"{why}: expected the repository's password in {self.password}")
        if "Is there a repository" in done.stderr:
            advice = "check the path, and that its disk is mounted; only if the repository is new, create it"
            raise Failure(Exit.UNAVAILABLE, f"{why}; {advice}: {self.typed('init')}")
        raise Failure(Exit.UNAVAILABLE, why)


def _module(name: str) -> list[str]:
    """The command that runs a module of this folder."""
    library = os.path.abspath(f"{__file__}/../../../..")
    return ["env", f"PYTHONPATH={library}", "/usr/bin/python3", "-BPm", f"{__package__}.{name}"]


def _secret(file: str) -> bytes:
    try:
        return contents(file)
    except FileNotFoundError:
        return b""


def _program(pid: int) -> str:
    """Return the name of a process, or "" if there is none. kill(2) takes 0 and less for whole groups."""
    try:
        return as_text(contents(f"/proc/{pid}/comm")).strip() if pid > 0 else "a process group"
    except OSError:
        return ""
