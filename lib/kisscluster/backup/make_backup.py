"""Make one backup, record it, and delete the old ones."""

import os
from collections.abc import Callable, Iterable

from kisscluster.backup import pruning
from kisscluster.backup.disk_copy import DiskCopy, chosen
from kisscluster.backup.facts import Guest
from kisscluster.backup.masking import masked
from kisscluster.backup.nightly import job_history, last_backup
from kisscluster.backup.nightly.job_failure import NO_BACKUP
from kisscluster.backup.nightly.jobs import find_held, is_damaged
from kisscluster.backup.nightly.last_backup import LOST, NONE, Last
from kisscluster.backup.stopped_guest import StoppedCopy
from kisscluster.backup.store import checksums, saved_definition
from kisscluster.backup.store.contents import Contents, guest_of, labelled
from kisscluster.backup.store.interface import Store
from kisscluster.backup.store.untrusted import NoRoom
from kisscluster.backup.store.writer import DEFAULTS, SMALL, Folder, Pipe, Target, image
from kisscluster.base import clock
from kisscluster.base.cleanup import Undo
from kisscluster.base.cli import Call, error_text
from kisscluster.base.config import Vm
from kisscluster.base.definition_text import ABSENT, skip_mistake
from kisscluster.base.definition_yaml import only_values, read_keys, read_text
from kisscluster.base.exits import Exit, Failure, is_out_of_space
from kisscluster.base.signals import Signalled
from kisscluster.base.state_names import Lock
from kisscluster.cluster.decide.drbd_config import absent_volumes
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor.block_filters import Disk
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES

TRIES = 4  # the peer can lock the store just after we have found it free
Mask = Callable[[str], str]


def definition(
    backup: DiskCopy, target: Target, every: list[Disk], small: Iterable[str], mask: Mask, frozen: bool
) -> str:
    vm, folder = backup.vm, backup.local.config.definitions
    when = clock.format_time(clock.wall(), "%Y-%m-%d %H:%M:%S %z")
    skipped = tuple(disk.number for disk in every if disk not in chosen(vm, every))
    if skipped != vm.backup_skip:
        why = skip_mistake(vm.backup_skip, [disk.number for disk in every])
        backup.call.warn(f"{vm.name}: key backup_skip, value {', '.join(map(str, vm.backup_skip))}: {why}")
    last = max([every[-1].number, *absent_volumes(kernel.resource_file(vm.name))])
    by_number = {disk.number: disk for disk in every}
    places = [by_number.get(number) for number in range(last + 1)]
    # `import` fills the disks in their order, so it ends at a skipped one
    files = {"import": [image(disk, target) if disk else ABSENT for disk in places[: min(skipped, default=None)]]}
    files |= {EXTRA_VOLUMES[SMALL[name]].image_key: [name] for name in small}
    pool = read_keys(f"{folder}/vm/{vm.name}.yml").get("pool")
    sizes = [disk.size if disk else 0 for disk in places]
    remarks = [f"# {target.label}", *([checksums.PROMISE] if target.has_checksums else [])]
    if not frozen and not isinstance(backup, StoppedCopy):  # not in the label: restic gets that before the freeze
        remarks.append(saved_definition.NOT_FROZEN)
    if mask(vm.extra) != vm.extra:
        backup.call.warn(f"{vm.name}: the store is not encrypted, so it gets only a part of `extra`")
    saved = vm._replace(backup_skip=skipped, extra=mask(vm.extra), backup=mask(vm.backup))
    return saved_definition.for_backup(saved, when, target.place, sizes, files, pool, remarks)


def save(backup: DiskCopy, target: Target, mask: Mask) -> bool:
    size = sum(disk.size for disk in chosen(backup.vm, backup.disks()))
    target.begin(size)
    backup.call.progress(f"{backup.vm.name}: preparing its disks for the copy")
    every, volumes, frozen = backup.capture()
    disks = chosen(backup.vm, every)
    small = {name: volumes[number] for name, number in SMALL.items() if number in volumes}
    target.put(f"{backup.vm.name}.yml", definition(backup, target, every, small, mask, frozen).encode())
    common = read_text(f"{backup.local.config.definitions}/defaults.yml")
    if common := only_values(common, mask) if mask is masked else common:
        target.put(DEFAULTS, common.encode())
    for name, data in small.items():
        target.put(name, data)
    before = 0
    for disk in disks:
        backup.send(disk, target, before, size)
        before += disk.size
    backup.call.progress(f"{backup.vm.name}: completing the backup")
    backup.check_unchanged()
    target.finish()
    return frozen


