"""kc-power: read the state of the UPS, and take the next step of a power cut."""

import argparse
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Flags, Lock, Run, Var
from kisscluster.base.state_types import Whose
from kisscluster.cluster.act.flags import retry_migrations, set_flag
from kisscluster.cluster.arguments import load_node, unit_option
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import DEADLINE_AGE, LocalNode, facts_of_all, read_own_flag
from kisscluster.power import nut, rules, ups_status
from kisscluster.power.api import power_on, read_report
from kisscluster.power.rules import Facts, Reaction, Report, Step
from kisscluster.power.ups_status import Ups, Upsmon

OURS = "battery"  # the text of a standby flag that kc-power has set
QUERY_TIMEOUT, POLL_INTERVAL = 5.0, 1.0  # seconds
MAX_LOGGED = 4000  # characters
WATCH_INTERVAL = 2.0  # seconds
READING_AGE = 20.0  # seconds: at most, by kc-power.timer
LOGIN_INTERVAL = 60.0  # seconds between two checks of an upsmon that was logged in
SENTENCES = {
    rules.MAINS: "on mains power",
    rules.BATTERY: "on battery",
    rules.LOW: "the battery is low",
    rules.UNKNOWN: "the UPS cannot be read",
}


def arguments(parser: argparse.ArgumentParser) -> None:
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--low", action="store_true", help="for upsmon: reboot this node, unless it has mains power")
    unit_option(how, "--boot")
    unit_option(how, "--leave")
    unit_option(how, "--watch")


def own_report(call: Call, state: str, role: str) -> Report:
    return read_report(call.run).updated(state, role, clock.boottime())


def judge(call: Call, ups: Ups, upsmon: Upsmon, peer: Report) -> Report:
    old = read_report(call.run)
    return old.updated(ups_status.own_state(ups, upsmon, old, peer), ups.role, clock.boottime())


def upsmon_log(call: Call) -> Upsmon:
    last = read_report(call.run)
    unreadable = clock.boottime() - last.since if last.state == rules.UNKNOWN else 0.0
    return nut.upsmon_log(call.runner, unreadable + READING_AGE)


def periodic_report(call: Call, ups: Ups, peer: Report) -> Report:
    """Read upsmon's log only if the UPS leaves a doubt."""
    upsmon = Upsmon()
    me = judge(call, ups, upsmon, peer)
    forced_without_cut = "FSD" in ups.words and ups.supply in (rules.MAINS, rules.UNKNOWN)
    if me.lost_on_battery or forced_without_cut:
        upsmon = upsmon_log(call)
        if "FSD" in ups.words:  # --low may have restarted NUT meanwhile, which ends both FSD and the log
            ups = nut.read(call.runner) or ups
        me = judge(call, ups, upsmon, peer)
    if me.lost_on_battery and upsmon.supply == rules.MAINS:  # upsmon saw the power return before contact was lost
        me = me._replace(before=rules.MAINS)
    return me._replace(faults=ups_status.faults(ups))


def peer_report(call: Call, node: NodeFacts) -> Report:
    return read_report(call.run, Whose.PEERS) if node.alive and not node.stale else Report()


def record_wake(call: Call, local: LocalNode, me: Report, node: NodeFacts) -> bool:
    """Return True if this node will switch its peer on. A full disk only prevents that promise."""
    with suppress(OSError):
        if rules.owes_wake(call.state.has(Var.POWER_WAKE), me, peer_report(call, node), node):
            call.write(call.state, Var.POWER_WAKE, "")
        else:
            call.remove(call.state, Var.POWER_WAKE)
    return call.state.has(Var.POWER_WAKE) and bool(local.config.peer.power_on)


def is_our_standby(local: LocalNode) -> bool:
    standby = read_own_flag(local, Flags.STANDBY)
    return standby.yes and standby.text == OURS


