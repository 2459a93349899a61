"""kc-migrate: live-migrate a guest to the peer. The two sides coordinate through the heartbeat."""

import argparse

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Run
from kisscluster.base.systemd import enqueue, unit
from kisscluster.cluster.act.flags import request_migration
from kisscluster.cluster.arguments import for_unit, load_node, named_vm, not_here, unit_option, vm_argument
from kisscluster.cluster.decide.migration.duration import LONG_PAUSE, SHORT_PAUSE
from kisscluster.cluster.decide.migration.protocol import LEFT, refusal
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.migration.context import DONE_TIMEOUT, READY_TIMEOUT, Move
from kisscluster.cluster.migration.receive import receive
from kisscluster.cluster.migration.restart import restart_on_peer
from kisscluster.cluster.migration.scheduling import DEFAULT_TIMEOUT, time_to_wait
from kisscluster.cluster.migration.send import send
from kisscluster.cluster.observe import disk_holders
from kisscluster.cluster.observe.cpu_compatibility import cpu_mismatch


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--no-wait", action="store_true", help="request the migration and exit")
    unit_option(how, "--direct")


def request_and_follow(move: Move) -> int:
    call, there = move.call, move.local.config.peer.name
    if not move.facts.me.running:
        raise not_here(call, move.local, move.facts)
    arrived = clock.monotonic() + DONE_TIMEOUT
    while move.facts.peer.outgoing == LEFT and clock.monotonic() < arrived:
        move.refresh()  # the guest has just arrived, and the peer is about to finish its part
    if why := refusal(move.node, move.facts) or disk_holders.refusal(move.name):
        raise Failure(Exit.AGAIN, f"{move.name}: {why}")
    if why := cpu_mismatch(move.local, move.vm):
        raise Failure(Exit.NO, f"{move.name} cannot be live-migrated: {why}")
    if move.facts.me.snapshot:
        call.warn(f"{move.name}: the migration ends its snapshot")
    call.note_typed()
    request_migration(call, move.local, move.name)
    if (move.facts.at_home or move.node.peer.failing) and decide(move.node).kind == Share.HOME:
        move.note(Run.MOVED_AWAY, "")
    if (queued := enqueue(call.runner, "start", [unit("migrate", move.name)])).status:
        call.error(f"{move.name}: systemctl: {queued.message}")  # the request stands, and the tick tries again
    if call.dry or call.options.no_wait:
        return Exit.OK
    follow(move)
    call.answer(vm=move.name, running=there if move.facts.peer.running else move.local.config.me.name)
    return Exit.OK if move.facts.peer.running else Exit.NO


def follow(move: Move) -> None:
    """Show the progress until the migration ends or --timeout expires. A signal cancels the migration."""
    end = clock.monotonic() + time_to_wait(move.call, move.local, [move.vm])
    handed, resumed = 0.0, 0.0
    move.refresh()
    progress = move.local.run.read(Run.MIGRATION / move.name) or ""  # it may have failed already
    while move.facts.me.outgoing and clock.monotonic() < end:
        move.refresh()
        progress = move.local.run.read(Run.MIGRATION / move.name) or ""
        if progress == "handed over" and not handed:
            handed = clock.monotonic()
        if handed and move.facts.peer.running and not resumed:  # the old QEMU may need seconds more to end
            resumed = clock.monotonic()
        move.call.draw(progress)
        if move.interrupted:
            enqueue(move.call.runner, "stop", [unit("migrate", move.name)])
            move.interrupted = False
    move.call.draw("")
    last_step = LONG_PAUSE if move.local.run.has(Run.BUSY / move.name) else SHORT_PAUSE
    unnoticed = 2 * POLL_INTERVAL  # the sender asks QEMU, and this command reads the sender's file
    pause = (resumed or clock.monotonic()) - handed + last_step + unnoticed
    outcome = f"was paused for at most {pause:.1f} s" if handed and move.facts.peer.running else progress
    if move.facts.peer.running:
        move.call.log(f"{move.name}: {outcome}")
    elif move.facts.me.outgoing:
        move.call.error(f"{move.name}: the migration has not ended in time, and continues: see kc-status")
    else:
        move.call.error(f"{move.name}: {outcome or 'it does not run on the peer: see kc-status'}")


def work(call: Call) -> int:
    local = load_node(call)
    move = Move(call, local, named_vm(call, local))
    if not for_unit(call, "direct"):
        return request_and_follow(move)
    call.runner.timeout = READY_TIMEOUT
    is_to_restart = call.remove(call.run, Run.RESTART / move.name) and not call.dry
    if is_to_restart and move.facts.me.running and not move.facts.moving:
        return restart_on_peer(move)
    return send(move) if move.facts.me.outgoing else receive(move)


main = Command("kc-migrate", "Live-migrate a guest to the peer.", work, arguments, timeout=DEFAULT_TIMEOUT)
