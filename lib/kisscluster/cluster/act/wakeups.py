"""The wake-up files that the path units watch, and the record of a periodic command's last run."""

from contextlib import suppress
from math import inf

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.state_names import Run, Wakeup
from kisscluster.cluster.observe.state_files import TICK_PROGRAMS

QUORUM_OVERDUE = 35.0  # seconds; more than a tick


def consume_wakeup(call: Call, name: Wakeup) -> bool:
    """Remove the wake-up file; True if it existed. Call this before reading facts, so that no change is missed."""
    by_command = call.remove(call.run, Run.WAKE / name)
    by_heartbeat = call.remove(call.run, Run.HEARTBEAT / name)
    return by_command or by_heartbeat


def is_woken(call: Call, name: str) -> bool:
    return call.run.has(Run.WAKE / name) or call.run.has(Run.HEARTBEAT / name)


def since_run(call: Call, command: str) -> float:
    """Seconds since the command's last recorded run; infinite if there is none."""
    try:
        last = float(call.run.read(Run.LAST_RUN / command) or "")
    except ValueError:
        return inf
    return clock.boottime() - last


def note_run(call: Call, command: str) -> None:
    """Record the time for the alarms `idle` and `tick`. A full /run has an alarm of its own."""
    if not call.dry:
        with suppress(OSError):
            call.run.write(Run.LAST_RUN / command, f"{clock.boottime():.3f}")


def expect_runs(call: Call) -> None:
    """Let a program of the tick also become overdue if it has not run since the boot."""
    for command in ("kc-failover", *TICK_PROGRAMS):
        if not call.run.has(Run.LAST_RUN / command):
            note_run(call, command)
