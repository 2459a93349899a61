"""kc-adjust: bring a guest's DRBD resource up, connect it, and restart a lost fence handler."""

import argparse

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.cluster.act import cut_resync, drbd, markers, stale_raid
from kisscluster.cluster.act.closed_ports import close_ports
from kisscluster.cluster.act.missing_disk import awaits_disk
from kisscluster.cluster.act.reset import reset
from kisscluster.cluster.act.resync_checksums import agree_with_peer
from kisscluster.cluster.arguments import checked_vm_name, is_typed, load_node, named_vm, vm_argument
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, GOOD_DISK
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.identifiers import never_wrote_alone, standing
from kisscluster.cluster.decide.migration.protocol import shields_from_reset
from kisscluster.cluster.decide.plan import may_reconnect
from kisscluster.cluster.decide.safety_rules import attach_refusal, must_not_connect, overtaken
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, facts_of

REFUSAL_TIMEOUT = 3.0  # seconds within which the kernel drops a connection that it refuses


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    which = parser.add_mutually_exclusive_group()
    text = "declare the guest's new disks usable while the peer is not installed"
    which.add_argument("--first-copy", action="store_true", help=text)
    text = "resync all of a copy whose software RAID has started from an old member"
    which.add_argument("--discard-stale", action="store_true", help=text)


def kernel_refuses(call: Call, name: str) -> bool:
    """True if the kernel drops a new connection at once. It does if a volume is bad here and the peer ran alone."""
    begun = drbd.connect(call.runner, name).status == 0 and not call.dry
    end = clock.monotonic() + REFUSAL_TIMEOUT
    while True:
        state = kernel.read().get(name)
        if state is None or state.disk in GOOD_DISK or state.connected or clock.monotonic() >= end:
            return False
        if state.connection == "StandAlone":
            return begun
        begun = True
        clock.sleep(POLL_INTERVAL)


def wait_for_peer_report(local: LocalNode, vm: Vm) -> tuple[NodeFacts, VmFacts]:
    """Wait for a report of the peer that is newer than our last attempt to connect, and return the facts."""
    end = clock.monotonic() + REFUSAL_TIMEOUT
    while True:
        node, facts = facts_of(local, vm)
        if facts.peer.drbd is not None or clock.monotonic() >= end:
            return node, facts
        clock.sleep(POLL_INTERVAL)


def is_behind(node: NodeFacts, vm: VmFacts) -> bool:
    return vm.deaf and overtaken(node, vm) and not shields_from_reset(vm)


def reset_node(call: Call, name: str) -> None:
    call.log(f"{name}: the peer continued without this node: resetting it")
    reset(call.runner, lambda: kernel.is_frozen(name))


def must_disconnect(vm: VmFacts) -> bool:
    """For a frozen disk, that makes the kernel call its fence handler again.

    A failed copy with the newest data must not overwrite a part of the peer's, if only some volumes can be attached.
    """
    is_unused = not (vm.primary or vm.peer_primary)
    return vm.deaf or (vm.has_several_volumes and vm.me.ahead and vm.me.disk in FAILED_DISK and is_unused)


def read_copy(call: Call, local: LocalNode, vm: VmFacts) -> None:
    """Call this before the disk is attached: both nodes act on the markers as soon as they see a disk."""
    volumes = drbd.identifiers(call.runner, vm.name)
    call.write(local.run, Run.UNMET / vm.name, standing(volumes, local.state.has(Var.ARRIVING / vm.name)))
    if vm.me.ahead and vm.me.drbd is None and never_wrote_alone(volumes):
        # power failed between the marker and the first write: the peer must not think that it was overtaken
        call.log(f"{vm.name}: nothing was written here without the other copy")
        markers.drop_ahead(call, local, vm.name)


def attach_only(call: Call, name: str) -> Completed:
    call.log(f"{name}: its disk connects, and gets new options, once the peer's report on its own copy allows that")
    missing = [volume for volume in drbd.volumes(call.runner, name) if not kernel.is_attached(volume)]
    return drbd.attach(call.runner, name, missing) if missing else cut_resync.DONE