def observe(call: Call, local: LocalNode, ups: Ups) -> Facts:
    config, node = local.config, state_files.node_facts(local)
    peer = peer_report(call, node)
    me = periodic_report(call, ups, peer)
    me = me._replace(wakes=record_wake(call, local, me, node), room=False)
    vms: list[VmFacts] = []
    refusal, too_slow = "", False
    if me.cut or peer.cut:
        # imported late: this command runs every ten seconds, and cuts are rare
        from kisscluster.cluster.decide.start_order import too_small
        from kisscluster.cluster.migration.scheduling import running_here
        from kisscluster.cluster.observe.capacity import all_guests, node_capacity
        from kisscluster.cluster.observe.migration_queue import migrants

        guests, errors = known_vms(local)
        me = me._replace(room=not too_small(all_guests(local, guests), node_capacity(local)))
        vms = [facts for _, _, facts in facts_of_all(local, guests)]
        running = set(call.run.names(Run.RUNNING))
        unreadable = running - {vm.name for vm in vms}
        with_more_queues = running & set(call.run.names(Run.QUEUES))  # than the peer's QEMU would have
        stuck = unreadable | with_more_queues
        refusal = f"{min(stuck)}: it cannot be live-migrated" if stuck else "".join(errors[:1])
        seconds = [guest.seconds for guest in migrants(local, running_here(local, guests))]
        # without a runtime, only each single migration has a limit
        needed = sum(seconds) if ups.runtime else max(seconds, default=0.0)
        too_slow = needed > time_for_migrations(local, ups.runtime)
    return Facts(
        me,
        peer,
        node,
        vms,
        lasted=clock.boottime() - me.since,
        off_delay=ups.off_delay,
        delay=config.battery_delay,
        second=config.second,
        our_standby=is_our_standby(local),
        refusal=refusal,
        words=ups.words,
        too_slow=too_slow,
    )


def why_unmonitored(call: Call, local: LocalNode, ups: Ups) -> str:
    """Why upsmon would not shut this node down, or ""."""
    if ups.mistake or not ups.words:
        return ups.mistake
    age = call.run.age(Run.POWER_LOGIN)
    if age is not None and 0 < age < LOGIN_INTERVAL:
        return ""
    if not nut.is_logged_in(call.runner, ups, local.config.me):
        return f"upsmon has not logged in to {ups.name}"
    with suppress(OSError):
        if not call.dry:
            call.run.write(Run.POWER_LOGIN, f"{clock.boottime():.0f}")
    return ""


def systemctl(call: Call, verb: str, *units: str) -> None:
    done = call.runner.do("systemctl", "--no-block", "--check-inhibitors=no", verb, *units, timeout=call.timeout)
    if done.status:
        raise Failure(Exit.UNAVAILABLE, f"systemctl {verb}: {done.message}")


@contextmanager
def logging_errors(call: Call) -> Iterator[None]:
    try:
        yield
    except (OSError, Failure) as error:
        call.error(error_text(error))


def time_for_migrations(local: LocalNode, runtime: float) -> float:
    from kisscluster.cluster.act.stopping import stop_duration
    from kisscluster.cluster.migration.scheduling import running_here  # only a cut needs them

    stop = max(map(stop_duration, running_here(local, known_vms(local)[0])), default=0.0)
    return rules.migration_time(runtime, stop)


def set_deadline(call: Call, local: LocalNode, runtime: float) -> None:
    """No migration begins that the battery would not outlast."""
    call.write(call.run, Run.POWER_DEADLINE, f"{clock.boottime() + time_for_migrations(local, runtime):.0f}")


def shut_down(call: Call) -> None:
    """Reboot, whatever else fails. A node that powered off would stay off if the UPS did not cut its outlets."""
    try:
        me = Report(rules.LOW)
        with logging_errors(call):  # /run and /var may each be full or read-only
            me = own_report(call, rules.LOW, read_report(call.run).role or rules.PRIMARY)
            call.write(call.run, Run.POWER_LOW, "")
            call.write(call.run, Run.UPS, str(me))
        with logging_errors(call):
            call.write(call.state, Var.POWER_HOLD, "")
            local = load_node(call)
            record_wake(call, local, me, state_files.node_facts(local))
        with logging_errors(call):
            age = call.run.age(Run.POWER_DEADLINE)
            if age is None or age > DEADLINE_AGE:
                call.write(call.run, Run.POWER_DEADLINE, f"{clock.boottime() + rules.BLIND_MIGRATIONS:.0f}")
    finally:
        systemctl(call, "reboot")


