"""kc-fence-peer: DRBD's fence-peer handler. Only exit codes 4, 5 and 7 resume writes (docs/dev/drbd.md, "Fencing")."""

import argparse
import os
from contextlib import suppress

from kisscluster.base import clock, journal
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import Resource
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Lock, Run
from kisscluster.base.systemd import FENCE, enqueue
from kisscluster.cluster.act.markers import claim, mark_ahead
from kisscluster.cluster.act.reset import reset
from kisscluster.cluster.arguments import checked_vm_name, load_node, vm_or_unknown
from kisscluster.cluster.decide import fence_peer
from kisscluster.cluster.decide.fence_peer import DrbdAnswer, Step
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.decide.safety_rules import is_incomplete
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.state_files import LocalNode, facts_of

LOCK_TIMEOUT = 5.0  # seconds for an earlier handler of the same resource to exit
FENCE_INTERVAL = 10.0  # seconds between two requests for a fencing
REASONS = {
    DrbdAnswer.OUTDATED: "the peer's copy is behind ours",
    DrbdAnswer.UNREACHABLE: "the peer is dead and both copies were the same",
    DrbdAnswer.STONITHED: "the peer was proven off",
    DrbdAnswer.REFUSED: "not permitted",
}


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "vm",
        metavar="VM",
        nargs="?",
        default=os.environ.get("DRBD_RESOURCE", ""),
        help="the name of the guest (default: $DRBD_RESOURCE)",
    )


def answer_now(call: Call, local: LocalNode, vm: Resource, promoting: bool) -> DrbdAnswer | Step:
    """Read the facts once, and do what they call for."""
    node, before = facts_of(local, vm)
    code = fence_peer.answer(node, before, promoting)
    if not promoting and before.has_several_volumes:
        with suppress(OSError):  # a full /run must not keep the guest frozen
            call.write(local.run, Run.FROZE / vm.name, "")
    if code == Step.RESET:
        call.syslog(f"{vm.name}: the peer continued without this node: resetting it")
        reset(call.runner, lambda: kernel.is_frozen(vm.name))
        return Step.WAIT
    if isinstance(code, DrbdAnswer) and code != DrbdAnswer.REFUSED:
        if not mark_ahead(call, local, vm):
            return DrbdAnswer.REFUSED if promoting else Step.WAIT
        why = "only this copy is current" if before.me.ahead else REASONS[code]
        call.syslog(journal.with_key(f"{vm.name}: its disk continues without the other copy: {why}", journal.ALONE))
    if code == Step.OVER and before.has_several_volumes:
        from kisscluster.cluster.act.reconnected import resync_skipped  # frozen writes must not wait for its import

        resync_skipped(call, local, vm.name)
    if code == Step.WAIT:
        claim(call, local, vm)
    return code


def request_fencing(call: Call, local: LocalNode) -> bool:
    """Once a shutdown stops the guests, no kc-failover runs any more. Return true if a fencing was queued."""
    is_late = local.run.has(Run.LEAVING) and not local.run.has(Run.LEAVE_DEADLINE)
    return is_late and decide(state_files.node_facts(local)).fence and not enqueue(call.runner, "start", [FENCE]).status


def until_answered(call: Call, local: LocalNode, vm: Resource, promoting: bool) -> DrbdAnswer:
    """A frozen primary waits without a time limit: the kernel asks only once, and a wrong answer loses data."""
    last_error, fence_at = "", 0.0
    while True:
        try:
            code = answer_now(call, local, vm, promoting)
            if code == Step.WAIT and clock.monotonic() >= fence_at and request_fencing(call, local):
                fence_at = clock.monotonic() + FENCE_INTERVAL
        except OSError as error:
            if last_error != error_text(error):
                last_error = error_text(error)
                call.syslog(f"{vm.name}: {last_error}")
            code = DrbdAnswer.REFUSED if promoting else Step.WAIT
        if code != Step.WAIT or call.dry:
            return DrbdAnswer.REFUSED if isinstance(code, Step) else code
        clock.sleep(POLL_INTERVAL)


def work(call: Call) -> int:
    name = checked_vm_name(call.options.vm)
    try:
        local = load_node(call)
        vm = vm_or_unknown(call)
        node, facts = facts_of(local, vm)
        mine = facts.me.drbd
        promoting = fence_peer.is_promoting(facts)
        with call.locked(Lock.HANDLER.of(name), LOCK_TIMEOUT):
            question = "for its promotion" if promoting else "whether it may continue"
            call.syslog(f"{name}: DRBD asks {question}: {mine}", journal.DEBUG)
            if not (promoting or (mine and mine.connected)):
                frozen = f"{name}: its writes are frozen: the other copy is unreachable"
                call.syslog(journal.with_key(frozen, journal.FROZEN))
            code = until_answered(call, local, vm, promoting)
        if not promoting:
            call.remove(local.run, Run.CLAIM / name)
    except Failure as failure:
        call.syslog(f"{name}: {failure}")
        raise
    if code == DrbdAnswer.REFUSED and is_incomplete(facts):
        call.refuse(f"{name}: {REASONS[code]}: a volume on this node has failed, or is incomplete")
    elif code == DrbdAnswer.REFUSED:
        is_asked = promoting or (call.dry and facts.frozen)  # a real run waits for as long as the writes are frozen
        doubt = node.stale or "the peer may use its copy, or have newer data"
        call.refuse(f"{name}: {REASONS[code]}: {doubt if is_asked else 'its writes are not frozen'}")
    else:
        call.explain(f"{name}: {REASONS[code]}")
    call.answer(vm=name, answer=code, reason=REASONS[code])
    return code


def for_drbd(code: int) -> int:
    """DRBD gives exit codes 3 to 7 a meaning, so our own codes must not use them by accident."""
    is_harmless = code in (Exit.OK, Exit.USAGE) or code > 7
    return code if is_harmless or code in REASONS else Exit.NO


PURPOSE = "Decide for DRBD whether a guest's disk may continue without the peer."
DANGER = "it resets this node if a disk is frozen and the peer has continued alone. The guests here lose power."
main = Command("kc-fence-peer", PURPOSE, work, arguments, status=for_drbd, answers=tuple(DrbdAnswer), danger=DANGER)
