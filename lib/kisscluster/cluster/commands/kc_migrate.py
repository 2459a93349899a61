"""kc-migrate: live-migrate a guest to the peer. The two sides coordinate through the heartbeat."""

import argparse

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Run
from kisscluster.base.systemd import enqueue, unit
from kisscluster.cluster.act.flags import request_migration
from kisscluster.cluster.arguments import (
    for_unit,
    load_node,
    named_vm,
    not_here,
    on_either_node,
    unit_option,
    vm_argument,
)
from kisscluster.cluster.decide.migration.duration import LONG_PAUSE, SHORT_PAUSE
from kisscluster.cluster.decide.migration.protocol import DONE_TIMEOUT, LEFT, READY_TIMEOUT, refusal
from kisscluster.cluster.decide.migration.stages import HANDED_OVER, REQUESTED, describe_stage
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.migration.context import Migration
from kisscluster.cluster.migration.receive import Receiver
from kisscluster.cluster.migration.restart import restart_on_peer
from kisscluster.cluster.migration.scheduling import DEFAULT_TIMEOUT, time_to_wait
from kisscluster.cluster.migration.send import Sender
from kisscluster.cluster.observe import disk_holders
from kisscluster.cluster.observe.cpu_compatibility import cpu_mismatch


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--no-wait", action="store_true", help="request the migration and exit")
    unit_option(how, "--direct")


def request_and_follow(migration: Migration) -> int:
    call, there = migration.call, migration.local.config.peer.name
    if not migration.facts.me.running:
        raise not_here(call, migration.local, migration.facts)
    call.progress(f"{migration.name}: requesting its migration")
    arrived = clock.monotonic() + DONE_TIMEOUT
    while migration.facts.peer.outgoing == LEFT and clock.monotonic() < arrived:
        migration.refresh()  # the guest has just arrived, and the peer is about to finish its part
    if why := refusal(migration.node, migration.facts) or disk_holders.refusal(migration.name):
        raise Failure(Exit.AGAIN, f"{migration.name}: {why}")
    if why := cpu_mismatch(migration.local, migration.vm):
        raise Failure(Exit.NO, f"{migration.name} cannot be live-migrated: {why}")
    if migration.facts.me.snapshot:
        call.warn(f"{migration.name}: the migration ends its snapshot")
    call.note_typed()
    request_migration(call, migration.local, migration.name)
    if (migration.facts.at_home or migration.node.peer.failing) and decide(migration.node).kind == Share.HOME:
        migration.note(Run.MOVED_AWAY, "")
    if (queued := enqueue(call.runner, "start", [unit("migrate", migration.name)])).status:
        call.error(f"{migration.name}: systemctl: {queued.message}")  # the request stands, and the tick tries again
    if call.dry or call.options.no_wait:
        return Exit.OK
    follow(migration)
    call.answer(vm=migration.name, running=there if runs_on_peer(migration) else migration.local.config.me.name)
    return Exit.OK if runs_on_peer(migration) else Exit.NO


def runs_on_peer(migration: Migration) -> bool:
    """Only a peer that is heard can confirm it."""
    return bool(migration.facts.peer.running) and migration.node.alive


def follow(migration: Migration) -> None:
    """Show the progress until the migration ends or --timeout expires. A signal cancels the migration."""
    end = clock.monotonic() + time_to_wait(migration.call, migration.local, [migration.vm])
    handed, resumed = 0.0, 0.0
    migration.refresh()
    progress = migration.local.run.read(Run.MIGRATION / migration.name) or ""  # it may have failed already
    while migration.facts.me.outgoing and clock.monotonic() < end:
        migration.refresh()
        progress = migration.local.run.read(Run.MIGRATION / migration.name) or ""
        if progress == HANDED_OVER and not handed:
            handed = clock.monotonic()
        if handed and migration.facts.peer.running and not resumed:  # the old QEMU may need seconds more to end
            resumed = clock.monotonic()
        migration.call.progress(f"{migration.name}: {describe_stage(progress) or 'waiting for the peer'}")
        if migration.interrupted:
            enqueue(migration.call.runner, "stop", [unit("migrate", migration.name)])
            migration.interrupted = False
    last_step = LONG_PAUSE if migration.local.run.has(Run.BUSY / migration.name) else SHORT_PAUSE
    unnoticed = 2 * POLL_INTERVAL  # the sender asks QEMU, and this command reads the sender's file
    pause = (resumed or clock.monotonic()) - handed + last_step + unnoticed
    if runs_on_peer(migration):
        outcome = f"was paused for at most {pause:.1f} s" if handed else "migrated"
        migration.call.log(f"{migration.name}: {outcome}")
    elif migration.facts.last_report.running:
        migration.call.error(f"{migration.name}: it has migrated, but the peer is silent now: see kc-status")
    elif migration.facts.me.outgoing:
        migration.call.error(f"{migration.name}: the migration has not ended in time, and continues: see kc-status")
    else:
        outcome = "" if progress in (REQUESTED, HANDED_OVER) else describe_stage(progress)
        migration.call.error(f"{migration.name}: {outcome or 'it does not run on the peer: see kc-status'}")


def work(call: Call) -> int:
    local = load_node(call)
    vm = named_vm(call, local)
    if not for_unit(call, "direct"):
        return request_and_follow(Migration(call, local, vm))
    call.runner.timeout = READY_TIMEOUT
    side = Sender(call, local, vm) if local.run.has(Run.OUTGOING / vm.name) else Receiver(call, local, vm)
    is_to_restart = call.remove(call.run, Run.RESTART / vm.name) and not call.dry
    if is_to_restart and side.facts.me.running and not side.facts.moving:
        return restart_on_peer(side)
    return side.run()


PURPOSE = "Live-migrate a guest to the peer."
DANGER = "the guest loses its snapshot, and a running backup of it fails."
QUESTION = "runs on the peer, and will migrate to this node"  # or typing it twice would send the guest back
main = on_either_node(
    Command("kc-migrate", PURPOSE, work, arguments, timeout=DEFAULT_TIMEOUT, danger=DANGER),
    question=lambda _: QUESTION,
)