def act(call: Call, local: LocalNode, step: Step) -> str:
    """Return why upsmon or the peer's power_on failed, or ""."""
    if step.action in (Reaction.STANDBY, Reaction.RESUME):
        on = step.action == Reaction.STANDBY
        set_flag(call, local, Flags.STANDBY, on, OURS if on else "")
        retry_migrations(call, local)
    elif step.action == Reaction.POWER_OFF:
        systemctl(call, "poweroff")
    elif step.action == Reaction.SHUT_DOWN:
        shut_down(call)
    elif step.action == Reaction.FORCE:
        done = call.runner.do("upsmon", "-c", "fsd")
        return f"upsmon -c fsd: {done.message}" if done.status else ""
    elif step.action == Reaction.WAKE:
        return power_on(call, local.config, call.timeout)
    return ""


def log_change(call: Call, state: str, *parts: str) -> None:
    line = ": ".join(filter(None, (SENTENCES[state], *parts)))
    call.explain(line)
    with suppress(OSError):
        if not call.dry and call.run.write(Run.POWER_LOGGED, line.encode("ascii", "replace").decode()[:MAX_LOGGED]):
            call.log(line)


def forget(call: Call, local: LocalNode) -> int:
    """NUT does not use kc-power, or no longer does."""
    if is_our_standby(local):
        set_flag(call, local, Flags.STANDBY, False)
    for name in (Run.UPS, Run.UPS_ALARM, Run.UPS_UNMONITORED, Run.POWER_DEADLINE):
        call.remove(call.run, name)
    for note in (Var.POWER_HOLD, Var.POWER_WAKE):
        call.remove(call.state, note)
    reason = f"the last SHUTDOWNCMD in {nut.UPSMON_CONF}, if any, does not call kc-power"
    call.refuse(reason)
    call.answer(power="none", action=Reaction.NOTHING, reason=reason, status="")
    return Exit.NO


def run_once(call: Call) -> int:
    local, ups = load_node(call), nut.read(call.runner)
    if ups is None:
        return forget(call, local)
    facts = observe(call, local, ups)
    step = rules.decide(facts)
    call.write(call.run, Run.UPS, str(facts.me))
    if facts.me.cut:
        set_deadline(call, local, ups.runtime)
    elif not facts.me.lost_on_battery:
        call.remove(call.run, Run.POWER_DEADLINE)
    if rules.is_back(facts.me.state, facts.lasted, facts.off_delay):
        call.remove(call.state, Var.POWER_HOLD)  # left by a wait that was killed
    error = act(call, local, step) or ups.error
    unmonitored = why_unmonitored(call, local, ups)
    status = " ".join(sorted(ups.words))
    call.write_or_remove(call.run, Run.UPS_UNMONITORED, as_value(unmonitored))
    call.write_or_remove(call.run, Run.UPS_ALARM, as_value(ups.alarm) if "alarm" in facts.me.faults else "")
    error = error or ups.mistake
    action = "" if step.action == Reaction.NOTHING else step.action
    log_change(call, facts.me.state, action, step.reason, error, f"the UPS reports {status}" if facts.me.faults else "")
    reason = call.named(error or step.reason or unmonitored)
    if error:
        call.refuse(error)
    call.answer(power=facts.me.state, action=step.action, reason=reason, status=status)
    return Exit.UNAVAILABLE if error else Exit.OK


def heard_report(call: Call) -> Report:
    try:
        return peer_report(call, state_files.node_facts(load_node(call)))
    except (OSError, Failure):
        return Report()


def false_alarm(call: Call) -> Ups | None:
    """Return the UPS if upsmon asks for a shutdown without a power cut or a forced shutdown."""
    ups, end = nut.read(call.runner), clock.monotonic() + rules.UPSMON_LIMIT
    if ups is None or ups.supply in (rules.BATTERY, rules.LOW):
        return None
    upsmon, peer = upsmon_log(call), heard_report(call)
    while ups and not ups_status.obeys(judge(call, ups, upsmon, peer), ups, upsmon):
        depends_on_primary = ups.role != rules.PRIMARY and "FSD" in ups.words
        if not depends_on_primary or call.dry or clock.monotonic() > end:
            return ups
        clock.sleep(POLL_INTERVAL)  # the primary is asked after its secondary: it then reports low, or ends FSD
        ups, heard = nut.read(call.runner), heard_report(call)
        peer = heard if heard.role else peer  # its heartbeat may be restarting
    return None


