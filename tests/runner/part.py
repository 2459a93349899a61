"""One pytest of several: its process, its log, and its events."""

from __future__ import annotations

import ctypes
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from enum import Enum, auto
from pathlib import Path

from tests.runner import result

ROOT = Path(__file__).resolve().parents[2]
LOGS = ROOT / "build/test"
PYTEST = [sys.executable, "-m", "pytest"]
PR_SET_PDEATHSIG = 1
NOTHING_RAN = 5  # pytest's exit status
HANGS = 60 * 60  # seconds without an event: twice what the longest test takes on a slow machine
TIDIES = 60  # seconds for its laboratories
GIVING_WAY = 10  # a nice value: about a tenth of another session's share
_libc = ctypes.CDLL(None)


class Lane(Enum):
    """Parts queue in lanes. The main lane is for the pairs."""

    MAIN = auto()
    SIDE = auto()
    SPARE = auto()  # it also runs beside a part that runs alone, and gives way to that


def _end_with_parent() -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # a shell's `make test &` ignores it
    _libc.prctl(PR_SET_PDEATHSIG, signal.SIGINT, 0, 0, 0)


def name_of(file: str) -> str:
    """tests/container/test_pair_faults.py gives container-pair_faults. It is also the name of a file."""
    return file.removeprefix("tests/").removesuffix(".py").replace("/test_", "-").replace("/", "-")


def collect(marked: str) -> dict[str, list[str]]:
    """The names of the tests with these marks, by file."""
    command = [*PYTEST, "--collect-only", "--quiet", "-m", marked, "tests"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    if done.returncode:
        raise SystemExit(f"{done.stdout[-3000:]}{done.stderr}pytest cannot list the tests: exit {done.returncode}")
    tests: dict[str, list[str]] = {}
    for name in done.stdout.partition("\n\n")[0].splitlines():
        tests.setdefault(name.partition("::")[0], []).append(name)
    return tests


class Part:
    """Some tests that run one after the other. Only the spare lane runs beside a part that is `alone`."""

    def __init__(self, name: str, tests: list[str], marked: str = "", lane: Lane = Lane.MAIN,
                 alone: bool = False) -> None:
        self.name, self.tests, self.marked, self.lane, self.alone = name, tests, marked, lane, alone
        self.log, self.events = LOGS / f"{name}.log", LOGS / f"{name}.events"
        self.process: subprocess.Popen[bytes] | None = None
        self.began = self.ended = self.heard = 0.0
        self.reported = 0  # bytes
        self.hangs = HANGS
        self.interrupted = False

    def start(self) -> None:
        self.events.unlink(missing_ok=True)
        words = [*PYTEST, "-m", self.marked, *self.tests]
        # make's own variables would reach the make that builds the package in a test
        environment = {key: value for key, value in os.environ.items() if key not in ("MAKEFLAGS", "MAKELEVEL")}
        environment["KC_EVENTS"] = str(self.events)
        self.began = self.heard = time.monotonic()
        # Linux shares the processors by session, and every service of a container has its own. So each part gets one.
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(words, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, preexec_fn=_end_with_parent, start_new_session=True)

    def give_way(self, wanted: bool) -> None:
        """Lower or restore the priority of its session."""
        assert self.process
        with suppress(OSError):  # not every kernel shares by session
            Path(f"/proc/{self.process.pid}/autogroup").write_text(str(GIVING_WAY if wanted else 0))

    def is_over(self) -> bool:
        assert self.process
        if self.process.poll() is None:
            reported = self.events.stat().st_size if self.events.exists() else 0
            if reported != self.reported:
                self.reported, self.heard = reported, time.monotonic()
            if time.monotonic() - self.heard < self.hangs:
                return False
        self.end()
        self.ended = time.monotonic()
        return True

    @property
    def seconds(self) -> float:
        return (self.ended or time.monotonic()) - self.began if self.began else 0.0

    @property
    def result(self) -> result.Result:
        return result.read(self.events)

    @property
    def broke(self) -> str:
        """Why the part has no result although no test failed, or "" if it has one."""
        status = self.process.returncode if self.process else None
        found = self.result
        if status == NOTHING_RAN or (not status and not found.tests):
            return "no test ran"
        if status not in (0, 1) or (status and not found.failed()):
            return f"pytest ended with {status}"
        if len(found.tests) < found.planned:
            return f"of {found.planned} tests only {len(found.tests)} ran"
        return ""

    def interrupt(self) -> None:
        """Only once: a second signal would interrupt its tidying."""
        if self.process and not self.interrupted:
            self.interrupted = True
            self.process.send_signal(signal.SIGINT)  # nothing where it has ended

    def end(self) -> None:
        """Its laboratories tidy up; whatever it started and left goes with it."""
        if not self.process:
            return
        self.interrupt()
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(TIDIES)
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
