"""kc-drill: reset this node, and check that the peer brings a tiny guest back. Its unit does the work on both nodes."""

import argparse
import sys
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.confirmation import confirm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Flags, Lock, Run, Var
from kisscluster.base.systemd import enqueue
from kisscluster.cluster.act.flags import set_flag
from kisscluster.cluster.arguments import is_typed, load_node, unit_option
from kisscluster.cluster.decide.facts import BOOT_TIME
from kisscluster.cluster.for_tools import drill_hooks
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode, read_flag, read_own_flag
from kisscluster.drill import guest, lead, network, rules, watch
from kisscluster.drill.api import ARMED, ASKS, Record, phase_of
from kisscluster.drill.session import BEGUN, BY_DRILL, POLL, Relayed, Session, parse_outcome

UNIT = drill_hooks.UNIT
START_TIME, PROGRAM_TIME = 30.0, 30.0  # seconds


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--no-wait", action="store_true", help="exit once the peer has joined the drill")
    how.add_argument("--wait", action="store_true", help="start nothing; wait for the drill and print its outcome")
    how.add_argument("--dismiss", action="store_true", help="end the alarm of a failed drill")
    unit_option(how, "--direct")
    unit_option(how, "--ended")


def steps(local: LocalNode, now: rules.Situation) -> list[str]:
    """What the drill will do, for the administrator."""
    here, standby = ", ".join(vm.name for vm in now.vms if vm.me.running), now.node.me.standby
    out = [f"start a tiny guest on this node, and test its network on {', '.join(guest.cards(local))}"]
    if here:
        out.append(f"migrate {here} live to the peer")
    if not standby:
        out.append("put this node in standby")
    out.append("disconnect the real guests' disks: they have no second copy until this node is back")
    out.append("reset this node without a shutdown: every program and login on it ends")
    if now.node.me_fence:
        out.append("let the peer run the fence command of this node, and later power_on")
    out.append("measure how long the peer needs to bring the tiny guest back, and remove that guest")
    if not standby:
        out.append("end the standby when this node is back; guests then return as set by failback")
    return out


def report(call: Call, local: LocalNode) -> int:
    unknown = "? no drill has ended here since the boot; if this node was reset, type on the peer: kc-drill --wait"
    status, text = parse_outcome(local.run.read(Run.DRILL_OUTCOME) or unknown)
    if status:
        raise Failure(status, f"the drill failed: {text}" if status == Exit.NO else text)
    call.log(text)
    call.answer(passed=True, seconds=Record.of(read_flag(local, Flags.DRILLED)).seconds)
    return Exit.OK


def wait(call: Call, local: LocalNode) -> int:
    """The drill has its own time limits."""
    while local.run.has(Run.DRILL) and not call.dry:
        clock.sleep(watch.LOOK)
    return report(call, local)


def begin(call: Call, local: LocalNode) -> int:
    guest.check_free(local)
    now = lead.situation(local)
    if failure := rules.refusal(now):
        raise failure
    lines = ["The drill will:", *(f"  {number}. {step}" for number, step in enumerate(steps(local, now), 1))]
    if delay := network.spanning_tree(local):
        lines.append(f"Warning: {delay}.")
    if not call.options.quiet:
        print(call.named("\n".join(lines)), file=sys.stdout if call.dry else sys.stderr, flush=True)
    if call.dry:
        return Exit.OK
    if not call.options.yes:
        confirm(call.named("this node will be reset"))
    call.progress("preparing the drill")
    with call.locked(Lock.DRILL, 0):
        call.note_typed()
        local.run.remove(Run.DRILL_OUTCOME)
        local.run.write(Run.DRILL_ASKED, f"{clock.boottime():.0f} {call.timeout:.0f}")
        done = enqueue(call.runner, "start", [UNIT])
        end = clock.monotonic() + START_TIME
        while local.run.has(Run.DRILL_ASKED) and not done.status and clock.monotonic() < end:
            clock.sleep(POLL)
        if local.run.remove(Run.DRILL_ASKED):
            raise Failure(Exit.UNAVAILABLE, f"no drill is possible: {UNIT} did not start: {done.message}".rstrip(": "))
    call.log(f"the drill has begun; to see its outcome, type on {local.config.peer.name}: kc-drill --wait")
    while ident := phase_of(local.run.read(Run.DRILL))[0]:
        if call.options.no_wait and phase_of(local.run.read(Run.DRILL.peer))[0] == ident:
            return Exit.OK
        clock.sleep(POLL)
    return report(call, local)


