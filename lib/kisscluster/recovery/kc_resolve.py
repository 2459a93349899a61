"""kc-resolve: choose which of a guest's two copies to keep."""

import argparse
import json
import shlex
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.config import Vm
from kisscluster.base.confirmation import confirm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.problem_list import show_problems
from kisscluster.base.run import Completed
from kisscluster.base.state import printable
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.base.systemd import unit, wait_for
from kisscluster.cluster.act import drbd, markers
from kisscluster.cluster.act.disk_role import demote, keep_old_instance_out
from kisscluster.cluster.act.flags import clear_failure, renew_generation
from kisscluster.cluster.act.markers import clear_ahead
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.for_tools.outages import find_outages, report_outages
from kisscluster.cluster.for_tools.problems import SHUTDOWN_CONTINUES
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, changed_at, facts_of_all
from kisscluster.cluster.peer_ssh import ask_peer
from kisscluster.recovery.choices import (
    KINDS,
    NEED_PROOF,
    Dispute,
    Side,
    describe_copies,
    describe_stale,
    is_crossed,
    is_half_done,
    is_kept,
    must_force,
    question,
    refusal,
)
from kisscluster.recovery.split_brain import offer_copy, take_peers_copy

CONNECT_TIMEOUT = 30.0  # seconds; DRBD needs up to four
UDEV_TIME = 3.0  # seconds for which udev may keep a new primary open


class Case(NamedTuple):
    vm: Vm
    node: NodeFacts
    facts: VmFacts
    kind: Dispute


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("vms", nargs="*", metavar="VM", help="default: all guests that need a decision")
    parser.add_argument("--keep", metavar="NODE", help="keep NODE's copy; what was written only to the other is lost")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    parser.add_argument("--here", action="store_true", help="look and act on this node only")


def reported_facts(local: LocalNode, vms: list[Vm]) -> list[tuple[Vm, NodeFacts, VmFacts]]:
    """Each attempt of DRBD to connect voids the peer's report for a moment. Wait for the next one."""
    found: dict[str, tuple[Vm, NodeFacts, VmFacts]] = {}
    end = clock.monotonic() + 2 * local.config.deadtime
    while True:
        found |= {vm.name: (vm, node, facts) for vm, node, facts in facts_of_all(local, vms)}
        vms = [vm for vm, node, facts in found.values() if node.alive and lacks_report(facts)]
        if not vms or clock.monotonic() > end:
            return list(found.values())
        clock.sleep(clock.POLL_INTERVAL)


def lacks_report(facts: VmFacts) -> bool:
    return facts.has_several_volumes and facts.peer.drbd is None


def cases(call: Call, local: LocalNode) -> list[Case]:
    vms, _ = known_vms(local)
    if unknown := set(call.options.vms) - {vm.name for vm in vms}:
        raise Failure(Exit.USAGE, f"{', '.join(sorted(unknown))}: no such VM")
    out = []
    asked = [vm for vm in vms if not call.options.vms or vm.name in call.options.vms]
    for vm, node, facts in reported_facts(local, asked):
        if node.stale:
            raise Failure(Exit.AGAIN, node.stale)
        item = question(node, facts)
        kind = KINDS[item.key] if item else None
        # DRBD discards a single volume only in a split brain, but several are discarded in any case
        called_by_peer = call.options.here and (call.options.vms or not facts.has_several_volumes)
        is_repeated = call.options.vms and is_half_done(facts)
        is_apart = node.alive and not facts.connected
        if not kind and call.options.keep and is_apart and (called_by_peer or is_repeated):
            kind = Dispute.SPLIT  # this node may not have noticed the split brain
        if kind:
            out.append(Case(vm, node, facts, kind))
    return out


def side(local: LocalNode, name: str, lacking: int | None, crossed: bool) -> Side:
    """Describe this node's copy. `lacking` is the MiB that the peer's copy lacks."""
    known = (changed_at(local.state, marker / name) for marker in (Var.AHEAD, Var.SPLIT_BRAIN, Var.SAME))
    running = local.run.has(Run.RUNNING / name)
    return Side(local.config.me.name, next(filter(None, known), ""), lacking, running, crossed=crossed)


def there(call: Call, local: LocalNode, *args: str) -> Completed:
    """Run kc-resolve on the peer."""
    return ask_peer(local, shlex.join(["kc-resolve", "--here", *args]), clock.monotonic() + call.timeout)


