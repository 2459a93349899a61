"""Count the votes, and publish the decision with this node's flags and fitness."""

from kisscluster.base.cli import Call
from kisscluster.base.state import is_vm_name
from kisscluster.base.state_names import Flags, Run, Var
from kisscluster.base.state_types import FlagName
from kisscluster.cluster.act.decision_report import report_decision
from kisscluster.cluster.act.failure_record import record_failures
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.decide.quorum import Decision, decide
from kisscluster.cluster.for_tools import hooks
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode, is_proven, read_flag, read_own_flag


def merge_flags(call: Call, local: LocalNode) -> bool:
    """Store the newest value of each flag from either node. Standby applies to one node and is not copied."""
    known = set[FlagName]()
    for kind in (Flags.STOPPED, Flags.UNFINISHED, Flags.GENERATION):
        on_peer = filter(is_vm_name, local.run.names(Run.LOCAL.peer.folder(kind)))  # the writer is not root: validate
        known |= {kind / vm for vm in [*on_peer, *local.state.names(Var.WORDS.folder(kind))]}
    changed = False
    for name in sorted(known | {Flags.DRILLED, Flags.MAINTENANCE, Flags.PAIR, Flags.STANDBY}):
        newest = read_own_flag(local, name) if name == Flags.STANDBY else read_flag(local, name)
        folder, _, vm = name.partition("/")
        if newest.yes and folder == Flags.UNFINISHED and hooks.is_overwrite_abandoned(local, vm):
            newest = Flag(newest.counter + 1, False)  # a "yes" that the peer has just counted up wins over this
            call.log(f"{vm}: may start again: the command ended before it wrote to the disks")
        if newest.counter:
            changed |= call.write(call.state, Var.WORDS / name, str(newest))
            changed |= call.write(call.run, Run.LOCAL / name, str(newest))
    if local.run.has(Run.PROVEN) and not is_proven(local):  # in this order: kc-fence may be about to write it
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


def write_decision(call: Call, local: LocalNode, facts: NodeFacts) -> Decision:
    decision = decide(facts)
    report_decision(call, decision, is_new=call.write(local.run, Run.DECISION, str(decision)))
    return decision


def publish_decision(call: Call, local: LocalNode) -> Decision:
    """The caller holds lock/_quorum."""
    changed = merge_flags(call, local)
    if changed and not call.dry:  # a flag that arrives during a slow sync starts no new count
        merge_flags(call, local)
    facts = state_files.node_facts(local)
    changed |= publish_state(call, local, facts)
    record_failures(call, local, facts)
    decision = write_decision(call, local, facts)
    if changed:
        call.wake("failover")
    return decision
