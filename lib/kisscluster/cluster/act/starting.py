"""Start a guest at a person's request, on whichever node it belongs."""

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.journal import split_key
from kisscluster.base.node_names import from_peer
from kisscluster.base.run import Completed
from kisscluster.base.state_names import Flags, Run
from kisscluster.base.systemd import unit, wait_for
from kisscluster.cluster.act.flags import await_peer, clear_failure, set_flag
from kisscluster.cluster.act.snapshot_warning import snapshot_refusal
from kisscluster.cluster.arguments import PeerCanDoIt
from kisscluster.cluster.decide.drbd_state import GOOD_DISK
from kisscluster.cluster.decide.facts import CONFIGURE, NodeFacts, VmFacts
from kisscluster.cluster.decide.peer_report import is_old_instance
from kisscluster.cluster.decide.promote import NO_GOOD_COPY, UNCHOSEN, Promotion, may_promote, verdict
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.decide.safety_rules import awaits_choice, belongs_here, is_first_choice, is_overwritten
from kisscluster.cluster.for_tools import empty_disk, hooks
from kisscluster.cluster.observe.capacity import without_memory
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, facts_of
from kisscluster.cluster.peer_ssh import ask_peer
from kisscluster.hypervisor import qemu

MIN_SSH_TIMEOUT = 3.0  # seconds; even with a short --timeout, a running guest is a success


def accept_unfinished(call: Call, local: LocalNode, node: NodeFacts, facts: VmFacts) -> None:
    """Raises Failure unless --unfinished allows a start from partly overwritten disks."""
    if is_overwritten(node, facts) or facts.untouched:
        raise Failure(Exit.UNSAFE, f"{facts.name}: its disks are being overwritten: it starts after that")
    if not getattr(call.options, "unfinished", False):
        if facts.unfinished == CONFIGURE:
            why = f"the import or removal of a disk is not finished: type {CONFIGURE}"
            raise Failure(Exit.UNSAFE, f"{facts.name}: {why}")
        line = facts.unfinished
        if facts.begun_there:
            line += f" (on {local.config.peer.name})"
        raise Failure(Exit.UNSAFE, f"{facts.name}: its disks are partly overwritten; run this again: {line}")
    set_flag(call, local, Flags.UNFINISHED / facts.name, False)


def came_up_on_peer(call: Call, local: LocalNode, vm: Vm, timeout: float) -> bool:
    """The heartbeat reports a guest before its QEMU has started, and while systemd retries. So QEMU has to answer.

    A start needs no ssh. If QEMU cannot be asked, the heartbeat counts, with a warning.
    """
    peer, end = local.config.peer, clock.monotonic() + max(timeout, MIN_SSH_TIMEOUT)
    done = ask_peer(local, f"kc-monitor -q {vm.name} qmp query-status", end)
    if done.status in (Exit.OK, Exit.NO, Exit.UNAVAILABLE, Exit.TIMEOUT):
        return done.status == Exit.OK
    node, facts = facts_of(local, vm)  # ssh may have taken seconds to fail
    if not (node.alive and facts.peer.running):
        return False
    why = done.message or f"exit status {done.status}"
    call.warn(f"{vm.name}: {peer.name} has launched it, but the check by ssh failed ({why}): see kc-status")
    return True


