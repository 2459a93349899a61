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
from kisscluster.cluster.decide.sync_marks import is_newer, is_replaced, may_lack_ahead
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


def mark_failed_disks(call: Call, name: str, disks: dict[str, Drbd]) -> None:
    """kc-failover has ended before a shutdown stops the guests. A disk may fail meanwhile, on either node."""
    with suppress(Failure, OSError):  # the disk must become secondary all the same
        local = load_node(call)
        unmarked = set(vm_names(local.config)).difference(local.state.names(Var.AHEAD))
        for other, disk in disks.items():
            if other == name and is_replaced(disk):
                drop_ahead(call, local, name)
            is_in_doubt = other in unmarked and may_lack_ahead(disk, call.run.has(Run.YIELDS / other))
            if is_in_doubt and is_newer(disk, drbd.identifiers(call.runner, other)):
                set_ahead(call, local, other)


def work(call: Call) -> int:
    name = checked_vm_name(call.options.vm)
    end = clock.monotonic() + call.timeout
    with call.locked(Lock.GUEST.of(name)):
        if call.options.orphan and not is_orphan(call):
            call.refuse(f"{name}: not demoted: its disk is not an unused primary")
            call.answer(vm=name, demoted=False)
            return Exit.NO
        disks = kernel.read()
        if call.run.has(Run.LEAVING):
            mark_failed_disks(call, name, disks)
        elif name in disks and disks[name].waiting:  # a call of a peer that did not listen first confirms its writes
            mark_failed_disks(call, name, {name: disks[name]})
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