def peer_sides(call: Call, local: LocalNode, names: list[str]) -> dict[str, Side]:
    other = local.config.peer
    out = {name: Side(other.name, reached=False) for name in names}
    if call.options.here:
        return out
    ended = there(call, local, "--json", *names)
    if ended.status not in (Exit.OK, Exit.NO):
        return out
    try:
        for name, report in json.loads(ended.stdout).items():
            if name in out:
                mib = report["mib"] if isinstance(report["mib"], int) else None
                running, crossed = report["running"] is True, report["crossed"] is True
                out[name] = Side(other.name, str(report["since"])[:16], mib, running, crossed=crossed)
    except (ValueError, KeyError, TypeError, AttributeError):
        pass  # the peer has printed something else
    return out


def why_not(local: LocalNode, case: Case, keep_mine: bool, peer_crossed: bool = False) -> str:
    """Why this choice is impossible, if so."""
    return local.config.names.put(refusal(case.kind, case.node, case.facts, keep_mine, peer_crossed))


def print_copies(call: Call, local: LocalNode, found: list[Case]) -> None:
    names = call.options.vms or [case.vm.name for case in found]
    lacking = kernel.out_of_sync()
    crossed = {case.vm.name for case in found if is_crossed(case.facts)}
    mine = {name: side(local, name, lacking.get(name), name in crossed) for name in names}
    if call.options.json:
        call.result = {name: one._asdict() for name, one in mine.items()}
        return
    stale = [question(case.node, case.facts) for case in found if case.kind == Dispute.STALE]
    report = describe_stale([item.named(local.config.names) for item in stale if item], mine)
    disputed = {case.vm.name: case for case in found if case.kind != Dispute.STALE}
    theirs = peer_sides(call, local, names) if disputed else {}
    for name, case in disputed.items():
        refusals = [why_not(local, case, keep_mine, theirs[name].crossed) for keep_mine in (True, False)]
        report += describe_copies(name, case.kind, (mine[name], theirs[name]), refusals)
    print(printable("\n".join(report)))


def await_end_of_yield(call: Call, local: LocalNode, name: str) -> None:
    """kc-heartbeat takes it back once it sees `ahead`. Until then DRBD's handler refuses the promotion."""
    end = clock.monotonic() + local.config.deadtime
    while local.run.has(Run.YIELDS / name) and not call.dry and clock.monotonic() < end:
        clock.sleep(clock.POLL_INTERVAL)


def accept_loss(call: Call, local: LocalNode, case: Case) -> None:
    """Make a copy that may lack data the newest. kc-failover starts the guest, by its order and the node's memory."""
    name, decision = case.vm.name, decide(case.node).kind
    with call.locked(Lock.GUEST.of(name)):
        if case.facts.primary:
            markers.set_ahead(call, local, name)
            return  # it is frozen, and its fence handler reads the marker
        try:
            renew_generation(call, local, case.vm)  # first: kc-failover starts the guest once it is marked
        except (Failure, OSError) as error:
            call.warn(f"{name}: it keeps its VM generation ID: {error_text(error)}")
        markers.set_ahead(call, local, name)
        call.remove(local.state, Var.SPLIT_BRAIN / name)
        call.remove(local.run, Run.UNMET / name)
        await_end_of_yield(call, local, name)
        keep_old_instance_out(call, local, case.vm)
        if must_force(case.facts) and case.facts.has_several_volumes:
            # DRBD forgets the shared identifier of the first volume that is forced, which later costs a full resync
            sizes = kernel.sizes(name)
            drbd.primary(call.runner, f"{name}/{min(sizes, key=sizes.__getitem__)}", force=True)
        ended = drbd.primary(call.runner, name, force=must_force(case.facts))  # only this shows DRBD the choice
        if ended.status:
            clear_ahead(call, local, name)
            raise Failure(Exit.UNAVAILABLE, f"{name}: drbdadm primary: {ended.status}: {ended.message}")
        # Without memory here, it must start on the returning peer. In maintenance only a primary disk gets a start.
        if decision == Share.ALL and not case.facts.connected:
            demote(call, name, clock.monotonic() + UDEV_TIME)
    clear_failure(call, local, name)
    if decision == Share.NONE and (started := wait_for(call.runner, "start", unit("vm", name))).status:
        call.error(f"{name}: its copy is kept, but it did not start: {started.message}")


def end_split_brains(call: Call, local: LocalNode, vms: list[Vm], mine: bool) -> None:
    """One node discards its copies, and only then the other connects. Otherwise DRBD could choose by itself."""
    peer, acts_on_both = local.config.peer.name, not (call.options.here or call.dry)
    args = ["--yes", "--keep", call.options.keep, *(vm.name for vm in vms)]
    peers_half = f"kc-resolve --here {' '.join(args)}"
    if not mine:
        for vm in vms:
            take_peers_copy(call, local, vm)
    ended = there(call, local, *args) if acts_on_both else Completed(0, "", "")
    if mine and ended.status == Exit.UNSAFE:
        raise Failure(Exit.UNSAFE, f"{peer} refuses: {ended.message}")
    if mine:
        for vm in vms:
            offer_copy(call, local, vm)
    call.wake("failover")
    if ended.status:
        why = f"{peer} has not done its part ({ended.message or ended.status})"
        raise Failure(Exit.AGAIN, f"{why}; type on {peer}: {peers_half}")
    if acts_on_both:
        await_connection(call, [vm.name for vm in vms], mine)
    else:
        call.log(f"the other half, on {peer}, is: {peers_half}")


