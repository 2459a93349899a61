"""kc-quorum: count the votes, and record the decision and this node's state."""

import argparse

from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import is_vm_name
from kisscluster.base.state_names import Flags, Lock, Run, Var
from kisscluster.base.state_types import FlagName
from kisscluster.cluster.commands import periodic
from kisscluster.cluster.commands.arguments import load_node, unit_option
from kisscluster.cluster.commands.failure_record import record_failures
from kisscluster.cluster.commands.wakeups import consume_wakeup, note_run
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.decide.quorum import Decision, decide, exit_status, what_if
from kisscluster.cluster.for_tools import drill_hooks, hooks
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode, is_proven, read_flag, read_own_flag


def arguments(parser: argparse.ArgumentParser) -> None:
    what = "only print what would be decided; facts that are not given are those of a healthy pair"
    parser.add_argument("--what-if", metavar="FACT=VALUE,...", help=what)
    unit_option(parser, "--weigh")


def decide_what_if(text: str) -> Decision:
    given: dict[str, str] = {}
    for part in filter(None, (part.strip() for part in text.split(","))):
        name, equals, value = part.partition("=")
        if not equals:
            raise Failure(Exit.USAGE, f"--what-if: {part!r}: expected FACT=VALUE")
        given[name.strip()] = value.strip()
    try:
        return decide(what_if(given))
    except ValueError as error:
        raise Failure(Exit.USAGE, f"--what-if: {error}") from None


def merge_flags(call: Call, local: LocalNode) -> bool:
    """Store the newest value of each flag from either node. Standby applies to one node and is not copied."""
    known = set[FlagName]()
    for kind in (Flags.STOPPED, Flags.UNFINISHED, Flags.GENERATION):
        on_peer = filter(is_vm_name, local.run.names(Run.LOCAL.peer.folder(kind)))  # the writer is not root: validate
        known |= {kind / vm for vm in [*on_peer, *local.state.names(Var.WORDS.folder(kind))]}
    changed = False
    for name in sorted(known | {Flags.DRILLED, Flags.MAINTENANCE, Flags.STANDBY}):
        newest = read_own_flag(local, name) if name == Flags.STANDBY else read_flag(local, name)
        folder, _, vm = name.partition("/")
        if newest.yes and folder == Flags.UNFINISHED and hooks.is_overwrite_abandoned(local, vm):
            newest = Flag(newest.counter + 1, False)  # a "yes" that the peer has just counted up wins over this
            call.log(f"{vm}: may start again: the command ended before it wrote to the disks")
        if newest.counter:
            changed |= call.write(call.state, Var.WORDS / name, str(newest))
            changed |= call.write(call.run, Run.LOCAL / name, str(newest))
    if not is_proven(local):
        call.remove(local.run, Run.PROVEN)
    return changed


def publish_state(call: Call, local: LocalNode, facts: NodeFacts) -> bool:
    """Publish this node's state for the peer, but never from stale facts."""
    if facts.stale or facts.links.starting:
        return False
    changed = call.write(local.run, Run.FIT, "yes" if facts.me.fit else "no")
    changed |= call.write(local.run, Run.STEADY, "yes" if facts.links.steady else "no")
    changed |= call.write(local.run, Run.CONFIG, facts.me.config)
    return changed


def record(call: Call, local: LocalNode) -> Decision:
    """Record the decision and this node's state. The caller holds lock/quorum; kc-failover calls this, too."""
    note_run(call, "kc-quorum")
    periodic.set_usermode_helper(call)
    periodic.publish_problems(call, local)
    drill_hooks.start_unit(call, local)
    changed = merge_flags(call, local)
    facts = state_files.node_facts(local)
    changed |= publish_state(call, local, facts)
    record_failures(call, local, facts)
    decision = decide(facts)
    if is_new := call.write(local.run, Run.DECISION, str(decision)):
        call.log(f"decision: {decision.kind}: {decision.reason}")
    if changed:
        call.wake("failover")
    periodic.watch_guests(call, local)
    if not (is_new or changed):
        periodic.maintain_node(call, local, facts.me.config)
    return decision


def work(call: Call) -> int:
    if call.options.what_if is not None:
        decision = decide_what_if(call.options.what_if)
        call.dry = False
        call.answer(decision=decision.kind, reason=decision.reason)
        return exit_status(decision)
    if call.options.weigh:
        from kisscluster.cluster.commands.weighing import take_samples

        return take_samples(call, load_node(call))
    with call.locked(Lock.QUORUM):
        consume_wakeup(call, "quorum")
        decision = record(call, load_node(call))
    call.answer(decision=decision.kind, reason=call.named(decision.reason))
    return exit_status(decision)


main = Command("kc-quorum", "Count the votes and write the decision.", work, arguments, timeout=10)