def save_or_undo(backup: DiskCopy, target: Target, where: Store | None) -> bool:
    """Run save(). However it ends, restore the guest's QEMU and remove an incomplete backup."""

    def clean_up(last: str) -> None:
        try:
            backup.clean_up(last)
        finally:  # the guest comes first: a remote store may be slow
            target.undo()

    try:
        target.make()
        with Undo(clean_up), backup.opened():
            return save(backup, target, masked if where and not where.is_encrypted else str)
    except (Failure, OSError) as failure:
        why = backup.abort_reason() or error_text(failure)
        if where and (isinstance(failure, NoRoom) or is_out_of_space(why)):
            why += "; to free space, lower `backups`, and type: kc-backup --prune --all"
        status = getattr(failure, "status", Exit.UNAVAILABLE)
        kind = Signalled if isinstance(failure, Signalled) else Failure
        raise kind(status, f"{backup.vm.name}: {NO_BACKUP}: {why}") from None


def target_of(call: Call, vm: Vm, where: Store | None) -> Target:
    if where is None:
        return Pipe(vm.name) if call.options.target == "-" else Folder(call.options.target, vm.name)
    return where.target(vm.name)


def check_last(backup: DiskCopy, found: Contents, guest: Guest) -> Last | None:
    """Return the record of the last backup if the store still has it. kc-status must not count one that is gone."""
    if not (last := last_backup.in_store(backup.local, backup.vm)):
        return None
    if found.has_last(guest) or (there := Contents(backup.local, found.store).try_reading(on_peer=True)).has_last(
        guest
    ):
        return last
    if not there.errors:
        record(backup, last._replace(guest=last_backup.guest_mark(backup.vm), stop=LOST))
    return None


def record(backup: DiskCopy, last: Last) -> None:
    job_history.write_records(backup.call, backup.local, last.records(backup.vm.name, clock.wall()))


def preview_deletions(call: Call, local: LocalNode, vm: Vm, where: Store, name: str) -> None:
    """For a dry run: print the backups that a new one with this name would push out."""
    found = Contents(local, where).try_reading()
    for error in found.errors:
        call.warn(f"{vm.name}: cannot list the backups that would be deleted: {error}")
    if found.places:
        guest, old = guest_of(local, vm), pruning.Pruning(call, found, where)
        found.add(where, [labelled(name, found.next_label(guest, name, by_hand=not call.options.nightly))])
        old.add(vm, guest, only_by_hand=not call.options.nightly)
        old.delete()


def back_up(backup: DiskCopy, where: Store | None, tries: int = TRIES) -> tuple[str, bool]:
    """Return the backup's location, and whether the file systems were frozen."""
    call, local, vm, target = backup.call, backup.local, backup.vm, None
    try:
        with call.locked(Lock.BACKUP.of(vm.name), 0):
            call.progress(f"{vm.name}: reading the list of backups")
            found, guest = Contents(local, where).read(), guest_of(local, vm)
            last = check_last(backup, found, guest) if where else None
            if last and call.options.nightly and last.stop == backup.stop != NONE and not is_damaged(local, vm):
                record(backup, last)  # the guest was stopped all the time
                if where and find_held(local, vm):  # the cause may be gone
                    pruning.after_backup(call, found, where, vm, guest)
                return last.address, False
            found.await_free_name(vm.name)
            target = target_of(call, vm, where)
            label = found.next_label(guest, target.name, by_hand=not call.options.nightly)
            target.label = str(label)
            frozen = save_or_undo(backup, target, where)
            if where:
                name, mark = os.path.basename(target.made), last_backup.guest_mark(vm)
                last = Last(int(clock.wall()), target.made, name, label.serial, label.pair, mark, backup.stop)
                last = last._replace(earlier=label.earlier)
                record(backup, last)
                where.remember_mount()
                found.add(where, [labelled(name, label)])
                call.progress(f"{vm.name}: pruning old backups")
                pruning.after_backup(call, found, where, vm, guest._replace(last=last))
    except Failure:
        may_retry = target and target.was_locked and tries > 1
        if where is None or not may_retry:
            raise
        call.progress(f"{vm.name}: waiting for the store's lock")
        where.wait_until_free(lambda why: call.log(f"{vm.name}: waiting: {why}"))
        return back_up(backup, where, tries - 1)
    return target.made, frozen
