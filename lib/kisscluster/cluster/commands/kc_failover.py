"""kc-failover: turn the decision into systemd jobs, without waiting for them."""

import argparse
from contextlib import suppress

from kisscluster.base import clock, journal
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.base.systemd import FENCE, enqueue, unit
from kisscluster.cluster.act import drbd, markers
from kisscluster.cluster.act.decision_report import report_decision
from kisscluster.cluster.act.flags import clear_failure, request_migration
from kisscluster.cluster.act.head_start import await_quorum
from kisscluster.cluster.act.markers import claim
from kisscluster.cluster.act.snapshot_warning import warn_of_peers_snapshots
from kisscluster.cluster.act.wakeups import (
    QUORUM_OVERDUE,
    consume_wakeup,
    expect_runs,
    is_woken,
    note_run,
    since_run,
)
from kisscluster.cluster.arguments import is_typed, load_node, unit_option
from kisscluster.cluster.decide import plan as plans
from kisscluster.cluster.decide.facts import GONE, NodeFacts, VmFacts
from kisscluster.cluster.decide.identifiers import never_wrote_alone
from kisscluster.cluster.decide.plan import Action, Verb, plan
from kisscluster.cluster.decide.quorum import Decision, decide, exit_status
from kisscluster.cluster.decide.safety_rules import both_ahead, knows_split_brain, may_drop_ahead, only_copy
from kisscluster.cluster.decide.start_order import Guest, in_turn
from kisscluster.cluster.for_tools import drill_hooks, hooks
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.capacity import guest, node_capacity
from kisscluster.cluster.observe.fencing import fencing_helps
from kisscluster.cluster.observe.last_good_config import cache_config, known_vms
from kisscluster.cluster.observe.state_files import LocalNode, facts_of, facts_of_all, vm_facts

UNITS = {
    Verb.START: ("start", "vm"),
    Verb.STOP: ("stop", "vm"),
    Verb.DEMOTE: ("start", "demote"),
    Verb.OUTDATE: ("start", "outdate"),
    Verb.ADJUST: ("start", "adjust"),
    Verb.MIGRATE: ("start", "migrate"),
    Verb.TAKE: ("start", "migrate"),
}

# seconds, while the node shuts down: between two passes, the same during a long migration or a fault, and for one pass
LEAVE_INTERVAL, LEAVE_LONG_INTERVAL, LEAVE_PASS_TIMEOUT = 0.2, 1.0, 10.0
LEAVE_TICK, LEAVE_TICK_INTERVAL = "kc-leave-tick.service", 10.0
NOTIFY, LEAVE_NOTIFY_INTERVAL = "kc-notify.service", 30.0


def arguments(parser: argparse.ArgumentParser) -> None:
    unit_option(parser, "--leave")


def update_marks(call: Call, local: LocalNode, action: Action, vm: Vm) -> None:
    """Carry out an action that changes only state files."""
    if action.verb in (Verb.ASK, Verb.WAIT):
        if action.claims:
            claim(call, local, vm)
        reason = journal.with_key(action.reason, action.key)
        is_new = call.write(local.run, Run.PENDING / vm.name, reason) and not call.dry
        if is_new and action.verb == Verb.WAIT:
            call.log(f"{vm.name}: {reason}")
        elif is_new and action.claims and state_files.node_facts(local).dead:  # nobody will answer the claim
            call.log(f"{vm.name}: waits for you or for the peer: {action.reason}")
    elif action.verb == Verb.SEND:
        request_migration(call, local, vm.name, planned=True)
    elif action.verb == Verb.DROP and action.mark:
        call.remove(local.run, action.mark / vm.name)
    elif action.verb == Verb.AHEAD:
        mark_only_copy(call, local, vm)
    elif action.verb == Verb.MIRRORED:
        drop_obsolete_ahead(call, local, vm)
    elif action.verb == Verb.IDLE:
        clear_running(call, local, vm.name)
    elif action.verb == Verb.STARTED:
        clear_failure(call, local, vm.name)
    elif action.verb == Verb.RESOLVED:
        call.remove(local.state, Var.SPLIT_BRAIN / vm.name)