def wait_for_peer_start(call: Call, local: LocalNode, vm: Vm, may_pass_on: bool) -> int | None:
    """The peer sees the cleared flag within an interval, and starts the guest. None if it starts here after all."""
    end = clock.monotonic() + call.timeout
    while True:
        node, facts = facts_of(local, vm)
        if facts.me.running:
            return None
        if is_old_instance(facts):
            call.error(f"{vm.name}: its instance on the peer is frozen, and only this node has the newest data: "
                       "see kc-status")
            return Exit.AGAIN
        peer = facts.peer
        if peer.running:
            if call.dry or came_up_on_peer(call, local, vm, end - clock.monotonic()):
                break
        elif peer.failed or peer.off:
            there = local.config.peer.name
            ended = f"{vm.name} ended on {there}; to start it, type: "
            if may_pass_on:
                raise PeerCanDoIt(local, ended + call.typed_on(there))
            call.error(f"{ended}ssh -t {there} kc-vm-start {vm.name}")
            return Exit.NO
        elif facts.split_brain and awaits_choice(node, facts):
            call.error(f"{vm.name}: {UNCHOSEN}: kc-resolve {vm.name}")
            return Exit.AGAIN
        if call.dry:
            break
        if clock.monotonic() > end:
            state = "does not answer" if peer.running else "has not started"
            call.error(f"{vm.name} {state} on {local.config.peer.name} yet: see kc-status")
            return Exit.TIMEOUT
        clock.sleep(POLL_INTERVAL)
    empty_disk.report_empty_disk_on_peer(call, local, vm.name)
    call.answer(vm=vm.name, running=local.config.peer.name)
    return Exit.OK


def came_up(call: Call, name: str) -> bool:
    """True once QEMU answers. It exits at once on a bad command line, and systemd tries three times."""
    end = clock.monotonic() + call.timeout
    while clock.monotonic() < end:
        if qemu.answers(call.run.root, name, end - clock.monotonic()):
            return True
        if call.runner.query("systemctl", "is-active", unit("vm", name)).stdout.strip() in ("inactive", "failed"):
            return False
        clock.sleep(POLL_INTERVAL)
    raise Failure(Exit.TIMEOUT, f"{name}: its QEMU has started but does not answer yet")


def _disk_refusal(node: NodeFacts, facts: VmFacts) -> tuple[Exit, str] | None:
    """The status and the reason with which a start ends if kc-promote refuses."""
    if may_promote(node, facts):
        return None
    kind, reason = verdict(node, facts)
    return Exit.UNAVAILABLE if kind == Promotion.REFUSE else Exit.AGAIN, reason  # any other start stays pending


def _check_promotion(local: LocalNode, vm: Vm) -> None:
    """For a dry run. Raises Failure if kc-promote would refuse."""
    node, facts = facts_of(local, vm)
    if refusal := _disk_refusal(node, facts._replace(unfinished="")):  # a real run has cleared that flag
        status, reason = refusal
        raise Failure(status, f"{vm.name}: {reason}")


def _cause_of_failure(call: Call, local: LocalNode, vm: Vm, ended: Completed, begun: float) -> tuple[Exit, str]:
    """`pending` may be missing after a refused promotion: kc-failover removes it while this node holds."""
    if why := split_key(local.run.read(Run.PENDING / vm.name) or "")[0]:
        return Exit.AGAIN, why
    name = unit("vm", vm.name)
    if why := qemu.last_error(call.runner, name, begun):
        return Exit.UNAVAILABLE, why
    is_loaded = call.runner.query("systemctl", "show", "-P", "LoadState", name).stdout.strip() == "loaded"
    if ended.status and is_loaded and (refusal := _disk_refusal(*facts_of(local, vm))):
        return refusal
    return Exit.UNAVAILABLE, ended.message or "its QEMU ended"


def warn_of_memory(call: Call, local: LocalNode, vm: Vm) -> None:
    """The limit holds back only automatic starts."""
    others = [other for other in known_vms(local)[0] if other.name != vm.name]
    if why := without_memory(local, [*others, vm]).get(vm.name):
        call.warn(f"{vm.name}: starting it although {why}; the kernel may kill a guest")


def peer_lacks_copy(vm: VmFacts) -> bool:
    drbd = vm.me.drbd
    is_sole_copy = drbd is not None and drbd.connected and drbd.disk in GOOD_DISK and drbd.peer_disk not in GOOD_DISK
    return is_sole_copy and not (vm.peer.running or vm.moving)


