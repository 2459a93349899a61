"""The wake-up files that start kc-failover, and the record of a periodic command's last run."""

from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.state_names import Run


def consume_wakeup(call: Call, name: str) -> bool:
    """Remove the wake-up file; True if it existed. Call this before reading facts, so that no change is missed."""
    by_command = call.remove(call.run, Run.WAKE / name)
    by_heartbeat = call.remove(call.run, Run.HEARTBEAT / name)
    return by_command or by_heartbeat


def failover_pending(call: Call) -> bool:
    """True if a run of kc-failover is waiting for the current one to end."""
    return call.run.has(Run.WAKE / "failover") or call.run.has(Run.HEARTBEAT / "failover")


def note_run(call: Call, command: str) -> None:
    """Record the time for `state_files.failover_stalled`. A full /run has an alarm of its own."""
    if not call.dry:
        with suppress(OSError):
            call.run.write(Run.LAST_RUN / command, f"{clock.boottime():.1f}")