def adjust(call: Call, name: str, may_connect: bool, is_primary: bool = False) -> Exit:
    """After a timeout a secondary stays disconnected, and the next tick tries again. A guest cannot wait for that."""
    if (ended := cut_resync.begin_anew(call, name)).status:
        call.error(f"{name}: not attached: the check for a cut resync failed: {ended.status}: {ended.message}")
        connect_only(call, name, may_connect and (is_primary or not ended.timed_out))
    elif (ended := drbd.adjust(call.runner, name) if may_connect else attach_only(call, name)).status:
        call.error(f"{name}: drbdadm {'adjust' if may_connect else 'attach'}: {ended.status}: {ended.message}")
        connect_only(call, name, may_connect and is_primary and ended.status in drbd.TIMED_OUT)
    return Exit.UNAVAILABLE if ended.status else Exit.OK


def connect_only(call: Call, name: str, may_connect: bool) -> None:
    """A guest can use the peer's copy without a disk here."""
    if may_connect:
        drbd.connect(call.runner, name)


def work(call: Call) -> int:
    local = load_node(call)
    if found := kernel.foreign_drbd():
        call.refuse(f"this kernel has {found}, and no disk is attached to it: see kc-status")
        return Exit.UNAVAILABLE
    if call.options.first_copy:
        from kisscluster.cluster.act.first_copy import declare  # a failover does not need it

        return declare(call, local, checked_vm_name(call.options.vm))
    vm = named_vm(call, local)
    with call.locked(Lock.GUEST.of(vm.name)):
        # ask the kernel: the heartbeat's state may be from before DRBD found a split brain
        node, facts = facts_of(local, vm)
        mine = facts.me.drbd
        if call.options.discard_stale and stale_raid.discard(call, local, node, facts):
            if call.dry:  # the checks below would still find the copy stale
                call.runner.announce(f"kc-adjust {vm.name}")
                return Exit.OK
            node, facts = facts_of(local, vm)
        if mine is None and awaits_disk(call, vm.name):
            call.answer(vm=vm.name, adjusted=False)
            return Exit.UNAVAILABLE if is_typed(call) else Exit.AGAIN  # systemd would log a failure at every tick
        behind = is_behind(node, facts)
        if behind and (facts.peer_primary or facts.peer.takeover):
            # no handler waits for a failed disk
            reset_node(call, vm.name)
        may_connect = not must_not_connect(node, facts)
        if may_connect:
            markers.drop_takeover(call, local, vm.name)
        if may_connect and mine is not None and mine.connection == "StandAlone":
            if not may_reconnect(node, facts):
                call.error(f"{vm.name}: its disk must not be connected to the other copy now: see kc-status")
                return Exit.UNSAFE
            agree_with_peer(call, vm.name)
        if not (facts.me.has_disk or facts.primary or (facts.connected and facts.peer.has_disk)):
            read_copy(call, local, facts)
        if not facts.deaf:  # frozen writes must not wait for it
            close_ports(call.runner, local.config)
        if mine is not None and (must_disconnect(facts) or not may_connect):
            drbd.disconnect(call.runner, vm.name)
        if why := attach_refusal(node, facts) or stale_raid.refusal(call, vm.name):
            call.refuse(f"{vm.name}: {why}")
            connect_only(call, vm.name, may_connect)
        status = Exit.UNSAFE if why else adjust(call, vm.name, may_connect, facts.primary)
        if status == Exit.OK and not may_connect and may_reconnect(*facts_of(local, vm)):
            status = adjust(call, vm.name, True)  # kc-failover cannot queue this command while it runs
        # twice: a single refusal may come from a fault of the storage link that removes the address
        if behind and may_connect and all(kernel_refuses(call, vm.name) for _ in range(2)):
            node, facts = wait_for_peer_report(local, vm)
            could_connect = node.links.storage_ip and not node.conflict
            if is_behind(node, facts) and could_connect:
                reset_node(call, vm.name)
        call.answer(vm=vm.name, adjusted=status == Exit.OK)
        return status


DANGER = "it resets this node if a failed disk is frozen and the peer has continued alone. The guests here lose power."
main = Command("kc-adjust", "Bring a guest's DRBD resource up and connect it.", work, arguments, danger=DANGER)
