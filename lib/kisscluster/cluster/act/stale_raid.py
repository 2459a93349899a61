"""No copy is attached from a software RAID that has gone back (docs/dev/data-safety.md, "A late disk")."""

from contextlib import suppress

from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import ME
from kisscluster.base.state import system_path
from kisscluster.base.state_names import Run, Var
from kisscluster.cluster.act import drbd, markers
from kisscluster.cluster.decide.drbd_state import FAILED_DISK
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.raid_record import Record, discard_refusal, next_record, stale_members
from kisscluster.cluster.observe import kernel, software_raid
from kisscluster.cluster.observe.state_files import LocalNode


def record_members(call: Call, local: LocalNode) -> None:
    """An array below an attached copy has its newest data."""
    if not software_raid.exists() or local.run.has(Run.WRONG / "state"):  # do not recreate a missing folder
        return
    for name, state in kernel.read().items():
        if state.disk not in FAILED_DISK and (in_sync := software_raid.members_below(kernel.volumes(name))):
            call.write(local.state, Var.RAID / name, str(Record(in_sync)))


def refusal(call: Call, name: str) -> str:
    """Call this before the disks are attached, once they exist."""
    record = Record.parse(call.state.read(Var.RAID / name))
    if not record.good or ((state := kernel.read().get(name)) and state.disk not in FAILED_DISK):
        return ""
    in_sync = _members(call, name)
    with suppress(OSError):  # a full disk has its own alarm
        call.write(call.state, Var.RAID / name, str(next_record(record, in_sync)))
    if not stale_members(record, in_sync):
        return ""
    from kisscluster.base.problem import problem  # a healthy node never needs the catalogue

    alarm = problem("disk:stale", name, node=ME)
    return f"{alarm.full_text}: {alarm.command}"


def discard(call: Call, local: LocalNode, node: NodeFacts, vm: VmFacts) -> bool:
    """Have all of a stale copy resynced, or return False. The record changes last, so a killed run leaves it stale."""
    if not refusal(call, vm.name):
        call.log(f"{vm.name}: its copy on this node is not stale, and is kept")
        return False
    if why := discard_refusal(node, vm):
        raise Failure(Exit.UNSAFE, f"{vm.name}: its stale copy is kept: {why}")
    call.log(f"{vm.name}: discarding its stale copy: all of it is resynced from the peer")
    drbd.invalidate(call.runner, vm.name).checked(f"{vm.name}: drbdadm invalidate")
    markers.drop_ahead(call, local, vm.name)
    call.write(local.state, Var.RAID / vm.name, str(Record(_members(call, vm.name))))
    return True


def _members(call: Call, name: str) -> frozenset[str]:
    return software_raid.members_below(map(system_path, drbd.backing_disks(call.runner, name)))