def answer_upsmon(call: Call) -> int:
    """upsmon ends after this call, so it must be restarted if the node stays on."""
    try:
        ups = false_alarm(call)
    except Exception as error:  # no failed check may prevent a shutdown
        call.error(error_text(error))
        ups = None
    report = call.explain if call.dry else call.syslog
    if ups is None:
        report(f"{SENTENCES[rules.LOW]}: {Reaction.SHUT_DOWN}: upsmon asks for it")
        shut_down(call)
        return Exit.OK
    report("no shutdown: the UPS has reported no power cut, and nobody has typed `upsmon -c fsd`")
    # Only a restart of upsd ends the FSD that a primary has set. A new upsmon removes its POWERDOWNFLAG.
    units = [nut.SERVER_UNIT, nut.MONITOR_UNIT] if ups.role == rules.PRIMARY else [nut.MONITOR_UNIT]
    systemctl(call, "try-restart", *units)
    return Exit.OK


def wait_for_power(call: Call) -> int:
    """Delay kc-heartbeat, and with it every guest, while the UPS may still cut this node's power."""
    if call.run.has(Run.ALIVE):  # a restart of the target starts this unit, and running guests need the heartbeat
        return Exit.OK
    last_cut = clock.boottime()
    while call.state.has(Var.POWER_HOLD) and not call.dry and (ups := nut.read(call.runner)):
        me, now = own_report(call, ups.state, ups.role), clock.boottime()
        last_cut = now if me.cut else last_cut
        call.write(call.run, Run.UPS, str(me))
        if rules.may_start(me.state, now - me.since, now - last_cut, ups.off_delay):
            break
        log_change(call, me.state, "guests start once the power is back and steady", ups.error)
        clock.sleep(POLL_INTERVAL)
    call.remove(call.state, Var.POWER_HOLD)
    return Exit.OK


def wait_for_peer(call: Call) -> int:
    """Delay the end of a shutdown at low battery, while kc-heartbeat still runs."""
    local, end = load_node(call), clock.monotonic() + call.timeout
    while (call.run.has(Run.POWER_LOW) or call.state.has(Var.POWER_HOLD)) and not call.dry:
        node = state_files.node_facts(local)
        is_heard = node.alive and not node.stale
        busy = is_heard and node.peer.leaving and bool(call.run.names(Run.RUNNING.peer))
        if not rules.must_wait(read_report(call.run), peer_report(call, node), busy):
            break
        if clock.monotonic() > end:
            raise Failure(Exit.TIMEOUT, "the peer has not finished its shutdown")
        clock.sleep(POLL_INTERVAL)
    return Exit.OK


def watch_battery(call: Call) -> int:
    """Keep the deadline current while guests leave this node. The power may fail or return during those minutes."""
    local = load_node(call)
    while call.run.has(Run.LEAVING) and call.run.names(Run.RUNNING) and not call.dry:
        ups = nut.read(call.runner)
        if ups is None or call.run.has(Run.POWER_LOW):  # at low battery the deadline stands
            break
        if ups.supply == rules.MAINS:
            call.remove(call.run, Run.POWER_DEADLINE)
        elif ups.supply == rules.BATTERY or (ups.supply == rules.LOW and not call.run.has(Run.POWER_DEADLINE)):
            set_deadline(call, local, ups.runtime)
        clock.sleep(WATCH_INTERVAL)
    return Exit.OK


def work(call: Call) -> int:
    call.runner.timeout = QUERY_TIMEOUT
    if call.options.low:  # takes no lock: it must not wait for a power_on command
        return answer_upsmon(call)
    if call.options.boot:
        return wait_for_power(call)
    if call.options.watch:
        return watch_battery(call)
    if call.options.leave:
        return wait_for_peer(call)
    with call.locked(Lock.POWER):
        return run_once(call)


PURPOSE = "Read the state of the UPS, and take the next step of a power cut."
DANGER = "it can stop guests, switch this node off, or reboot it, without asking."
main = Command("kc-power", PURPOSE, work, arguments, danger=DANGER)
