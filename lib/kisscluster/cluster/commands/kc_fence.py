"""kc-fence: prove that the peer is off, by its fence command or by the administrator's confirmation."""

import argparse
from contextlib import nullcontext, suppress

from kisscluster.base import clock, journal
from kisscluster.base.cli import Call, Command
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import vm_names
from kisscluster.base.decision_reasons import UNFENCED
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed
from kisscluster.base.secret_output import keep_output
from kisscluster.base.state_names import Lock, Run
from kisscluster.cluster.act.snapshot_warning import warn_of_peers_snapshots
from kisscluster.cluster.arguments import is_typed, load_node
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.fencing import fencing_helps
from kisscluster.cluster.observe.state_files import LocalNode, is_proven, peer_start

MIN_COMMAND_TIMEOUT, RETRY_INTERVAL = 5.0, 1.0  # seconds


def arguments(parser: argparse.ArgumentParser) -> None:
    text = "switch nothing off; confirm that the peer is off and will not come back by itself"
    parser.add_argument("--confirm", action="store_true", help=text)


def check_facts(local: LocalNode, begun: NodeFacts) -> NodeFacts:
    """Read the facts just before acting on the peer. Raises Failure if they forbid fencing."""
    facts, peer = state_files.node_facts(local), local.config.peer.name
    if facts.stale:
        raise Failure(Exit.AGAIN, facts.stale)
    if facts.maintenance and not begun.maintenance:
        raise Failure(Exit.NO, f"maintenance is on: not fencing {peer}")
    if not facts.silent_machine and not facts.proven:
        raise Failure(Exit.NO, f"{peer} shows signs of life, or the switch does not answer: not fencing it")
    return facts


def wait_before_fencing(call: Call, local: LocalNode, begun: NodeFacts) -> None:
    """The second node waits, so that the nodes do not fence each other."""
    until = clock.boottime() + (2 * local.config.deadtime if local.config.second else 0)
    while not (check_facts(local, begun).proven or call.dry) and clock.boottime() < until:
        clock.sleep(POLL_INTERVAL)


def run_fence_command(call: Call, local: LocalNode, begun: NodeFacts) -> bool:
    """Run the fence command until it exits with 0. Any other status proves nothing.

    Without fence_timeout it runs once. The tick then retries, each time with the current configuration.
    """
    command, peer, limit = local.config.peer.fence, local.config.peer.name, local.config.fence_timeout
    if not command:
        raise Failure(Exit.UNAVAILABLE, f"{peer} has no fence command in {local.config.file}")
    wait_before_fencing(call, local, begun)
    first = clock.boottime()
    tried = False
    while not (facts := check_facts(local, begun)).proven:  # kc-fence --confirm may run meanwhile
        if not is_typed(call) and not fencing_helps(local, facts, has_begun=tried):
            why = f"no guest could continue here if {peer} were off"
            if facts.me.leaving:
                why = f"this node is shutting down, and could not run the guests of {peer}"
            raise Failure(Exit.NO, f"{why}: not fencing it")
        left = float("inf")
        if limit:  # a late start still gets half of fence_timeout
            left = max(facts.links.silence + limit, first + limit / 2) - clock.boottime()
        if tried and left <= 0:
            leave_to_votes(call, local, facts)
            return False
        ended = switch_off(call, local, min(call.timeout, max(left, MIN_COMMAND_TIMEOUT)))
        if ended.status == 0:
            if not call.dry:
                call.syslog(f"fenced {peer}: its fence command has switched it off", journal.NOTICE)
            return True
        report_failure(call, local, ended, f"{facts.links.silence} {ended.status}")
        tried = True
        if not limit:
            return False
        clock.sleep(max(0.0, min(RETRY_INTERVAL, left)))
    return False


