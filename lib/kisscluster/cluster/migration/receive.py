"""The receiving side of a migration."""

from contextlib import suppress

from kisscluster.base import clock, journal
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import quoted
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Run
from kisscluster.base.systemd import enqueue, unit, wait_for
from kisscluster.cluster.act import confine, drbd
from kisscluster.cluster.decide.migration.protocol import (
    DECLINED,
    LEFT,
    NO,
    SENDING,
    abort_reason,
    awaits_demotion,
    handed_over,
    port_of,
    report_may_be_late,
)
from kisscluster.cluster.for_tools import thaw
from kisscluster.cluster.migration import negotiation
from kisscluster.cluster.migration.context import CANCEL_TIMEOUT, DONE_TIMEOUT, Move, end_process
from kisscluster.cluster.observe import kernel
from kisscluster.hypervisor import multicast, qemu
from kisscluster.hypervisor.agent import TIMEOUT as AGENT
from kisscluster.hypervisor.agent import set_clock

STOP_TIMEOUT = 10.0  # seconds; a unit does not stop while the node shuts down


def receive(move: Move) -> int:
    """Start a QEMU that waits for the guest's memory, and resume the guest after the handover."""
    if not move.facts.me.incoming:
        if move.facts.me.running:
            return Exit.OK
        if move.facts.peer.outgoing != SENDING:  # the guest has just moved there, or the peer reports the reason
            move.call.refuse(f"{move.name}: the peer does not send it")
            return Exit.NO
        if why := abort_reason(move.node, move.facts):
            move.call.error(f"{DECLINED} {move.name}: {why}", journal.DEBUG)  # or it has just moved there
            return Exit.NO
        move.note(Run.INCOMING, str(move.own_port()))
    if not move.facts.me.running and (why := await_handover(move)):
        move.call.log(f"{DECLINED} {move.name}: {why}")
        abort_receive(move)
        if move.start_error:
            decline(move, why)
        return move.close(Run.INCOMING)
    confine.close_before_resume(move.call, move.name)
    if move.state() == "paused" and not move.call.run.has(Run.STAYS_PAUSED.peer / move.name):
        move.qmp("cont")
        for interface in qemu.own_interfaces(move.name, kernel.interfaces_with("tun_flags")):
            multicast.ask(interface, move.local.config.me.production)
        move.close(Run.INCOMING)
        where = qemu.folder(move.call.run.root, move.name)
        thaw.rescue(move.call, move.name, AGENT)
        with suppress(Failure):  # its clock stopped during the migration
            set_clock(where)
        return Exit.OK
    return move.close(Run.INCOMING)


def decline(move: Move, why: str) -> None:
    """Send the refusal to the peer, so that it stops waiting, and wait for its reaction."""
    port, _ = port_of(move.local.run.read(Run.INCOMING / move.name) or "")
    move.note(Run.INCOMING, as_value(f"{port} {NO} {why}"))
    end = clock.monotonic() + CANCEL_TIMEOUT
    while is_still_sending(move) and clock.monotonic() < end:
        move.refresh()


def is_still_sending(move: Move) -> bool:
    report_is_current = move.node.alive and not move.node.stale
    return report_is_current and move.facts.peer.outgoing == SENDING


def start_qemu(move: Move, port: int, begun: float) -> str:
    """Start the QEMU that waits for the memory. Return why it did not start, or "". `begun`: for the journal."""
    move.note(Run.INCOMING, str(port))
    started = wait_for(move.call.runner, "start", unit("vm", move.name))
    if not started.status:
        return ""
    # after three attempts, or without a disk
    move.start_error = qemu.last_error(move.call.runner, unit("vm", move.name), begun)
    error = move.start_error or started.message
    return f"its QEMU did not start: {quoted(error)}" if error else "its QEMU did not start"


def await_handover(move: Move) -> str:
    """Wait for the handover. Return why the guest must not run here, or "" once it may."""
    port, _ = port_of(move.local.run.read(Run.INCOMING / move.name) or "")
    begun = clock.wall()
    if move.ended():
        if why := move.abort_reason():
            return why
        move.note(Run.INCOMING, str(port))
        reset_units(move)
        if not drbd.two_primaries(move.call.runner, move.name, True):
            return "two primaries could not be allowed"
    end = 0.0
    while True:
        state = move.state()
        if handed_over(move.facts) and state in ("paused", "running"):
            adopt(move)
            return ""
        may_have_missed_gone = state == "paused" and report_may_be_late(move.node, move.facts)
        if move.facts.peer.outgoing != LEFT and not may_have_missed_gone:
            end = 0.0
            why = move.abort_reason(arrived=state == "paused")
            if why and state == "inmigrate" and not move.abort_reason(arrived=True):
                decline(move, why)  # the last of the memory may have arrived since: only the peer knows
                if move.facts.peer.outgoing == LEFT:
                    continue
            if not why and move.ended():  # or not started yet; nothing else restarts a QEMU that exited with 0
                why = start_qemu(move, port, begun)
        else:  # waiting for the peer's last step, a frozen disk, or our own heartbeat
            if not end or (awaits_demotion(move.facts) and not move.interrupted):
                end = clock.monotonic() + DONE_TIMEOUT
            why = "it was not handed over in time" if clock.monotonic() > end else ""
            if state == "inmigrate" or move.ended():
                why = "its QEMU ended"
        if not why and state == "inmigrate":
            why = negotiation.listen(move, port)
        if why:
            return why
        move.refresh()


def adopt(move: Move) -> None:
    """Take over the guest, including a file system freeze that a backup on the peer has requested."""
    if move.call.run.has(Run.FREEZING.peer / move.name):
        move.note(Run.FREEZING, "")
    move.note(Run.RUNNING, "")


def reset_units(move: Move) -> None:
    """Reset the units of an earlier run: kc-promote@ still counts as active, and systemd counts the starts."""
    if move.call.run.has(Run.LEAVING):
        return  # systemd stops the unit only after this process
    wait_for(move.call.runner, "stop", unit("promote", move.name), STOP_TIMEOUT)
    enqueue(move.call.runner, "reset-failed", [unit("vm", move.name)])


def abort_receive(move: Move) -> None:
    """End the waiting QEMU and demote the disk. Only then may the guest boot on either node."""
    end_process(move, 0)
    reset_units(move)
    drbd.secondary(move.call.runner, move.name)
    state = kernel.read().get(move.name)
    if state is not None and state.primary:
        raise Failure(Exit.AGAIN, f"{move.name}: its disk is still held open")
