"""All other programs are run through this module."""

import errno
import os
import re
import shlex
import signal
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple, TextIO

from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import is_under_nohup
from kisscluster.base.state import printable

SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# Reads its script from stdin: command lines are public, and a configured command may contain a password.
SHELL = ("/bin/sh", "-c", 'eval "$(cat)"')
WITH_US = ("setpriv", "--pdeathsig", "KILL")  # command prefix: the child is killed when we exit for any reason
FIRST_POLL, MAX_POLL = 0.0005, 0.01  # seconds between checks for the child's exit
POLL_SHARE = 1 / 16  # of the child's age, within these limits: a failover waits for several short programs
MAX_OUTPUT = 16 << 20  # bytes; output is held in memory
# ssh prints these after its banners, and restic after its own account of the failure
CAUSES = (
    "Host key verification failed|Permission denied|Could not resolve hostname|no such host|No route to host"
    "|Connection (refused|timed out)|Network is unreachable|i/o timeout|x509: [a-z ]*[a-z]"
    "|No space left on device|Disk quota exceeded|Read-only file system"
)
SURELY_SHOWN = 100  # characters of a message; kc-status shortens it, and puts the name of a store before it


def cause_first(message: str) -> str:
    """Repeat a known cause at the start of a long message, so that it is not cut off."""
    causes = list(re.finditer(CAUSES, message, re.I)) if len(message) > SURELY_SHOWN else []
    if not causes or causes[-1][0] in message[:SURELY_SHOWN]:
        return message
    return f"{causes[-1][0]}: {message}"


class Completed(NamedTuple):
    """A program's result. Status 128+n means killed by signal n, 124 timed out, 127 not found."""

    status: int
    stdout: str
    stderr: str

    @property
    def message(self) -> str:
        text = " ".join(self.stderr.split()) or " ".join(self.stdout.split())
        # drbdadm quotes the command line of a drbdsetup that has failed
        return cause_first(re.sub(r"(?<=--shared-secret=)[^\s']+", "...", text))

    @property
    def timed_out(self) -> bool:
        return self.status == Exit.TIMEOUT

    def checked(self, what: str, on_timeout: Exit = Exit.UNAVAILABLE) -> str:
        """The output of a program that has succeeded. Otherwise raises a Failure that begins with `what`."""
        if self.status:
            why = self.message or f"exit status {self.status}"
            raise Failure(on_timeout if self.timed_out else Exit.UNAVAILABLE, f"{what}: {why}")
        return self.stdout


def environment() -> dict[str, str]:
    """Return a minimal environment: PATH plus the system folders, the C locale, and the caller's KC_* variables."""
    inherited = {key: value for key, value in os.environ.items() if key.startswith("KC_")}
    folders = filter(None, os.environ.get("PATH", "").split(":"))  # an empty entry would mean the current folder
    return {**inherited, "PATH": ":".join([*folders, SYSTEM_PATH]), "LC_ALL": "C.UTF-8"}


class Running:
    """A child process, which is killed when the `with` block ends."""

    def __init__(
        self,
        argv: Sequence[str],
        given: str = "",
        facts: Mapping[str, str] | None = None,
        group: bool = True,
        out: int | None = None,
        source: int | None = None,
        *,
        errors: int | None = None,
        session: bool = False,
    ) -> None:
        """Start the program with `given` on its stdin and `facts` added to its environment.

        `group`: use a new process group, so that its children are killed too and terminal signals do not reach it.
        `session`: that group also has no terminal, so that its ssh asks no question.
        `source`, `out` and `errors`: file descriptors to use instead of `given`, and instead of capturing the output.
        """
        try:
            import subprocess  # slow to import, and the fence handler and kc-status rarely run a program
        except ImportError as error:  # the system disk has failed since our start; a reset must still follow
            raise OSError(errno.EIO, str(error)) from None
        if signal.getsignal(signal.SIGCHLD) == signal.SIG_IGN:  # Popen would report every exit status as 0
            raise ChildProcessError(errno.ECHILD, os.strerror(errno.ECHILD))
        self.group = group
        self.files = [_memory_file(name) for name in ("stdin", "stdout", "stderr")]
        self.files[0].write(given)
        self.files[0].seek(0)
        stdin, stdout, stderr = self.files
        self.process = subprocess.Popen(
            argv,
            stdin=stdin if source is None else source,
            stdout=stdout if out is None else out,
            stderr=stderr if errors is None else errors,
            env=environment() | dict(facts or {}),
            close_fds=False,  # ours are closed on exec; a lock that our caller has passed down stays held
            process_group=0 if group and not session else None,
            start_new_session=session,
        )
        self.pid = self.process.pid
        self.began = time.monotonic()
        self.status: int | None = None

    def end(self) -> None:
        if not self.ended(0):
            os.kill(self.pid, signal.SIGTERM)

    def ended(self, seconds: float) -> bool:
        """Wait up to `seconds` for the exit. Popen.wait() would notice it up to 50 ms late."""
        end = time.monotonic() + seconds
        while self.status is None:
            code = self.process.poll()
            if code is not None:
                self.status = code if code >= 0 else 128 - code
            elif time.monotonic() >= end:
                return False
            else:
                time.sleep(min(MAX_POLL, max(FIRST_POLL, POLL_SHARE * (time.monotonic() - self.began))))
        return True

    def output_size(self) -> int:
        return sum(os.fstat(stream.fileno()).st_size for stream in self.files[1:])

    def printed(self, stream: int, limit: int) -> str:
        """The beginning of stream 1 or 2, also while the program runs."""
        fd = self.files[stream].fileno()
        return os.pread(fd, min(limit, os.fstat(fd).st_size), 0).decode(errors="replace")

    def result(self) -> Completed:
        assert self.status is not None
        return Completed(self.status, *map(_read_all, self.files[1:]))

    def __enter__(self) -> "Running":
        return self

    def __exit__(self, *_: object) -> None:  # Ctrl-C may have reached only us
        if not self.ended(0):
            kill = os.killpg if self.group else os.kill
            kill(self.pid, signal.SIGKILL)
            self.ended(1)  # a dead file server can block it forever
        for stream in self.files:
            stream.close()