def switch_off(call: Call, local: LocalNode, timeout: float) -> Completed:
    """Run the fence command once. kc-heartbeat does not answer a peer that returns meanwhile."""
    def announce(seconds: float) -> None:
        if not call.dry:
            with suppress(OSError):  # a full /run must not prevent the failover
                local.run.write(Run.FENCING, f"{clock.boottime() + seconds:.1f}")

    until_silent = 2 * local.config.deadtime  # its last signs of life outlast it
    announce(timeout + until_silent)
    links = state_files.read_links(local)  # last: reading the guests' facts can take seconds on a busy node
    if links and links.trace:
        announce(0.0)
        raise Failure(Exit.NO, f"{local.config.peer.name} shows signs of life again: not fencing it")
    ended = call.runner.shell(local.config.peer.fence, "fence", timeout)
    announce(0.0 if ended.status else until_silent)
    return ended


def report_failure(call: Call, local: LocalNode, ended: Completed, record: str) -> None:
    """The unit logs the same status once."""
    old = local.run.read(Run.FENCE_LOGGED)
    result = keep_output(local.run, Run.FENCE_OUTPUT, ended)
    with suppress(OSError):
        local.run.write(Run.FENCE_LOGGED, record)
    report = call.refuse if record == old else call.error
    report(f"the fence command {result}")


def leave_to_votes(call: Call, local: LocalNode, facts: NodeFacts) -> None:
    """A power loss also takes the management board down. This applies only to the peer's current silence."""
    call.error(f"{local.config.peer.name}'s fence command keeps failing: {UNFENCED}")
    call.write(local.run, Run.UNREACHABLE, str(facts.links.silence))
    call.wake("failover")


def record_proof(call: Call, local: LocalNode, before: str) -> None:
    """A peer that has returned meanwhile must fall silent first: it may have been switched on again."""
    peer, end = local.config.peer.name, clock.monotonic() + 2 * local.config.deadtime
    while ((facts := state_files.node_facts(local)).stale or not facts.links.answered) and clock.monotonic() < end:
        clock.sleep(POLL_INTERVAL)
    if facts.stale:
        raise Failure(Exit.AGAIN, facts.stale)
    if facts.alive or not facts.links.answered or peer_start(local) != before:
        raise Failure(Exit.NO, f"{peer} has sent a heartbeat meanwhile: nothing is proven")
    call.write(local.run, Run.PROVEN, before)
    call.wake("failover")


def work(call: Call) -> int:
    local = load_node(call)
    peer = local.config.peer.name
    call.progress(f"waiting for proof that {peer} is off")
    # --confirm must not wait for a fence command that is being retried
    with nullcontext() if call.options.confirm else call.locked(Lock.FENCE, 0.0):
        before, facts = peer_start(local), state_files.node_facts(local)
        if facts.stale:
            raise Failure(Exit.AGAIN, facts.stale)
        if facts.alive or not facts.links.answered:
            raise Failure(Exit.UNSAFE, f"{peer} sends heartbeats: it is not off")
        if facts.missing:
            raise Failure(Exit.NO, f"{peer} is not installed yet: not fencing it")
        if not facts.proven:
            warn_of_peers_snapshots(call, vm_names(local.config))
            if call.options.confirm or is_typed(call):
                call.note_typed()
            if call.options.confirm:
                record_proof(call, local, before)
                call.write(local.run, Run.CONFIRMED, f"{clock.boottime():.3f}")
            elif run_fence_command(call, local, facts):
                record_proof(call, local, before)
        proven = call.dry or is_proven(local)
    if not proven:
        call.refuse(f"{peer} is not proven off")
    call.answer(peer=peer, proven=proven)
    if (call.options.confirm or is_typed(call)) and not call.dry:
        from kisscluster.cluster.for_tools.outages import find_outages, report_outages  # a failover needs neither

        found = find_outages(local)
        if proven and not all(item.advice or item.command for item in found):
            call.log("the failover begins: see kc-status")
        report_outages(call, found)
    return Exit.OK if proven else Exit.NO


PURPOSE = "Switch a silent peer off, or confirm that it is off."
DANGER = (
    "it cuts the peer's power without asking. "
    "After a wrong --confirm, guests may run on both nodes, and one node's writes are lost."
)
main = Command("kc-fence", PURPOSE, work, arguments, timeout=60, danger=DANGER)