def dismiss(call: Call, local: LocalNode) -> int:
    record = Record.of(read_flag(local, Flags.DRILLED))
    if record.reason:
        call.note_typed()
        set_flag(call, local, Flags.DRILLED, False, str(Record(record.passed, record.seconds)))
    call.answer(dismissed=bool(record.reason))
    return Exit.OK


def take_part(drill: Session, boot_time: str, leads: bool) -> None:
    call, local = drill.call, drill.local
    seconds = float(boot_time) if boot_time.isdecimal() else BOOT_TIME
    local.run.remove(Run.DRILL_OUTCOME)
    try:
        drill.publish(BEGUN)
        local.run.remove(Run.DRILL_ASKED)
        guest.check_free(local)
        local.state.write(Var.DRILL, BEGUN)
        guest.remove(call, local)
        if leads:
            lead.lead(drill, seconds)
        else:
            drill.finish(*watch.watch(drill, seconds), notify_peer=False)
    except Relayed as failure:
        drill.finish(failure.status, str(failure), notify_peer=False)
    except Failure as failure:
        if failure.status == Exit.NO:
            drill.record_failure(failure)
        drill.finish(failure.status, str(failure), notify_peer=True)
    except OSError as error:
        drill.finish(Exit.UNAVAILABLE, f"no drill is possible: {error_text(error)}", notify_peer=True)


def direct(call: Call, local: LocalNode) -> int:
    """Lead the drill that was just asked for, or join the peer's. A leftover is cleaned up first, by --ended."""
    asked, _, boot_time = (local.run.read(Run.DRILL_ASKED) or "").partition(" ")
    ident, phase, details = phase_of(local.run.read(Run.DRILL.peer))
    if local.state.has(Var.DRILL):
        return Exit.OK
    if asked.isdecimal() and clock.boottime() - int(asked) < START_TIME:
        take_part(Session(call, local, lead.new_ident(), local.config.me.name), boot_time, leads=True)
    elif phase == ASKS and state_files.node_facts(local).alive and local.run.write(Run.DRILL_JOINED, ident):
        take_part(Session(call, local, ident, local.config.peer.name), details, leads=False)
    return Exit.OK


def clean_up(call: Call, local: LocalNode) -> int:
    """Undo what a drill has changed, however it ended. The tick repeats this until the note is gone."""
    note = local.state.read(Var.DRILL)
    try:
        lead.withdraw(local)
        if note is not None:
            flag = read_own_flag(local, Flags.STANDBY)
            if flag.yes and flag.text == BY_DRILL:  # kc-standby on removes the text
                set_flag(call, local, Flags.STANDBY, False)
            try:
                guest.remove(call, local)
            finally:
                if note == ARMED and not state_files.node_facts(local).alive:
                    watch.stop_fencing(call)
                    watch.switch_peer_on(call, local)
                local.state.write(Var.DRILL, BEGUN)  # a repeated clean-up must not undo a real fencing
            local.state.remove(Var.DRILL)
            call.wake("failover")
    finally:
        if local.run.has(Run.DRILL) and not local.run.has(Run.DRILL_OUTCOME):
            with suppress(OSError):
                local.run.write(Run.DRILL_OUTCOME, f"{Exit.CANNOT_TELL:d} the drill has no result: it was interrupted")
        local.run.remove(Run.DRILL)
    return Exit.OK


def work(call: Call) -> int:
    local, options = load_node(call), call.options
    call.runner.timeout = PROGRAM_TIME
    if options.direct or options.ended:
        if is_typed(call) or call.dry:
            raise Failure(Exit.USAGE, f"only {UNIT} may use this option; to call a drill off: systemctl stop {UNIT}")
        call.timeout = PROGRAM_TIME
        return direct(call, local) if options.direct else clean_up(call, local)
    if options.dismiss:
        return dismiss(call, local)
    call.progress("waiting for the drill to end" if options.wait else "checking whether a drill is safe")
    return wait(call, local) if options.wait else begin(call, local)


PURPOSE = "Reset this node, and test the failover with a tiny guest."
DANGER = "it resets this node without a shutdown, after moving its guests to the peer."
main = Command("kc-drill", PURPOSE, work, arguments, BOOT_TIME, danger=DANGER)
