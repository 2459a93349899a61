"""Which guest a backup may be written to, and how a restored guest takes over its earlier backups."""

import os
import shlex
from operator import itemgetter

from kisscluster.backup.facts import Backup
from kisscluster.backup.nightly import job_history, last_backup
from kisscluster.backup.nightly.last_backup import Last
from kisscluster.backup.pair_id import pair_id
from kisscluster.backup.policy import policy_of
from kisscluster.backup.retention import surplus
from kisscluster.backup.stopped_rules import stop_mark
from kisscluster.backup.store.contents import Contents, former_names, guest_of, labelled, opened
from kisscluster.backup.store.find_backup import Chosen
from kisscluster.backup.store.label import pair_name
from kisscluster.backup.store.names import moment
from kisscluster.backup.store.saved_definition import Saved
from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm, vm_names
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Flags
from kisscluster.cluster.arguments import checked_vm_name
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, read_flag
from kisscluster.hypervisor.hardware import uuid_of


def _again(chosen: Chosen, name: str) -> str:
    return shlex.join(["kc-restore", str(chosen.source), "--as", name])


def guest_for(local: LocalNode, chosen: Chosen, saved: Saved, typed: str | None) -> tuple[str, bool]:
    """Return the guest's name, and whether it is a clone. `typed`: the name after --as.

    Only the pair's own files can prove that a guest was renamed; the backup is untrusted.
    """
    holders = {vm.name: vm for vm in known_vms(local)[0] if uuid_of(vm) == saved.uuid}
    if typed:
        given_up = {name for vm in holders.values() for name in former_names(local, vm)} - {*vm_names(local.config)}
        return checked_vm_name(typed), typed in given_up or typed not in (saved.vm, *holders)
    if chosen.guest or not holders or saved.vm in holders:
        return chosen.guest or saved.vm, False
    vm = next(iter(holders.values()))
    if saved.vm in former_names(local, vm) and saved.vm not in vm_names(local.config):
        return vm.name, False
    why = f"that is the guest {vm.name}. To overwrite its disks: {_again(chosen, vm.name)}"
    raise Failure(Exit.UNSAFE, f"{saved.file}: key identity, value {saved.identity!r}: {why}")


def check_owner(local: LocalNode, chosen: Chosen, saved: Saved, vm: Vm, typed: str | None, interrupted: bool) -> None:
    """Raise Failure unless the backup may overwrite this guest. Another guest's backup needs --as."""
    why = _why_foreign(local, chosen, saved, vm, interrupted)
    if why and not typed:
        advice = f"To have both, add --as with a new name. To overwrite this {vm.name}: {_again(chosen, vm.name)}"
        raise Failure(Exit.UNSAFE, f"{saved.file}: {why}. {advice}")
    was_renamed = saved.uuid == uuid_of(vm) or saved.vm in former_names(local, vm)
    needs_name = bool(why) if saved.vm == vm.name else was_renamed
    if typed and not (needs_name or interrupted):
        raise Failure(Exit.USAGE, f"--as {vm.name}: that guest exists: expected a new name, or no --as")


def _why_foreign(local: LocalNode, chosen: Chosen, saved: Saved, vm: Vm, interrupted: bool) -> str:
    if saved.uuid != uuid_of(vm):
        return f"key identity, value {saved.identity!r}: expected {vm.identity or vm.name}: that is another guest"
    pair, last = pair_id(local), last_backup.of(local, vm)
    if chosen.guest == vm.name or not saved.label or saved.label.pair == pair:
        return ""
    if last and last.pair == saved.label.pair and last.serial >= saved.label.serial:
        return ""
    is_being_created = interrupted and not last
    return "" if is_being_created else f"it was made by another pair, {pair_name(saved.label.pair)}"


def adopt(call: Call, local: LocalNode, vm: Vm, address: str, saved: Saved, was_nightly: bool) -> None:
    """Let the guest's history include that of the backup at `address`. Its next label passes that on.

    Without a store the record raises an alarm, so it is written only if the guest was backed up regularly.
    """
    policy, guest, label = policy_of(local.config, vm), guest_of(local, vm), saved.label
    if guest.last and not (label and label.uuid == guest.uuid and label.pair != pair_id(local)):
        return
    found = Contents(local, opened(local, policy.store) if policy.store else None)
    found.try_reading().try_reading(on_peer=True)
    history = found.history(guest, label.pair if label else "")
    name, now = os.path.basename(address), clock.wall()
    restored = labelled(name, label) if label else Backup(name, vm.name, moment(name), moment(name))
    if not (history or was_nightly or guest.last):
        return
    if label and label.uuid == guest.uuid and not any(backup.serial >= label.serial for backup in history):
        history.append(restored)  # it is in another store
    newest, last = (history or [restored])[-1], guest.last
    earlier = found.catalogue.pairs_of(guest) | dict(newest.earlier) | {newest.pair: newest.serial}
    if not last or last.serial < newest.serial:
        place = found.address(newest) if newest.name in found.places else address
        mark = last_backup.guest_mark(vm)
        last = Last(min(newest.date, int(now)), place, newest.name, newest.serial, newest.pair, mark)
    skipped = ("", last.pair, found.catalogue.pair)
    pairs = [(pair, int(serial)) for pair, serial in earlier.items() if pair not in skipped]
    last = last._replace(earlier=tuple(sorted(pairs, key=itemgetter(1))))
    if last != guest.last:
        job_history.write_records(call, local, last.records(vm.name, now))
    if old := surplus([backup for backup in history if not backup.protected], policy, now):
        loss = f"this pair does not keep {len(old)} of the {len(history)} backups of {vm.name}"
        call.warn(f"{loss}: to keep them, set `backups` or `backup_keep` now")


def note_unchanged(call: Call, local: LocalNode, vm: Vm, saved: Saved) -> None:
    """A guest that stays stopped with the data of its last backup needs no new one."""
    last, label = last_backup.in_store(local, vm), saved.label
    if not last or not label or not read_flag(local, Flags.STOPPED / vm.name).yes:
        return
    is_whole = set(kernel.sizes(vm.name)) <= {*saved.planned, *vm.backup_skip}
    if is_whole and (last.pair, last.serial) == (label.pair, label.serial):
        job_history.write_records(call, local, last._replace(stop=stop_mark(local, vm)).records(vm.name, clock.wall()))
