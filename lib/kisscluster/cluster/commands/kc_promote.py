"""kc-promote: make this node DRBD primary for a guest, if that is safe."""

from kisscluster.base import clock, journal
from kisscluster.base.cli import Call, Command, read_by_journal
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.cluster.act import drbd
from kisscluster.cluster.act.disk_role import PROMOTE_TIMEOUT, promote_once, take_back_half_promotion
from kisscluster.cluster.act.markers import request_promotion
from kisscluster.cluster.act.snapshot_warning import warn_of_peers_snapshots
from kisscluster.cluster.arguments import load_node, named_vm, vm_argument
from kisscluster.cluster.decide.promote import Promotion, Verdict, verdict
from kisscluster.cluster.observe.state_files import LocalNode, facts_of

RETRY_DELAY = 0.3  # seconds for the kernel to notice that the peer is gone (docs/dev/drbd.md, "Detection")
RETRY_DELAY_AWAY = 0.7  # longer away from home, or two nodes could refuse each other forever ("Not in step")
VERDICT_EXITS = {Promotion.REFUSE: Exit.NO, Promotion.STALE_COPY: Exit.UNSAFE}
DRBD_EXITS = {drbd.NO_GOOD_COPY: Exit.UNSAFE, drbd.REFUSED: Exit.NO, Exit.AGAIN: Exit.AGAIN, Exit.TIMEOUT: Exit.TIMEOUT}


def refuse(call: Call, local: LocalNode, vm: Vm, found: Verdict) -> int:
    """Report the reason. If the peer can resolve it, claim the disk; the next tick tries again."""
    node, facts = facts_of(local, vm)
    call.refuse(f"{vm.name}: {found.reason}")
    if request_promotion(call, local, vm).kind == Promotion.STALE_COPY and node.dead:
        call.error(f"{vm.name}: it may lack what the peer wrote: kc-resolve {vm.name}")
    call.answer(vm=vm.name, promoted=False, reason=found.reason)
    if found.kind in VERDICT_EXITS:
        return VERDICT_EXITS[found.kind]
    is_alone = not node.stale and not node.alive and not node.links.ping
    return Exit.NO_QUORUM if is_alone else Exit.AGAIN


def drop_old_stopping(call: Call, local: LocalNode, vm: Vm) -> None:
    """A stop that came after its QEMU's end has left this marker."""
    if not local.run.has(Run.RUNNING / vm.name):
        call.remove(local.run, Run.STOPPING / vm.name)


def work(call: Call) -> int:
    local = load_node(call)
    vm = named_vm(call, local)
    end = clock.monotonic() + call.timeout
    call.runner.timeout = max(call.timeout, PROMOTE_TIMEOUT)
    with call.locked(Lock.GUEST.of(vm.name)):
        if not local.run.has(Run.INCOMING / vm.name):  # left by a power loss, if somebody else has attached the disk
            call.remove(local.state, Var.ARRIVING / vm.name)
        while True:
            found = verdict(*facts_of(local, vm))
            if found.kind not in (Promotion.DONE, Promotion.GO, Promotion.GO_ALONE):
                return refuse(call, local, vm, found)
            status = 0
            if found.kind != Promotion.DONE:
                status = promote_once(call, local, vm, found.kind == Promotion.GO_ALONE)
            if status == 0:
                warn_of_peers_snapshots(call, [vm.name])
                if read_by_journal():
                    call.log(f"{vm.name}: {journal.PROMOTED}")
                for mark in (Run.CLAIM, Run.PENDING):
                    call.remove(local.run, mark / vm.name)
                drop_old_stopping(call, local, vm)
                call.explain(f"{vm.name}: {found.reason}")
                call.answer(vm=vm.name, promoted=True, reason=found.reason)
                return Exit.OK
            is_away = vm.node != local.config.me.name
            pause = RETRY_DELAY_AWAY if found.kind == Promotion.GO and is_away else RETRY_DELAY
            if status not in (drbd.REFUSED, Exit.AGAIN) or clock.monotonic() + pause > end:
                take_back_half_promotion(call, vm.name)
                reason = f"DRBD refuses its disk: drbdadm answered {status}"
                call.write(local.run, Run.PENDING / vm.name, reason)
                call.answer(vm=vm.name, promoted=False, reason=reason)
                return DRBD_EXITS.get(status, Exit.UNAVAILABLE)
            clock.sleep(pause)


main = Command("kc-promote", "Make this node DRBD primary for a guest, if that is safe.", work, vm_argument, timeout=10)
