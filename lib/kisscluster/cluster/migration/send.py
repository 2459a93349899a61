"""The sending side of a migration."""

from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any

from kisscluster.base import clock
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import quoted
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Lock, Run
from kisscluster.cluster.act import confine, drbd
from kisscluster.cluster.act.flags import request_migration
from kisscluster.cluster.decide.migration.compression import Method, method_of
from kisscluster.cluster.decide.migration.deadline import ATTEMPTS
from kisscluster.cluster.decide.migration.pace import TOO_FAST
from kisscluster.cluster.decide.migration.protocol import (
    APART,
    LEFT,
    MOVED,
    OVER,
    SENDING,
    SILENT,
    STAYS,
    TOO_BUSY,
    UNFIT,
    port_of,
    settled,
    should_move,
)
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.for_tools import hooks
from kisscluster.cluster.migration import negotiation
from kisscluster.cluster.migration.context import (
    CANCEL_TIMEOUT,
    DONE_TIMEOUT,
    QMP_TIMEOUT,
    READY_TIMEOUT,
    Move,
    end_process,
)
from kisscluster.cluster.migration.scheduling import failures
from kisscluster.cluster.migration.steering import NEEDLESS, Steering
from kisscluster.cluster.observe import disk_holders
from kisscluster.cluster.observe.cpu_compatibility import cpu_mismatch
from kisscluster.cluster.observe.last_good_config import as_running
from kisscluster.hypervisor import io_threads, multifd, qemu
from kisscluster.hypervisor.qmp import Qmp

SENT = ("finish-migrate", "postmigrate")  # states of query-status
PAUSED = "pre-switchover"  # the guest is stopped, and QEMU waits before it sends the devices' state
FREE_SPEED = 2000.0  # MiB/s at which an ending QEMU returns its memory, at least
BROKE = ("QEMU reports", "it took too long")  # beginnings of the reasons for which compression may be to blame
PASSING = (APART, SILENT, UNFIT, NEEDLESS, TOO_BUSY, "kc-heartbeat", disk_holders.HELD)  # likewise
ENDED = ("completed", "failed", "cancelled")


def send(move: Move) -> int:
    """Run the migration from request to cleanup. If this process is killed, the tick starts it again."""
    again = False
    with move.call.locked(Lock.GUEST.of(move.name), DONE_TIMEOUT):
        if move.facts.me.outgoing == SENDING:
            with negotiation.offering(move), closing(Steering(move)) as steering:
                why = send_memory(move, steering)
            if why:
                attempt(move, io_threads.reset_priority)
                steering.restore()
            again = negotiation.fall_back(move, why.startswith(BROKE))
            if again:
                why += "; it is tried again without compression"
            move.note(Run.MIGRATION, f"failed: {why}" if why else "handed over")
            if why and not again and should_move(decide(move.node), move.node, move.facts):
                move.missed(why, failures_after(move, why))
            move.call.log(f"{STAYS} {move.name}: {why}" if why else f"{MOVED} {move.name}: to the peer while running")
            move.note(Run.OUTGOING, OVER if why else LEFT)
        end_guest(move)
    end = clock.monotonic() + DONE_TIMEOUT
    while clock.monotonic() < end:
        move.refresh()
        if settled(move.node, move.facts):
            by_hand = not should_move(decide(move.node), move.node, move.facts)  # otherwise kc-failover asks again
            return send_again(move) if again and by_hand else move.close(Run.OUTGOING)
    raise Failure(Exit.AGAIN, f"{move.name}: the peer has not finished its part of the migration")


def failures_after(move: Move, why: str) -> int:
    """A reason that passes begins a new count. One that is certain to return ends the attempts."""
    if why.startswith(PASSING):
        return 0
    if why == TOO_FAST or move.call.run.has(Run.QUEUES / move.name) or cpu_mismatch(move.local, move.vm):
        return ATTEMPTS
    return failures(move.local, move.name) + 1


def take_back(move: Move, why: str) -> str:
    """Resume the guest here if it might not continue on the peer. That is safe until `gone` is reported.

    `why`: the migration was being cancelled. After a fault between the nodes, the peer discards what it has received.
    """
    broke = why if why in (APART, SILENT) else move.facts.me.missed
    why = broke or disk_holders.refusal(move.name)
    if not why or move.call.run.has(Run.STAYS_PAUSED / move.name):
        return ""
    final_state(move)
    move.qmp("cont")
    if not (state := move.state()) and not move.ended():
        raise Failure(Exit.AGAIN, f"{move.name}: {why}; its QEMU does not answer")
    return "" if state in SENT else why


def note_pause(move: Move) -> None:
    """The last step pauses every guest, so the receiver cannot see that a person had paused this one."""
    if (state := move.state()) in ("running", "paused"):
        with suppress(OSError):
            move.call.write_or_remove(move.local.run, Run.STAYS_PAUSED / move.name, "yes" if state == "paused" else "")


def send_again(move: Move) -> int:
    move.tidy_up()
    request_migration(move.call, move.local, move.name)
    move.refresh()
    return send(move)