def await_connection(call: Call, names: list[str], mine: bool) -> None:
    call.progress("waiting until DRBD has connected every volume")
    end = clock.monotonic() + min(call.timeout, CONNECT_TIMEOUT)
    while True:
        disks = kernel.read()
        names = [name for name in names if not is_kept(disks.get(name), mine)]
        if not names:
            return
        if clock.monotonic() > end:
            why = f"DRBD has not begun to resync from {call.options.keep}"
            raise Failure(Exit.AGAIN, f"{', '.join(names)}: {why}: check the storage link, and see kc-status")
        clock.sleep(clock.POLL_INTERVAL)


def check_choice(local: LocalNode, found: list[Case], mine: bool) -> None:
    for case in found:
        if why := why_not(local, case, mine):
            raise Failure(Exit.UNSAFE, f"{case.vm.name}: {why}")


def apply_choice(call: Call, local: LocalNode, found: list[Case]) -> int:
    """If the choice is impossible for any guest, raise Failure before anything is changed."""
    me, other = local.config.me.name, local.config.peer
    mine = call.options.keep == me
    check_choice(local, found, mine)
    names = [case.vm.name for case in found]
    for case in found:
        if (case.facts.peer if mine else case.facts.me).snapshot:
            call.warn(f"{case.vm.name}: this choice ends its snapshot on {other.name if mine else me}")
    if not (call.options.yes or call.dry):
        confirm(f"{', '.join(names)}: if {other.name if mine else me} wrote anything alone, that will be lost")
        asked, found = found, cases(call, local)  # the peer may have returned while the question was open
        if [(case.vm.name, case.kind) for case in found] != [(case.vm.name, case.kind) for case in asked]:
            raise Failure(Exit.AGAIN, "the guests' state has changed meanwhile, so nothing was done: see kc-status")
        check_choice(local, found, mine)
    call.progress(f"keeping the copies of {call.options.keep}")
    for case in sorted(found, key=lambda case: not case.facts.frozen):  # these need not wait for another's start
        if case.kind == Dispute.STALE:
            accept_loss(call, local, case)
    call.wake("failover")
    if not call.options.here:
        call.note_typed()
    if split := [case.vm for case in found if case.kind != Dispute.STALE]:
        end_split_brains(call, local, split, mine)
    call.answer(kept=call.options.keep, vms=" ".join(names))
    if len(split) < len(found) and not call.dry:
        starts = "the guests continue, or start in their order as far as the memory allows: see kc-status"
        call.log(SHUTDOWN_CONTINUES if found[0].node.me.leaving else starts)
    return Exit.OK


def work(call: Call) -> int:
    local = load_node(call)
    nodes = [node.name for node in local.config.nodes]
    if call.options.keep not in (None, *nodes):
        raise Failure(Exit.USAGE, f"--keep {call.options.keep}: expected {' or '.join(nodes)}")
    call.progress("examining the copies on both nodes")
    found = cases(call, local)
    if call.options.keep and found:
        return apply_choice(call, local, found)
    others = [item for item in find_outages(local, call.options.vms) if item.key not in KINDS]
    needs_proof = any(item.key in NEED_PROOF for item in others)
    is_behind = any(local.run.has(Run.PEER_AHEAD / item.about) for item in others if item.advice)
    if call.options.keep and (needs_proof or (is_behind and call.options.keep == local.config.me.name)):
        call.error(f"nothing was kept: the peer {'may be running' if needs_proof else 'has the newest copy'}")
        report_outages(call, others)
        return Exit.UNSAFE
    if call.options.keep:
        call.log("nothing was changed: no copy waits for a choice")
    if found or call.options.json:
        print_copies(call, local, found)
        report_outages(call, others)
    elif not call.options.quiet:
        print("No copy can be chosen now, but guests are out:" if others else "Nothing waits for a decision.")
        show_problems(others)
    return Exit.NO if found or needs_proof else Exit.OK


PURPOSE = "Choose which of a guest's two copies to keep."
DANGER = (
    "--keep stops a guest that runs on the other copy, and overwrites that copy. "
    "What was written only there is lost."
)
main = Command("kc-resolve", PURPOSE, work, arguments, timeout=300, answers=(Exit.NO,), danger=DANGER)