def run(
    argv: Sequence[str],
    timeout: float,
    given: str = "",
    facts: Mapping[str, str] | None = None,
    group: bool = False,
    out: int | None = None,
    *,
    partial: bool = False,
) -> Completed:
    """Run a program as Running does, and return its failures instead of raising. Use `group` for users' programs.

    `partial`: also return the stdout of a program that had to be killed.
    """
    end = time.monotonic() + timeout
    try:
        with Running(argv, given, facts, group or is_under_nohup(), out, errors=out) as program:
            while not program.ended(min(0.1, end - time.monotonic())):
                if time.monotonic() >= end:
                    why = f"did not end within {timeout:g} s"
                elif program.output_size() >= MAX_OUTPUT:
                    why = f"printed more than {MAX_OUTPUT >> 20} MiB"
                else:
                    continue
                return Completed(124, program.printed(1, MAX_OUTPUT) if partial else "", f"{argv[0]}: {why}")
            return program.result()
    except OSError as error:
        return Completed(127, "", f"{argv[0]}: {error.strerror}")


def _memory_file(name: str) -> TextIO:
    """Use a memory file instead of a pipe, which would stay open until the last grandchild closes it."""
    return open(os.memfd_create(name), "w+", encoding="utf-8", errors="replace")


def _read_all(stream: TextIO) -> str:
    stream.seek(0)
    return stream.read()


class Runner:
    """Runs commands that change something. A dry run only prints them, and --verbose prints them as well."""

    def __init__(self, dry: bool, verbose: bool, timeout: float) -> None:
        self.dry = dry
        self.verbose = verbose
        self.timeout = timeout

    def announce(self, line: str) -> bool:
        """Print a shell command if requested. Return True unless this is a dry run."""
        line = printable(line)
        if self.dry:
            print(line)
        elif self.verbose:
            with suppress(OSError):
                print(f"+ {line}", file=sys.stderr, flush=True)
        return not self.dry

    def query(self, *argv: str) -> Completed:
        """Run a read-only program, even in a dry run."""
        return run(argv, self.timeout)

    def do(self, *argv: str, timeout: float | None = None, given: str = "") -> Completed:
        """Run a program that changes something, with `given` on its stdin. A dry run reports success."""
        line = shlex.join(argv)
        if given:
            line = f"printf %s {shlex.quote(given)} | {line}"
        if not self.announce(line):
            return Completed(0, "", "")
        return run(argv, timeout or self.timeout, given)

    def put(self, path: str, text: str) -> None:
        """Write to a kernel file in /proc or /sys. Raises OSError."""
        if self.announce(f"printf {shlex.quote(text)} > {shlex.quote(path)}"):
            with open(path, "w", encoding="ascii") as stream:
                stream.write(text)

    def shell(self, script: str, name: str, timeout: float) -> Completed:
        """Run a configured shell command. Only its `name` is printed, because it may contain a password."""
        if not self.announce(f'printf %s "${name}" | {shlex.join(SHELL)}'):
            return Completed(0, "", "")
        return run(SHELL, timeout, script, group=True)