def send_memory(move: Move, steering: Steering) -> str:
    """Send the memory. Return why the guest stays, or "" once the peer has it all: it never resumes here then.

    Raises Failure AGAIN if QEMU does not answer, so that the outcome is unknown.
    """
    begun = False
    why = steering.refusal() or disk_holders.refusal(move.name)
    end = clock.monotonic() + READY_TIMEOUT
    while True:
        move.refresh()
        info = move.qmp("query-migrate")
        status = (info or {}).get("status", "none")
        under_way = status not in ("none", *ENDED)
        if status == "completed":
            if (state := move.state()) in SENT:
                return take_back(move, why)
            if not state:  # otherwise `completed` refers to its earlier arrival here
                info = None
        if move.ended():
            return why or "its QEMU ended"
        is_idle = info is not None and not under_way
        if is_idle and (begun or why):
            return why or passing_fault(move) or qemu_reports(info or {})
        if clock.monotonic() > end and why:
            why += "; its QEMU does not answer"
            move.missed(why, 0 if why.startswith(PASSING) else ATTEMPTS)  # it may only wait for a frozen disk
            raise Failure(Exit.AGAIN, f"{move.name}: {why}")
        if not why:
            why = move.abort_reason()
            if not why and clock.monotonic() > end:
                why = "it took too long"
            if why:
                end = clock.monotonic() + CANCEL_TIMEOUT
        if why:
            cancel(move, status)
        elif under_way:
            if not begun:  # this process was restarted
                begun = True
                end = clock.monotonic() + steering.time_limit()
            note_pause(move)
            if status == PAUSED:
                move.qmp("migrate-continue", state=PAUSED)
            elif why := steering.follow(info or {}):
                end = clock.monotonic() + CANCEL_TIMEOUT
        elif is_idle:
            if why := cpu_mismatch(move.local, move.vm):
                return why
            if peer_listens(move):
                steering.apply()
                if why := hooks.end_backup_and_snapshot(move.call, move.name, move.connect) or begin(move):
                    return why
                begun = True
                end = clock.monotonic() + steering.time_limit()


def passing_fault(move: Move) -> str:
    """The peer may notice a fault first, and end its QEMU. Our QEMU's failure then says nothing about the guest."""
    why = move.abort_reason()
    return why if why.startswith(PASSING) else ""


def peer_listens(move: Move) -> bool:
    port, _ = port_of(move.facts.peer.incoming)
    return port != 0 and method_of(move.facts.peer.incoming) is not None


def qemu_reports(info: dict[str, Any]) -> str:
    error = info.get("error-desc")
    return f"QEMU reports {quoted(as_value(str(error))) if error else info.get('status', 'none')}"


def cancel(move: Move, status: object) -> None:
    move.qmp("migrate_cancel")
    if status == "cancelling":
        attempt(move, multifd.disconnect)


def begin(move: Move) -> str:
    """Start to send. Return why the guest must stay, or "".

    With return-path, QEMU reports `completed` only when the peer has everything; otherwise the guest continues.
    """
    running = as_running(move.local, move.vm, move.call.run.read(Run.DEFINITION / move.name)) or move.vm
    names = ["return-path", "auto-converge"]
    # Without a pause, pvscsi may still hold a finished request, and QEMU aborts (docs/platform.md, "Migration").
    if running.disk == "pvscsi":
        names.append("pause-before-switchover")
    try:
        confine.admit_peer(move.call, move.name, move.local.config.peer.storage)
    except Failure as failure:
        return f"its QEMU may not reach the peer: {quoted(as_value(str(failure)))}"
    try:
        negotiation.obey(move, method_of(move.facts.peer.incoming) or Method())
        with move.connect() as qmp:
            qmp.execute("migrate-set-capabilities", capabilities=[{"capability": one, "state": True} for one in names])
    except Failure as failure:
        return f"QEMU reports {quoted(as_value(str(failure)))}"
    move.qmp("migrate-set-parameters", **{"max-bandwidth": 1 << 40})
    note_pause(move)
    attempt(move, io_threads.raise_priority)  # QEMU itself decides when it pauses the guest
    move.qmp("migrate", uri=f"tcp:{move.local.config.peer.storage}:{port_of(move.facts.peer.incoming)[0]}")
    return ""


def attempt(move: Move, change: Callable[[Qmp], None]) -> None:
    with suppress(Failure), move.connect() as qmp:
        change(qmp)


def final_state(move: Move) -> str:
    end = clock.monotonic() + DONE_TIMEOUT
    while (state := move.state()) == "finish-migrate" and clock.monotonic() < end:
        clock.sleep(POLL_INTERVAL / 5)
    return state


def end_guest(move: Move) -> None:
    """End the QEMU of a guest that was sent. Its unit must not mistake this for a power-off by the guest."""
    if final_state(move) != "postmigrate":
        return
    move.note(Run.OUTGOING, LEFT)
    move.note(Run.STOPPING, "")
    move.qmp("quit")
    # The peer waits for the demotion. QEMU closes its disks first, and then takes seconds to free its memory.
    if demote(move):
        end_process(move, QMP_TIMEOUT + move.vm.memory / FREE_SPEED)
    else:
        end_process(move, 0)
        if not demote(move):  # kc-promote@ and the tick try again
            why = disk_holders.refusal(move.name) or "its disk is still open"
            move.note(Run.MIGRATION, f"paused on the peer: {why}")
            move.call.log(f"{move.name}: it stays paused on the peer while {why}")


def demote(move: Move) -> bool:
    """DRBD refuses while QEMU or swtpm has a volume open."""
    end = clock.monotonic() + QMP_TIMEOUT
    qemu.Process(move.call.run, move.name).gone(POLL_INTERVAL / 5)
    while drbd.secondary(move.call.runner, move.name).status == drbd.REFUSED:
        if clock.monotonic() > end:
            return False
        clock.sleep(POLL_INTERVAL / 5)
    return True