def _is_for_peer(node: NodeFacts, facts: VmFacts) -> bool:
    decision = decide(node).kind
    here = is_first_choice(node, facts) if decision == Share.HOLD else belongs_here(decision, node, facts)
    here |= bool(node.unsupported) and node.peer.unfit  # it does not hold, and leaves its guests to this node
    return facts.peer.running or facts.moving or not here


def check_snapshot_stays(local: LocalNode, vm: Vm) -> None:
    """Raises Failure if the guest would start on the node without its snapshot. A dead peer's is lost already."""
    node, facts = facts_of(local, vm)
    left_behind = facts.me if _is_for_peer(node, facts) else facts.peer
    if node.alive and left_behind.snapshot and not (facts.me.running or facts.peer.running):
        raise snapshot_refusal(f"{vm.name} cannot run on its snapshot's node now, and a start", [vm.name])


def _is_left_to_peer(node: NodeFacts, facts: VmFacts) -> bool:
    return node.alive and not facts.me.running and _is_for_peer(node, facts)


def _leave_to_peer(call: Call, local: LocalNode, vm: Vm, may_pass_on: bool) -> int | None:
    """The result of the start on the peer, or None if the guest belongs here."""
    node, facts = facts_of(local, vm)
    if not _is_left_to_peer(node, facts):
        return None
    if peer_lacks_copy(facts):
        call.error(f"{vm.name}: {from_peer(NO_GOOD_COPY)}, and this node takes no guests now")
        return Exit.AGAIN
    call.explain(f"{vm.name}: it {'runs' if facts.peer.running else 'belongs'} on the peer")
    return wait_for_peer_start(call, local, vm, may_pass_on)


def _report_start(call: Call, local: LocalNode, vm: Vm, begun: float) -> None:
    for mark in (Run.FAILED, Run.UNREADY):  # kc-vm-failed@ may have written them late, for the previous start
        call.remove(local.run, mark / vm.name)
    if local.run.has(Run.OLD_KEYS / vm.name):
        hooks.warn_of_old_keys(call, vm.name)
    call.relay_warnings(begun, unit("vm", vm.name))
    empty_disk.report_empty_disk(call, local.config, vm.name)
    call.answer(vm=vm.name, running=local.config.me.name)


def _start_here(call: Call, local: LocalNode, vm: Vm, begun: float) -> int | None:
    """None if the peer has taken the disk meanwhile, as at the end of a resync."""
    warn_of_memory(call, local, vm)
    ended = wait_for(call.runner, "start", unit("vm", vm.name))
    if call.dry:
        _check_promotion(local, vm)
    if ended.status == 0 and (call.dry or came_up(call, vm.name)):
        _report_start(call, local, vm, begun)
        return Exit.OK
    node, facts = facts_of(local, vm)
    if ended.status and facts.peer_primary and _is_left_to_peer(node, facts):
        return None
    status, why = _cause_of_failure(call, local, vm, ended, begun)
    call.error(f"{vm.name}: {why}")
    call.answer(vm=vm.name, running="no")
    return status


def start_guest(call: Call, local: LocalNode, vm: Vm, may_pass_on: bool = False) -> int:
    """Clear whatever keeps the guest down. Then start its unit, if the guest belongs here.

    `may_pass_on`: the whole command may run again on the peer, if the guest had ended there before this start.
    """
    call.progress(f"{vm.name}: waiting for its start")
    node, facts = facts_of(local, vm)
    may_pass_on &= bool(facts.peer.failed or facts.peer.off)
    if facts.unfinished:
        accept_unfinished(call, local, node, facts)
    if facts.stopped:
        set_flag(call, local, Flags.STOPPED / vm.name, False)
    clear_failure(call, local, vm.name)
    begun = clock.wall()  # kc-failover may start the guest from now on
    await_peer(call, local, Flags.STOPPED / vm.name, False)
    while (status := _leave_to_peer(call, local, vm, may_pass_on)) is None:
        if (status := _start_here(call, local, vm, begun)) is not None:
            break
    return status