def mark_only_copy(call: Call, local: LocalNode, vm: Vm) -> None:
    """Set `ahead`, and then check again: the copies may be in sync by now, or the peer may have taken the disk."""
    node, facts = facts_of(local, vm)
    if not only_copy(node, facts):  # it may have been demoted since the plan was made
        return
    if facts.primary or not facts.me.same:
        fresh = markers.set_ahead(call, local, vm.name)
        if not facts.frozen:  # its handler holds the lock, and checks again itself
            drop_obsolete_ahead(call, local, vm, fresh)
        return
    with suppress(Failure), call.locked(Lock.GUEST.of(vm.name), 0):  # after a promotion, the next run sets it
        if markers.set_ahead(call, local, vm.name) and not only_copy(*facts_of(local, vm)):
            markers.clear_ahead(call, local, vm.name)


def drop_obsolete_ahead(call: Call, local: LocalNode, vm: Vm, fresh: bool = False) -> None:
    """Remove `ahead` if it is obsolete. The locks keep out a handler or promotion that could need the marker."""
    with call.locked(Lock.GUEST.of(vm.name), 0), call.locked(Lock.HANDLER.of(vm.name), 0):
        node, facts = facts_of(local, vm)
        volumes = drbd.identifiers(call.runner, vm.name) if both_ahead(facts) else []
        if may_drop_ahead(node, facts, fresh) or never_wrote_alone(volumes):
            markers.drop_ahead(call, local, vm.name)
        elif volumes and knows_split_brain(node, facts):
            call.write(local.state, Var.SPLIT_BRAIN / vm.name, "")


def clear_running(call: Call, local: LocalNode, name: str) -> None:
    """Remove local/running if the disk is still secondary. The lock keeps out a promotion."""
    with call.locked(Lock.GUEST.of(name), 0):
        state = kernel.read().get(name)
        if state is not None and not state.primary:
            call.remove(local.run, Run.RUNNING / name)


def update_all_marks(call: Call, local: LocalNode, actions: list[Action], vms: list[Vm]) -> None:
    """A state file that cannot be written (/run full, /var read-only, lock held) must not delay other guests."""
    named = {vm.name: vm for vm in vms}
    for action in actions:
        try:
            update_marks(call, local, action, named[action.vm])
        except (OSError, Failure) as error:
            call.error(f"{action.vm}: {action.verb}: {error_text(error)}")


def record_starts(call: Call, local: LocalNode, actions: list[Action], guests: list[Guest], running: set[str]) -> None:
    """Record when each start was queued and whether other guests wait. The start order is computed from this."""
    if call.dry:
        return  # a dry run shows actions on guests, not bookkeeping
    starts = {action.vm for action in actions if action.verb == Verb.START}
    old = running | starts
    with suppress(OSError):
        for name in local.run.names(Run.BEGUN):
            if name not in old:
                call.remove(local.run, Run.BEGUN / name)
        for guest in guests:
            if guest.name in starts and guest.begun is None:
                call.write(local.run, Run.BEGUN / guest.name, f"{clock.boottime():.3f}")
        if any(action.key == journal.TURN for action in actions):
            call.write(local.run, Run.TURN, "")
        else:
            call.remove(local.run, Run.TURN)


def record_leaving(call: Call, local: LocalNode, node: NodeFacts, actions: list[Action]) -> None:
    """Request the restarts from kc-migrate@VM, and make a reset wait for the guests that can still leave."""
    restarts = {action.vm for action in actions if action.mark == Run.RESTART}
    steps = (Verb.SEND, Verb.MIGRATE, Verb.RETRY, Verb.LATE, Verb.STOP)
    delays_reset = node.me.hung and any(action.verb in steps and action.vm not in node.me.hung for action in actions)
    with suppress(OSError):
        for name in restarts | set(local.run.names(Run.RESTART)):
            call.write_or_remove(local.run, Run.RESTART / name, "yes" if name in restarts else "")
        call.write_or_remove(local.run, Run.EMPTYING, "yes" if delays_reset else "")


def jobs(actions: list[Action]) -> dict[str, list[str]]:
    """Group the units by systemctl verb. Stops come first, so that releasing a guest is never delayed."""
    out: dict[str, list[str]] = {"stop": [], "start": []}
    for action in actions:
        if action.verb in UNITS:
            verb, kind = UNITS[Verb.MIGRATE if action.mark == Run.RESTART else action.verb]
            out[verb].append(unit(kind, action.vm))
    return out


