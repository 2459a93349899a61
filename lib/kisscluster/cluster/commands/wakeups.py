"""The wake-up files that start kc-failover, and the record of a periodic command's last run."""

from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call


def consume_wakeup(call: Call, name: str) -> bool:
    """Remove the wake-up file; True if it existed. Call this before reading facts, so that no change is missed."""
    by_command = call.remove(call.run, f"wake/{name}")
    by_heartbeat = call.remove(call.run, f"heartbeat/{name}")
    return by_command or by_heartbeat


def failover_pending(call: Call) -> bool:
    """True if a run of kc-failover is waiting for the current one to end."""
    return call.run.has("wake/failover") or call.run.has("heartbeat/failover")


def note_run(call: Call, command: str) -> None:
    """Record the time for `state_files.failover_stalled`. A full /run has an alarm of its own."""
    if not call.dry:
        with suppress(OSError):
            call.run.write(f"last/{command}", f"{clock.boottime():.1f}")
