"""The state file of a snapshot."""

from __future__ import annotations

from typing import NamedTuple

from kisscluster.base.state import as_value

BEGUN, ACTIVE, SEALED, VOID = "begun", "kept", "sealed", "void"
ROLLBACK = "kc-rollback"  # the start of the flag `unfinished` during a rollback
MAX_AGE = 7 * 86400  # seconds
GONE = "its snapshot service has ended: was this node rebooted?"


class SnapshotState(NamedTuple):
    """`text`: the folder with the overwritten blocks, or why the snapshot is void. `room`: their size in bytes."""

    since: int
    phase: str
    text: str
    room: int = 0

    @classmethod
    def parse(cls, line: str | None) -> SnapshotState | None:
        since, _, rest = (line or "").partition(" ")
        phase, _, text = rest.partition(" ")
        return cls(int(since), phase, text) if since.isdecimal() and phase in (BEGUN, ACTIVE, SEALED, VOID) else None

    def __str__(self) -> str:
        return as_value(f"{self.since} {self.phase} {self.text}")

    def void(self, why: str) -> SnapshotState:
        return SnapshotState(self.since, VOID, why)

    def lost(self, when: str) -> str:
        """The message for a snapshot, taken at `when`, that can no longer be rolled back to."""
        why = self.text if self.phase == VOID else "its disks were overwritten since"
        return f"its snapshot of {when} is void: {why}"

    def judged(self, alive: bool, room: int, now: float) -> SnapshotState | None:
        """The effective state: a snapshot is void once its service has ended, and an incomplete one does not count.

        A void snapshot is reported until twice MAX_AGE has passed.
        """
        if alive and self.phase == ACTIVE:
            return self._replace(room=room)
        has_expired = self.phase != SEALED and now - self.since > 2 * MAX_AGE
        if self.phase == BEGUN or has_expired:
            return None
        return self.void(GONE) if self.phase == ACTIVE else self
