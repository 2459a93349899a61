"""The real commands, each handed a simulated machine: its state files, configuration, programs and environment.

A process knows its machine by the greenlet that it runs in.
"""

from __future__ import annotations

import argparse
import functools
import os
import zlib
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from greenlet import GreenletExit, getcurrent

from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed, Runner
from kisscluster.base.state import Files
from kisscluster.base.state_names import Run
from kisscluster.cluster.commands import (
    kc_adjust,
    kc_demote,
    kc_failover,
    kc_fence,
    kc_fence_peer,
    kc_housekeeping,
    kc_migrate,
    kc_outdate,
    kc_promote,
    kc_quorum,
    kc_standby_maintenance,
    kc_vm_start,
    kc_vm_stop,
)
from kisscluster.monitoring.status import kc_status
from kisscluster.power import kc_power
from kisscluster.recovery import kc_resolve
from tests.scenario.sim.clock import Task

if TYPE_CHECKING:
    from tests.scenario.sim.machine import Machine

PROGRAMS = {command.program: command for command in (
    kc_adjust.main, kc_demote.main, kc_failover.main, kc_fence.main, kc_fence_peer.main, kc_migrate.main,
    kc_outdate.main, kc_promote.main, kc_quorum.main, kc_resolve.main, kc_status.main, kc_vm_start.main,
    kc_vm_stop.main, kc_standby_maintenance.maintenance, kc_standby_maintenance.standby, kc_power.main,
    kc_housekeeping.main)}


class Bug(AssertionError):
    """A command ended by an exception that is none of its answers."""


def here() -> Machine:
    """The machine of the process that runs now."""
    task = getcurrent()
    assert isinstance(task, Task)
    if task.killed:
        raise GreenletExit
    machine: Machine = task.owner
    return machine


class SimRunner(Runner):
    """Runs other programs on the simulated machine."""

    def query(self, *argv: str) -> Completed:
        return here().execute(argv, self.timeout)

    def do(self, *argv: str, timeout: float | None = None, given: str = "") -> Completed:
        if not self.announce(" ".join(argv)):
            return Completed(0, "", "")
        return here().execute(argv, timeout or self.timeout)

    def put(self, path: str, text: str) -> None:
        """Only a reset is done so."""
        assert text == "b"
        if self.announce(path):
            here().reset()

    def shell(self, script: str, name: str, timeout: float) -> Completed:
        return self.do("/bin/sh", "-c", script, timeout=timeout)


class SimCall(Call):
    """One call of a command on a simulated machine."""

    def __init__(self, program: str, options: argparse.Namespace) -> None:
        super().__init__(program, options)
        machine, task = here(), getcurrent()
        assert isinstance(task, Task)
        self.run, self.state, self.config_file = machine.run, machine.var, machine.config.file
        self.words = list(task.argv)
        self.given = task.environment
        self.runner = SimRunner(self.dry, False, self.timeout)
        self.answered: dict[str, object] = {}

    @property
    def environment(self) -> dict[str, str]:
        """The search forks in the middle of a command, which then has another process id."""
        return {"SYSTEMD_EXEC_PID": str(os.getpid()), **self.given}

    def answer(self, **facts: object) -> None:
        self.answered = facts

    def log(self, line: str, level: int = 0) -> None:
        here().note(f"{self.program}: {line}")

    def error(self, line: str, level: int = 0) -> None:
        self.log(line)

    def warn(self, line: str) -> None:
        self.log(line)

    def relay_warnings(self, since: float, *units: str) -> None:
        """The timeline has the units' own lines."""

    def refuse(self, line: str) -> None:
        """A timeline shows what a unit's journal would hold."""

    def syslog(self, line: str, level: int = 0) -> None:
        self.log(line)

    def note_typed(self) -> None:
        pass

    def write(self, state: Files[Any, Any], name: str, text: str) -> bool:
        return state.read(name) != text and (self.dry or state.write(name, text))

    def remove(self, state: Files[Any, Any], name: str) -> bool:
        return not self.dry and state.remove(name)

    def wake(self, name: str) -> None:
        if not self.dry:
            self.run.flag(Run.WAKE / name)


@functools.cache
def parse(command: Command, argv: tuple[str, ...]) -> argparse.Namespace:
    """The real command line, parsed once for each way in which it is called."""
    return command.parser().parse_args(argv)


def start(command: Command) -> int:
    """As a command starts, without streams."""
    task = getcurrent()
    assert isinstance(task, Task)
    try:
        options = argparse.Namespace(**vars(parse(command, task.argv)))
    except SystemExit as ended:
        return int(str(ended.code))
    return command.status(_work(command, SimCall(command.program, options)))


def _work(command: Command, call: SimCall) -> int:
    try:
        return int(command.work(call))
    except Failure as failure:
        for line in str(failure).split("\n"):
            call.log(line)
        return failure.status
    except OSError as error:
        call.log(f"{error.filename or ''}: {error.strerror}")
        return Exit.UNAVAILABLE
    except (GreenletExit, Bug):
        raise
    except Exception as error:
        here().world.violated(f"{command.program}: bug: {type(error).__name__}: {error}", error)
        return Exit.BUG


@functools.cache
def folder() -> TemporaryDirectory[str]:
    """For as long as this process lives."""
    return TemporaryDirectory(prefix="kisscluster-")


def configured(files: dict[str, str]) -> str:
    """The path of a kisscluster.conf among these; what is the same is written once."""
    where = f"{folder().name}/{zlib.crc32(repr(files).encode()):08x}"
    for name, text in files.items() if not os.path.exists(where) else ():
        os.makedirs(os.path.dirname(f"{where}/{name}"), exist_ok=True)
        with open(f"{where}/{name}", "w") as stream:
            stream.write(text)
    return f"{where}/kisscluster.conf"
