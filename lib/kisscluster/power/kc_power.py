"""kc-power: read the state of the UPS, and take the next step of a power cut."""

import argparse
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.cluster.commands.common import facts_of_all, load_node, set_flag, unit_option
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.start_order import too_small
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.capacity import all_guests, node_capacity
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, read_own_flag
from kisscluster.power import nut, rules
from kisscluster.power.rules import Facts, Report, Step

REPORT, LOGGED, OUTPUT = "local/ups", "lock/power.told", "lock/power.talk"  # only root can read lock/
HOLD, OWED = "power/hold", "power/wake"  # these two survive a reboot
OURS = "battery"  # the text of a standby flag that kc-power has set
QUERY_TIMEOUT, POLL_INTERVAL, MAX_OUTPUT_LENGTH = 5.0, 1.0, 4000  # seconds; characters
SENTENCES = {
    rules.MAINS: "on mains power",
    rules.BATTERY: "on battery",
    rules.LOW: "the battery is low",
    rules.UNKNOWN: "the UPS cannot be read",
}


def arguments(parser: argparse.ArgumentParser) -> None:
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--low", action="store_true", help="for upsmon: shut the guests down and reboot this node")
    unit_option(how, "--boot")
    unit_option(how, "--leave")


def own_report(call: Call, state: str, role: str) -> Report:
    old = Report.parse(call.run.read(REPORT))
    return old._replace(role=role) if old.state == state else Report(state, role, clock.boottime())


def peer_report(call: Call, node: NodeFacts) -> Report:
    return Report.parse(call.run.read(f"peer/{REPORT}")) if node.alive and not node.stale else Report()


def record_wake(call: Call, local: LocalNode, me: Report, node: NodeFacts) -> bool:
    """Return True if this node will switch its peer on. A full disk only prevents that promise."""
    with suppress(OSError):
        if rules.owes_wake(call.state.has(OWED), me, peer_report(call, node), node):
            call.write(call.state, OWED, "", durable=True)
        else:
            call.remove(call.state, OWED, durable=True)
    return call.state.has(OWED) and bool(local.config.peer.power_on)


def observe(call: Call, local: LocalNode, ups: nut.Ups) -> Facts:
    config, node = local.config, state_files.node_facts(local)
    peer, vms, obstacle = peer_report(call, node), list[VmFacts](), ""
    me = own_report(call, rules.shared_state(ups.state, ups.role, peer), ups.role)
    me = me._replace(wakes=record_wake(call, local, me, node), room=False)
    if me.cut or peer.cut:
        guests, errors = known_vms(local)
        me = me._replace(room=not too_small(all_guests(local, guests), node_capacity(local)))
        vms = [facts for _, _, facts in facts_of_all(local, guests)]
        running = set(call.run.names("local/running"))
        # a guest without a readable configuration, or with more queues than the peer's QEMU would have
        stuck = running - {vm.name for vm in vms} | running & set(call.run.names("local/queues"))
        obstacle = f"{min(stuck)}: it cannot be live-migrated" if stuck else "".join(errors[:1])
    standby, lasted = read_own_flag(local, "standby"), clock.boottime() - me.since
    ours = standby.yes and standby.text == OURS
    return Facts(me, peer, node, vms, lasted, ups.off_delay, config.battery_delay, config.second, ours, obstacle)


def systemctl(call: Call, verb: str) -> None:
    done = call.runner.do("systemctl", "--no-block", "--check-inhibitors=no", verb, timeout=call.timeout)
    if done.status:
        raise Failure(Exit.UNAVAILABLE, f"systemctl {verb}: {done.message}")


def shut_down(call: Call) -> None:
    """Reboot, whatever else fails. A node that powered off would stay off if the UPS did not cut its outlets."""
    try:
        call.write(call.state, HOLD, "", durable=True)
        me = own_report(call, rules.LOW, Report.parse(call.run.read(REPORT)).role or rules.PRIMARY)
        call.write(call.run, REPORT, str(me))
        local = load_node(call)
        record_wake(call, local, me, state_files.node_facts(local))
    except (OSError, Failure) as error:
        call.log(error_text(error))
    finally:
        systemctl(call, "reboot")


def wake_peer(call: Call, local: LocalNode) -> str:
    """Return why the command failed, or "". Its output may hold a password."""
    ended = call.runner.shell(local.config.peer.power_on, "power_on", call.timeout)
    if not ended.status:
        return ""
    call.run.write(OUTPUT, ended.message[-MAX_OUTPUT_LENGTH:])
    return f"power_on ended with {ended.status}; its output is in {call.run.path(OUTPUT)}"


