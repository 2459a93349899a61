"""The snapshots of this node's guests."""

from typing import TypedDict

from kisscluster.base import clock
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import RunState, VarState
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.cluster.for_tools.snapshot_state import ACTIVE, MAX_AGE, SnapshotState
from kisscluster.cluster.observe import kernel


class Summary(TypedDict, total=False):
    since: str
    until: str
    mib: int
    void: str


def read(run: RunState, state: VarState, name: str) -> SnapshotState | None:
    snapshot = SnapshotState.parse(state.read(Var.SNAPSHOT / name))
    if snapshot is None:
        return None
    room, running = run.read(Run.SNAPSHOT / name), run.locked(Lock.SNAPSHOT.of(name))
    if running is None:  # the user may not check locks; the unit removes this state file when it stops
        running = room is not None
    return snapshot.judged(running, int(room) if room and room.isdecimal() else 0, clock.wall())


def summary(snapshot: SnapshotState | None) -> Summary:
    """Return the fields for kc-status, or {} if there is no snapshot."""
    if snapshot is None:
        return {}
    since, until = clock.format_time(snapshot.since), clock.format_time(snapshot.since + MAX_AGE)
    return {
        "since": since,
        "until": until,
        "mib": -(-snapshot.room >> 20),
        "void": "" if snapshot.phase == ACTIVE else snapshot.text,
    }


def written(name: str, disks: int) -> list[int]:
    """Return DRBD's write counter for each disk. Raises Failure if writes could have bypassed this node."""
    drbd, counters = kernel.read().get(name), kernel.written(name)
    gets_all_writes = drbd is not None and drbd.disk == "UpToDate" and drbd.peer_role != "Primary"
    if not gets_all_writes or len(counters) < disks:
        raise Failure(Exit.NO, "the guest was elsewhere, or its disk here was not up to date")
    return [size for _, size in sorted(counters.items())][:disks]