def short_reason(action: Action, decision: Decision) -> str:
    """The reason without the decision, which a dry run has just printed."""
    if action.verb in (Verb.SEND, Verb.STOP, Verb.LATE, Verb.RETRY) and action.reason.startswith(decision.reason):
        return f"it must leave{action.reason.removeprefix(decision.reason)}"
    return "it belongs here" if action.verb == Verb.START and action.reason == decision.reason else action.reason


def log_plan(call: Call, local: LocalNode, decision: Decision, summary: str, actions: list[Action]) -> None:
    """Log every action with its reason. A real run does not repeat the plan of the last run."""
    with suppress(OSError):
        if not call.dry and not local.run.write(Run.PLAN, summary):
            return
    for action in actions:
        if call.dry or action.verb != Verb.WAIT:  # update_marks logs these once
            # the peer answers a claim within a second; otherwise another message follows
            level = journal.DEBUG if action.claims else 0
            reason = short_reason(action, decision) if call.dry else journal.with_key(action.reason, action.key)
            call.log(f"{action.verb} {action.vm}: {reason}", level)


def begin_run(call: Call) -> None:
    """Consume the wake-up files.

    If kc-quorum has just run, its file is new, and stays to start the chain again. Otherwise it would do so for ever.
    """
    consume_wakeup(call, "failover")
    has_counted = since_run(call, "kc-quorum") < min(since_run(call, "kc-failover"), QUORUM_OVERDUE)
    if not (has_counted or call.options.leave):
        consume_wakeup(call, "quorum")
    expect_runs(call)


def fill_missing_cache(call: Call, local: LocalNode) -> None:
    """A boot empties the cache, and kc-housekeeping fills it only on a calm node. Every start would parse again."""
    if call.dry or call.run.has(Run.CONFIG_CACHE):
        return
    with suppress(OSError, Failure), call.locked(Lock.HOUSEKEEPING, 0):  # the commands also work without the cache
        if not call.run.has(Run.CONFIG_CACHE):  # kc-housekeeping may have just written a newer one
            cache_config(local)


def plan_guests(local: LocalNode, decision: Decision, node: NodeFacts, facts: list[VmFacts]) -> list[Action]:
    actions: list[Action] = []
    for vm in facts:
        applies = drill_hooks.decision_for(local.state, decision, node, vm)
        if applies is not None:
            actions += plan(applies, node, [vm], 2 * local.config.deadtime)
    return actions


def plan_with_migrations(
    local: LocalNode, decision: Decision, node: NodeFacts, vms: list[Vm], facts: list[VmFacts]
) -> list[Action]:
    actions = plan_guests(local, decision, node, facts)
    leaving = {action.vm for action in actions if action.verb in (Verb.LEAVE, Verb.SEND, Verb.STOP)}
    if not leaving and not any(vm.me.missed for vm in facts):
        return actions
    from kisscluster.cluster.migration.scheduling import retries, schedule  # a failover need not wait for these
    from kisscluster.cluster.observe.migration_queue import without_room

    if crowded := without_room(local, vms, facts, leaving):
        facts = [vm._replace(peer=vm.peer._replace(unready=True)) if vm.name in crowded else vm for vm in facts]
        actions = plan_guests(local, decision, node, facts)
    return schedule(local, node, vms, facts, actions) + retries(local, vms, facts)


