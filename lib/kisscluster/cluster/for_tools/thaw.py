"""No guest stays frozen by a backup or a snapshot.

The mark is written before the agent is asked to freeze, and removed when the agent reports the guest as thawed. Its
owner holds a lock meanwhile. kc-thaw@VM.service thaws a guest whose mark has no owner; the tick starts that unit.
A guest without the mark is never thawed: its administrator may have frozen it.
"""

from kisscluster.base.cli import Call
from kisscluster.base.exits import Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state import RunState
from kisscluster.base.state_names import Lock, Run
from kisscluster.base.systemd import enqueue, unit
from kisscluster.hypervisor import agent, qemu

PAUSED, COPYING = "paused", "copying"
MAX_FREEZE = 120.0  # seconds after which an owner counts as hung; more than agent.FREEZE


def is_overdue(run: RunState, name: str) -> bool:
    return (run.age(Run.FREEZING / name) or 0.0) > MAX_FREEZE


def is_abandoned(run: RunState, name: str) -> bool:
    """The guest may be frozen, and the command that asked for it will not thaw it."""
    return run.has(Run.FREEZING / name) and (not run.locked(Lock.FREEZE.of(name)) or is_overdue(run, name))


def is_left_changed(run: RunState, name: str) -> bool:
    """A backup was killed together with the child that cleans up after it."""
    return run.has(Run.BACKUP / name) and not run.locked(Lock.BACKUP.of(name))


def hand_over(call: Call, name: str) -> None:
    """Start the unit if it has work. The tick does not wait for an agent itself: its other jobs would wait too."""
    if is_abandoned(call.run, name) or is_left_changed(call.run, name):
        enqueue(call.runner, "start", [unit("thaw", name)])


def check_marks(call: Call) -> None:
    run = call.run
    for name in sorted({*run.names(Run.FREEZING), *run.names(Run.BACKUP)}):
        if run.has(Run.OUTGOING / name) or run.has(Run.INCOMING / name):
            continue
        if qemu.Process(run, name).gone(0):
            call.remove(run, Run.FREEZING / name)
            call.remove(run, Run.BACKUP / name)
        else:
            hand_over(call, name)


def thaw(call: Call, name: str, timeout: float) -> agent.Thawed:
    """Raises Failure, and keeps the mark, unless the agent reports the guest as thawed."""
    done = agent.thaw(qemu.folder(call.run.root, name), timeout)
    call.run.remove(Run.FREEZING / name)
    return done


def rescue(call: Call, name: str, timeout: float) -> None:
    """Thaw a guest whose mark has no owner. If that fails the mark stays, and the next tick tries again."""
    if not is_abandoned(call.run, name):
        return
    try:
        if call.run.locked(Lock.FREEZE.of(name)):  # by an owner that hangs
            done = thaw(call, name, timeout)
        else:
            with call.locked(Lock.FREEZE.of(name), 1.0):
                done = thaw(call, name, timeout) if call.run.has(Run.FREEZING / name) else agent.Thawed(False)
    except Signalled:
        raise
    except Failure:
        return
    if done.was_frozen:
        call.warn(f"{name}: thawed: a backup or snapshot had left its file systems frozen")