def act(call: Call, local: LocalNode, step: Step) -> str:
    """Return why the peer could not be switched on, or ""."""
    if step.action in (rules.STANDBY, rules.RESUME):
        on = step.action == rules.STANDBY
        set_flag(call, local, "standby", on, OURS * on)
        for vm in call.run.names("local/missed"):  # as kc-standby does
            call.remove(call.run, f"local/missed/{vm}")
    elif step.action == rules.POWER_OFF:
        systemctl(call, "poweroff")
    elif step.action == rules.SHUT_DOWN:
        shut_down(call)
    return wake_peer(call, local) if step.action == rules.WAKE else ""


def log_change(call: Call, state: str, *parts: str) -> None:
    line = ": ".join(filter(None, (SENTENCES[state], *parts)))
    with suppress(OSError):
        if not call.dry and call.run.write(LOGGED, line.encode("ascii", "replace").decode()[:MAX_OUTPUT_LENGTH]):
            call.log(line)


def forget(call: Call, local: LocalNode) -> int:
    """NUT does not use kc-power, or no longer does."""
    standby = read_own_flag(local, "standby")
    if standby.yes and standby.text == OURS:
        set_flag(call, local, "standby", False)
    for state, name in ((call.run, REPORT), (call.state, HOLD), (call.state, OWED)):
        call.remove(state, name)
    reason = f"the last SHUTDOWNCMD in {nut.UPSMON_CONF}, if any, does not call kc-power"
    call.answer(power="none", action=rules.NOTHING, reason=reason)
    return Exit.NO


def run_once(call: Call) -> int:
    local, ups = load_node(call), nut.read(call.runner)
    if ups is None:
        return forget(call, local)
    facts = observe(call, local, ups)
    step = rules.decide(facts)
    call.write(call.run, REPORT, str(facts.me))
    if rules.is_back(facts.me.state, facts.lasted, facts.off_delay):
        call.remove(call.state, HOLD, durable=True)  # left by a wait that was killed
    error = act(call, local, step) or ups.error
    log_change(call, facts.me.state, step.action * (step.action != rules.NOTHING), step.reason, error)
    call.answer(power=facts.me.state, action=step.action, reason=call.named(error or step.reason))
    return Exit.UNAVAILABLE if error else Exit.OK


def wait_for_power(call: Call) -> int:
    """Delay kc-heartbeat, and with it every guest, while the UPS may still cut this node's power."""
    if call.run.has("alive"):  # each restart of kc-heartbeat starts this unit, and running guests need the heartbeat
        return Exit.OK
    last_cut = clock.boottime()
    while call.state.has(HOLD) and not call.dry and (ups := nut.read(call.runner)):
        me, now = own_report(call, ups.state, ups.role), clock.boottime()
        last_cut = now if me.cut else last_cut
        call.write(call.run, REPORT, str(me))
        if rules.may_start(me.state, now - me.since, now - last_cut, ups.off_delay):
            break
        log_change(call, me.state, "guests start once the power is back and steady", ups.error)
        clock.sleep(POLL_INTERVAL)
    call.remove(call.state, HOLD, durable=True)
    return Exit.OK


def wait_for_peer(call: Call) -> int:
    """Delay the end of a shutdown at low battery, while kc-heartbeat still runs."""
    local, end = load_node(call), clock.monotonic() + call.timeout
    while call.state.has(HOLD) and not call.dry:
        node = state_files.node_facts(local)
        busy = node.alive and not node.stale and node.peer.leaving and bool(call.run.names("peer/local/running"))
        if not rules.must_wait(Report.parse(call.run.read(REPORT)), peer_report(call, node), busy):
            break
        if clock.monotonic() > end:
            raise Failure(Exit.TIMEOUT, "the peer has not finished its shutdown")
        clock.sleep(POLL_INTERVAL)
    return Exit.OK


def work(call: Call) -> int:
    call.runner.timeout = QUERY_TIMEOUT
    if call.options.low:  # takes no lock: it must not wait for a power_on command
        if not call.dry:
            call.syslog(f"{SENTENCES[rules.LOW]}: {rules.SHUT_DOWN}: upsmon asks for it")
        shut_down(call)
        return Exit.OK
    if call.options.boot:
        return wait_for_power(call)
    if call.options.leave:
        return wait_for_peer(call)
    with call.locked("lock/power"):
        return run_once(call)


main = Command("kc-power", "Read the state of the UPS, and take the next step of a power cut.", work, arguments)
