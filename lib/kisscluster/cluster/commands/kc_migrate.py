"""kc-migrate: live-migrate a guest to the peer. The two sides coordinate through the heartbeat."""

import argparse

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import ME
from kisscluster.base.state_names import Run
from kisscluster.base.systemd import enqueue, unit
from kisscluster.cluster import forwarding
from kisscluster.cluster.act.flags import request_migration
from kisscluster.cluster.act.snapshot_warning import snapshot_refusal
from kisscluster.cluster.arguments import (
    for_unit,
    load_node,
    named_vm,
    names_local_path,
    not_here,
    on_either_node,
    unit_option,
    vm_argument,
)
from kisscluster.cluster.decide.migration.duration import LONG_PAUSE, SHORT_PAUSE
from kisscluster.cluster.decide.migration.protocol import DONE_TIMEOUT, LEFT, READY_TIMEOUT, SENDING, refusal
from kisscluster.cluster.decide.migration.stages import HANDED_OVER, REQUESTED, describe_stage
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.decide.safety_rules import has_obsolete_ahead
from kisscluster.cluster.migration.context import Migration
from kisscluster.cluster.migration.receive import Receiver
from kisscluster.cluster.migration.restart import restart_on_peer
from kisscluster.cluster.migration.scheduling import DEFAULT_TIMEOUT, time_to_wait
from kisscluster.cluster.migration.send import Sender
from kisscluster.cluster.observe import disk_holders
from kisscluster.cluster.observe.cpu_compatibility import cpu_mismatch

MARKER_TIMEOUT = 10.0  # seconds for kc-failover to remove `ahead` after a resync


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    parser.add_argument("--to", metavar="NODE", help="the destination; do nothing if the guest runs there")
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--no-wait", action="store_true", help="request the migration and exit")
    unit_option(how, "--direct")


def move_to(migration: Migration, destination: str) -> int:
    call, config, name = migration.call, migration.local.config, migration.name
    names = [node.name for node in config.nodes]
    if destination not in names:
        raise Failure(Exit.USAGE, f"--to {destination}: expected {' or '.join(names)}")
    waits = not (call.dry or call.options.no_wait)
    if waits:
        await_other_migration(migration)
    node, facts, is_inbound = migration.node, migration.facts, destination == config.me.name
    source, target = (facts.peer, facts.me) if is_inbound else (facts.me, facts.peer)
    is_only_here = is_inbound and target.running and not (source.running or facts.moving)
    if node.stale or node.unsupported or not (node.alive or is_only_here):
        raise Failure(Exit.AGAIN, f"{name}: {node.stale or node.unsupported or node.why_unheard}")
    if source.outgoing in (SENDING, LEFT):  # only without the wait
        call.log(f"{name}: it is already migrating to {destination}")
        return Exit.OK
    if facts.moving:
        raise Failure(Exit.AGAIN, f"{name}: it is already migrating")
    if source.running and target.running:
        raise Failure(Exit.AGAIN, f"{name} runs on both nodes: see kc-status")
    if target.running:
        call.log(f"{name}: it already runs on {destination}")
        if waits:
            call.answer(vm=name, running=destination)
        return Exit.OK
    if is_inbound and source.running and not names_local_path(call):
        return forwarding.continue_on_peer(call, migration.local, call.words_for_peer())
    return request_and_follow(migration)


def await_other_migration(migration: Migration) -> None:
    """Its result decides whether anything is left to do. A signal does not cancel it, because it is not ours."""
    end = clock.monotonic() + migration.call.timeout
    while migration.facts.moving and migration.node.alive:
        migration.call.progress(f"{migration.name}: waiting for a migration that has already begun")
        if migration.interrupted or clock.monotonic() > end:
            raise Failure(Exit.NO, f"{migration.name}: an earlier migration continues: see kc-status")
        migration.refresh()
        if not migration.facts.moving:
            migration.refresh()  # the files were read one by one, and some may be from before its end


def request_and_follow(migration: Migration) -> int:
    call, there = migration.call, migration.local.config.peer.name
    if not migration.facts.me.running:
        raise not_here(call, migration.local, migration.facts)
    call.progress(f"{migration.name}: requesting its migration")
    arrived = clock.monotonic() + DONE_TIMEOUT
    while migration.facts.peer.outgoing == LEFT and clock.monotonic() < arrived:
        migration.refresh()  # the guest has just arrived, and the peer is about to finish its part
    settled = clock.monotonic() + MARKER_TIMEOUT
    while has_obsolete_ahead(migration.node, migration.facts) and clock.monotonic() < settled:
        migration.refresh()
    if why := refusal(migration.node, migration.facts) or disk_holders.refusal(migration.name):
        raise Failure(Exit.AGAIN, f"{migration.name}: {why}")
    if why := cpu_mismatch(migration.local, migration.vm):
        raise Failure(Exit.NO, f"{migration.name} cannot be live-migrated: {why}")
    if migration.facts.me.snapshot:
        raise snapshot_refusal("the migration", [migration.name])
    call.note_typed()
    request_migration(call, migration.local, migration.name)
    is_by_choice = migration.facts.me.same and decide(migration.node).kind == Share.HOME
    if is_by_choice and (migration.facts.at_home or migration.node.peer.failing):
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
    handed, resumed, was_apart = 0.0, 0.0, False
    migration.refresh()
    progress = migration.local.run.read(Run.MIGRATION / migration.name) or ""  # it may have failed already
    while migration.facts.me.outgoing and clock.monotonic() < end:
        migration.refresh()
        progress = migration.local.run.read(Run.MIGRATION / migration.name) or ""
        was_apart |= not migration.facts.connected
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
    if runs_on_peer(migration) and was_apart:
        why = "the disks lost their connection meanwhile, so it may have booted there"
        migration.call.warn(f"{migration.name}: it runs on the peer, but {why}: see kc-log {migration.name}")
    elif runs_on_peer(migration):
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
        migration = Migration(call, local, vm)
        return request_and_follow(migration) if call.options.to is None else move_to(migration, call.options.to)
    call.runner.timeout = READY_TIMEOUT
    side = Sender(call, local, vm) if local.run.has(Run.OUTGOING / vm.name) else Receiver(call, local, vm)
    is_to_restart = call.remove(call.run, Run.RESTART / vm.name) and not call.dry
    if is_to_restart and side.facts.me.running and not side.facts.moving:
        return restart_on_peer(side)
    return side.run()


PURPOSE = "Live-migrate a guest to the other node."
DANGER = "a running backup of the guest fails."
main = on_either_node(
    Command("kc-migrate", PURPOSE, work, arguments, timeout=DEFAULT_TIMEOUT, danger=DANGER),
    only_by_option=lambda _: f"add --to {ME}, which migrates it here",
)