def run_once(call: Call) -> int:
    with call.locked(Lock.FAILOVER):
        begin_run(call)
        local = load_node(call)
        vms, errors = known_vms(local)
        node = state_files.node_facts(local)
        decision = decide(node)
        disks = kernel.read()
        facts = [vm_facts(local, vm.name, vm.node, disks, node) for vm in vms]

        if not call.dry and (node.me.lan == GONE or local.run.has(Run.LANLESS)):
            from kisscluster.cluster.migration.scheduling import run_lan_clock  # a failover need not wait for it

            run_lan_clock(call, local, node)
        actions = plan_with_migrations(local, decision, node, vms, facts)
        record_leaving(call, local, node, actions)
        guests: list[Guest] = []
        if any(action.verb in (Verb.START, Verb.TAKE) for action in actions):
            here = [fact.me.running or bool(fact.me.incoming) for fact in facts]
            guests = [guest(local, vm, is_here) for vm, is_here in zip(vms, here, strict=True)]
            actions = in_turn(actions, guests, node_capacity(local))

        queue = jobs(actions)
        summary = ",".join(f"{action.verb}:{action.vm}" for action in actions) or "none"
        if plans.busy(summary) or any(fact.frozen for fact in facts):
            queue["stop"] += hooks.background_units(call)
        if decision.fence and fencing_helps(local, node):
            queue["start"].append(FENCE)
        ended = [enqueue(call.runner, verb, units) for verb, units in queue.items()]
        note_run(call, "kc-failover")  # only now: a peer whose disk hangs relies on a kc-failover that gets this far

        report_decision(call, decision)
        log_plan(call, local, decision, summary, actions)
        warn_of_peers_snapshots(call, (action.vm for action in actions if action.verb == Verb.START))
        update_all_marks(call, local, actions, vms)
        record_starts(call, local, actions, guests, {fact.name for fact in facts if fact.me.running})
        fill_missing_cache(call, local)
    call.answer(decision=decision.kind, actions=summary)
    if not (actions or any(queue.values()) or exit_status(decision)):
        call.explain("nothing to do")
    if failed := [end for end in ended if end.status]:
        call.error(f"systemctl: {failed[0].message}")
    for line in "\n".join(errors).splitlines():
        call.refuse(line)  # kc-rehearse logs them once
    if errors:
        return Exit.CONFIG
    return Exit.UNAVAILABLE if failed else exit_status(decision)


def leave(call: Call) -> int:
    """Loop until the guests have left. During a shutdown nothing wakes us, and few units can be started."""
    from kisscluster.cluster.migration.leaving import Deadline, Wait, disconnect_disks  # only for this

    deadline = Deadline(call)
    call.timeout = call.runner.timeout = LEAVE_PASS_TIMEOUT
    wait, idle, ticked = Wait(call), 0, clock.monotonic()
    # two idle passes: a migration or a fault that ends during a pass lets the next guest begin
    while idle < 2 and not deadline.is_over():
        with suppress(Failure):  # one unreadable configuration must not keep other guests here
            run_once(call)
        if call.dry:
            idle = 1
            break
        if clock.monotonic() - ticked > (LEAVE_LONG_INTERVAL if is_woken(call, "quorum") else LEAVE_TICK_INTERVAL):
            ticked = clock.monotonic()
            enqueue(call.runner, "start", [LEAVE_TICK])
            if since_run(call, "kc-notify") > LEAVE_NOTIFY_INTERVAL:  # the shutdown has stopped its timer
                call.runner.do("systemctl", "--no-block", "--job-mode=ignore-dependencies", "start", NOTIFY)
        idle = 0 if wait.continues() else idle + 1
        clock.sleep(LEAVE_LONG_INTERVAL if wait.reason or call.run.names(Run.PROGRESS) else LEAVE_INTERVAL)
    call.remove(call.run, Run.LEAVE_DEADLINE)
    local = load_node(call)
    disconnect_disks(call, local, known_vms(local)[0])
    if not idle:
        call.refuse("the guests have not left this node in time")
    return Exit.OK if idle else Exit.TIMEOUT


def require_visible_locks(call: Call) -> None:
    """The plan for a frozen or partly overwritten disk depends on locks that only root can see."""
    if call.run.locked(Lock.FAILOVER) is None:
        local = load_node(call)
        if any(facts.frozen or facts.unfinished for _, _, facts in facts_of_all(local, known_vms(local)[0])):
            raise Failure(Exit.PERMISSION, f"{call.run.path(Lock.FOLDER)}: only root can see what would be done now")


def work(call: Call) -> int:
    if call.dry:
        require_visible_locks(call)
    elif call.options.leave and is_typed(call) and not call.run.has(Run.LEAVING):
        # --leave disconnects the second copy of the peer's guests
        raise Failure(Exit.USAGE, "this node is not shutting down: to move its guests away, type kc-standby on")
    if call.options.leave:
        return leave(call)
    await_quorum(call)
    return run_once(call)


DANGER = "these jobs can stop guests, cut their power, switch the peer off, or reset this node."
main = Command("kc-failover", "Turn the decision into systemd jobs.", work, arguments, timeout=10, danger=DANGER)
