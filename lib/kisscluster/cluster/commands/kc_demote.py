"""kc-demote: make a guest's disk secondary. This succeeds only when no process holds the disk open."""

import argparse
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.config import vm_names
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.cluster.act import drbd
from kisscluster.cluster.act.disk_role import demote
from kisscluster.cluster.act.markers import drop_ahead, set_ahead
from kisscluster.cluster.arguments import checked_vm_name, load_node, named_vm, unit_option, vm_argument
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.plan import orphan
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.decide.sync_marks import is_replaced
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import facts_of


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    unit_option(parser, "--orphan")


def is_orphan(call: Call) -> bool:
    """Check again: a guest may have started on the disk since the job was queued."""
    local = load_node(call)
    node, facts = facts_of(local, named_vm(call, local))
    return orphan(decide(node), node, facts)


def has_own_writes(call: Call, name: str) -> bool:
    """Unlike drbd.has_diverged, False if that is unknown."""
    return any(previous for _, previous in drbd.identifiers(call.runner, name))


def mark_confirmed_writes(call: Call, name: str) -> None:
    """A frozen disk confirms its waiting writes when a rebooted peer calls, and connects only at the next attempt."""
    disk = kernel.read().get(name)
    is_frozen_alone = disk is not None and disk.waiting and (disk.disk, disk.peer_disk) == ("UpToDate", "DUnknown")
    if is_frozen_alone and has_own_writes(call, name):
        with suppress(Failure, OSError):  # the disk must become secondary all the same
            set_ahead(call, load_node(call), name)


def is_newer(call: Call, name: str, disk: Drbd) -> bool:
    """This copy has writes that the peer's lacks. The peer may have gone off since its disk failed."""
    if disk.connected:
        return disk.serves_peer and (disk.only_copy or has_own_writes(call, name))
    # The source of a refused resync has the same identifiers, but it knows the peer's copy as Inconsistent
    is_alone = (disk.disk, disk.peer_disk) == ("UpToDate", "DUnknown")
    return is_alone and not call.run.has(Run.YIELDS / name) and has_own_writes(call, name)


def mark_failed_disks(call: Call, name: str) -> None:
    """kc-failover has ended before a shutdown stops the guests. A disk may fail meanwhile, on either node."""
    with suppress(Failure, OSError):  # the disk must become secondary all the same
        local = load_node(call)
        unmarked = set(vm_names(local.config)).difference(local.state.names(Var.AHEAD))
        for other, disk in kernel.read().items():
            if other == name and is_replaced(disk):
                drop_ahead(call, local, name)
            elif other in unmarked and is_newer(call, other, disk):
                set_ahead(call, local, other)


def work(call: Call) -> int:
    name = checked_vm_name(call.options.vm)
    end = clock.monotonic() + call.timeout
    with call.locked(Lock.GUEST.of(name)):
        if call.options.orphan and not is_orphan(call):
            call.refuse(f"{name}: not demoted: its disk is not an unused primary")
            call.answer(vm=name, demoted=False)
            return Exit.NO
        mark_confirmed_writes(call, name)
        if call.run.has(Run.LEAVING):
            mark_failed_disks(call, name)
        ended = demote(call, name, end)
        is_down = ended.status == drbd.NOT_UP and name not in kernel.read()
        if ended.status and not is_down:
            call.error(f"{name}: drbdadm secondary: {ended.status}: {ended.message}")
            call.answer(vm=name, demoted=False)
            return Exit.TIMEOUT if ended.status in (drbd.REFUSED, Exit.TIMEOUT) else Exit.UNAVAILABLE
        is_leaving = call.run.has(Run.LEAVING)
        if is_leaving:  # a QEMU that has failed leaves this file, and a shutdown runs no tick to remove it
            call.remove(call.run, Run.RUNNING / name)
        call.answer(vm=name, demoted=True)
        call.wake("failover")
    if is_leaving and not call.dry:
        from kisscluster.cluster.migration.leaving import hand_over  # only a shutdown needs it

        hand_over(call, end - clock.monotonic())
    return Exit.OK


main = Command("kc-demote", "Make a guest's disk secondary on this node.", work, arguments)
