"""kc-backup: copy the disks of a running guest to the store, a folder or a pipe."""

import argparse
import os
import shlex
import signal
from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property

from kisscluster.backup import pruning
from kisscluster.backup.live_guest import LiveGuest, read_extra_volumes
from kisscluster.backup.retention import policy_of
from kisscluster.backup.store import checksums, saved_definition
from kisscluster.backup.store.find_backup import store_of
from kisscluster.backup.store.interface import Store
from kisscluster.backup.store.writer import DEFAULTS, SMALL, Folder, Pipe, Target, image
from kisscluster.backup.throttle import Pace
from kisscluster.base import clock
from kisscluster.base.cleanup import Undo
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.config import Vm
from kisscluster.base.definition_text import skip_mistake
from kisscluster.base.definition_yaml import read_keys, read_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.scratch import leaves_room
from kisscluster.base.signals import fail_by_signals
from kisscluster.cluster.api import (
    checked_vm_name,
    kernel,
    known_vms,
    load_node,
    named_vm,
    thaw,
    unit_option,
    vm_argument,
)
from kisscluster.hypervisor import block_filters
from kisscluster.hypervisor.block_filters import Disk, PausedGuest
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES
from kisscluster.hypervisor.qmp import Qmp
from kisscluster.toolkit.guest_socket import socket_of

POLL_INTERVAL = 0.5
BUSY_TIMEOUT = 120.0  # seconds that QEMU may be unresponsive while it copies
FULL = 16 << 20  # free bytes below which a folder counts as full
LOST = "Permission denied"  # QEMU's error after it failed to save overwritten data
TRIES = 4  # the peer can lock the store just after we have found it free
THAW_TIMEOUT = 30.0  # seconds that one run of kc-thaw@VM.service waits for the agent


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    where = "create the backup in this folder, or - for stdout (default: the configured store)"
    parser.add_argument("target", metavar="FOLDER", nargs="?", help=where)
    parser.add_argument("--speed", type=_speed, default=0, metavar="MIB", help="read at most MIB MiB per second")
    space = "folder for the data that the guest overwrites during the backup (default /var/tmp)"
    parser.add_argument("--scratch", default="/var/tmp", metavar="FOLDER", help=space)
    unit_option(parser, "--thaw")
    unit_option(parser, "--prune")


def _speed(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text}: expected MiB per second, or 0")
    return int(text)


class Backup(LiveGuest):
    pace = Pace(0.0, 0.0)
    next_check = 0.0

    @cached_property
    def nightly_bytes(self) -> int:
        """The size of all disks that the pair backs up. After a failover one node has to read them all."""
        total = 0
        for vm in known_vms(self.local)[0]:
            if policy_of(self.local.config, vm).store:
                with suppress(OSError):
                    total += sum(size for disk, size in kernel.sizes(vm.name).items() if disk not in vm.backup_skip)
        return total

    def send(self, disk: Disk, target: Target, before: int, total: int) -> None:
        """Copy one disk. `before`: bytes already copied; `total`: bytes of all disks."""
        with target.receive(disk, self.socket) as receiver:
            with self.qmp() as qmp:
                block_filters.copy(qmp, disk, self.socket, self.call.options.speed << 20)
                self.pace = Pace(clock.monotonic(), block_filters.io_wait(qmp))
            ended = False
            while not ended:
                receiver.wait(POLL_INTERVAL)
                done, ended, error = self.poll(disk)
                self.call.draw(f"{self.vm.name}: {(before + done) * 100 // max(1, total)} % of {total >> 20} MiB")
                if folder := nearly_full(self.local.state.root, target.where, self.call.options.scratch):
                    raise Failure(Exit.UNAVAILABLE, f"{folder}: almost full: the rest is reserved for this node")
            if error:
                here = f"{self.call.options.target or os.path.dirname(target.made)}: {error}"
                raise Failure(Exit.UNAVAILABLE, explain_lost(self.call.options.scratch) if error == LOST else here)
            receiver.finish(self.check_abort)
            with self.qmp() as qmp:
                block_filters.finish_copy(qmp, disk)
        self.remove_socket()

    def check_abort(self, _: int) -> None:
        """For the progress of a step that can take hours, and during which the guest cannot migrate."""
        if clock.monotonic() >= self.next_check:
            self.next_check = clock.monotonic() + POLL_INTERVAL
            if why := self.abort_reason():
                raise Failure(Exit.AGAIN, why)

    def poll(self, disk: Disk) -> tuple[int, bool, str]:
        """Return block_filters.read_progress(). Retry while QEMU is busy: the copy is still valid then."""
        end = clock.monotonic() + BUSY_TIMEOUT
        while True:
            if why := self.abort_reason():
                raise Failure(Exit.AGAIN, why)
            try:
                with self.qmp() as qmp:
                    done, ended, error = block_filters.read_progress(qmp, disk)
                    self.throttle(qmp, disk, done)
                    return done, ended, error
            except Failure as failure:
                if failure.status != Exit.UNAVAILABLE or clock.monotonic() > end:
                    raise
            clock.sleep(POLL_INTERVAL)

    def throttle(self, qmp: Qmp, disk: Disk, done: int) -> None:
        """Pause the copy while the guest waits for its disks, unless --speed was given."""
        if self.call.options.speed:
            return
        share = done / max(self.nightly_bytes, disk.size)
        self.pace = self.pace.after(clock.monotonic(), block_filters.io_wait(qmp), share)
        block_filters.pause(qmp, disk, bool(self.pace.until))


def explain_lost(scratch: str) -> str:
    """Explain LOST: QEMU reports the same error for a full and for a slow folder."""
    space = os.statvfs(scratch)
    if space.f_bavail * space.f_frsize < FULL:
        return f"the data that the guest overwrote could not be saved in {scratch}: it is full"
    late = f"the data that the guest overwrote could not be saved within {block_filters.COPY_TIMEOUT} s"
    return f"{late}: its disk or {scratch} is too slow, or has failed"


def nearly_full(own: str, *folders: str) -> str:
    """Return a folder that is filling the file system of `own`. A node needs free space there for a failover."""
    if leaves_room(os.statvfs(own)):
        return ""
    return next((one for one in folders if one and os.stat(one).st_dev == os.stat(own).st_dev), "")


def chosen(vm: Vm, disks: list[Disk]) -> list[Disk]:
    """Return the disks to back up. A wrong number in `backup_skip` must not stop the guest's backups."""
    return [disk for disk in disks if disk.number not in vm.backup_skip] or disks


def definition(backup: Backup, target: Target, every: list[Disk], small: Iterable[str]) -> str:
    vm, folder = backup.vm, backup.local.config.definitions
    when = clock.format_time(clock.wall(), "%Y-%m-%d %H:%M:%S %z")
    skipped = tuple(disk.number for disk in every if disk not in chosen(vm, every))
    if skipped != vm.backup_skip:
        why = skip_mistake(vm.backup_skip, len(every))
        backup.call.log(f"warning: {vm.name}: key backup_skip, value {', '.join(map(str, vm.backup_skip))}: {why}")
    # `import` fills the disks in their order, so it ends at a gap
    files = {"import": [image(disk, target) for disk in every[: min(skipped, default=None)]]}
    files |= {EXTRA_VOLUMES[SMALL[name]].image_key: [name] for name in small}
    defaults = read_keys(f"{folder}/defaults.yml")
    pool = read_keys(f"{folder}/vm/{vm.name}.yml").get("pool")
    sizes = [disk.size for disk in every]
    remarks = [checksums.PROMISE] if target.has_checksums else []
    saved = vm._replace(backup_skip=skipped)
    return saved_definition.for_backup(saved, when, target.place, sizes, files, defaults, pool, remarks)


def save(backup: Backup, target: Target) -> bool:
    def attach(guest: PausedGuest, disks: list[Disk]) -> None:
        block_filters.attach_backup(guest, chosen(backup.vm, disks), backup.call.options.scratch)

    with backup.qmp() as qmp:
        size = sum(disk.size for disk in chosen(backup.vm, block_filters.disks(qmp)))
    target.begin(size)
    every, frozen = backup.begin(attach, thaw.COPYING)
    disks, volumes = chosen(backup.vm, every), read_extra_volumes(backup.vm)
    small = {name: volumes[number] for name, number in SMALL.items() if number in volumes}
    target.put(f"{backup.vm.name}.yml", definition(backup, target, every, small).encode())
    if common := read_text(f"{backup.local.config.definitions}/defaults.yml"):
        target.put(DEFAULTS, common.encode())
    for name, data in small.items():
        target.put(name, data)
    before = 0
    for disk in disks:
        backup.send(disk, target, before, size)
        before += disk.size
    target.finish()
    return frozen


def save_or_undo(backup: Backup, target: Target) -> bool:
    """Run save(). However it ends, restore the guest's QEMU and remove an incomplete backup."""
    target.make()

    def clean_up(last: str) -> None:
        try:
            backup.clean_up(last)
        finally:  # the guest comes first: a remote store may be slow
            target.undo()

    try:
        with Undo(clean_up):
            return save(backup, target)
    except (Failure, OSError) as failure:
        backup.call.draw("")
        why = backup.abort_reason() or error_text(failure)
        status = getattr(failure, "status", Exit.UNAVAILABLE)
        raise Failure(status, f"{backup.vm.name}: no backup: {why}") from None


def target_of(call: Call, vm: Vm, where: Store | None) -> Target:
    if where is None:
        return Pipe(vm.name) if call.options.target == "-" else Folder(call.options.target, vm.name)
    return where.target(vm.name)


def back_up(backup: Backup, where: Store | None, tries: int = TRIES) -> tuple[str, bool]:
    """Return the backup's location, and whether the file systems were frozen."""
    call, vm = backup.call, backup.vm
    target = target_of(call, vm, where)
    try:
        with call.locked(f"lock/{vm.name}:backup", 0):
            frozen = save_or_undo(backup, target)
            call.draw("")
            if where:
                pruning.after_backup(call, backup.local, where, vm, target.made)
    except Failure:
        may_retry = target.was_locked and tries > 1
        if where is None or not may_retry:
            raise
        where.wait_until_free(lambda why: call.log(f"{vm.name}: waiting: {why}"))
        return back_up(backup, where, tries - 1)
    return target.made, frozen


def thaw_service(call: Call, name: str) -> int:
    """kc-thaw@VM.service: undo what a backup or snapshot left in a guest."""
    if not call.runner.announce(f"kc-backup --thaw {name}"):
        return Exit.OK
    try:
        if thaw.is_left_changed(call.run, name):  # first: the agent of a paused guest does not answer
            local = load_node(call)
            with call.locked(f"lock/{name}:backup", 0):
                LiveGuest(call, local, named_vm(call, local)).clean_up("")
            thaw.report(call, f"{name}: cleaned up after a backup or snapshot that was killed")
    finally:
        thaw.rescue(call, name, THAW_TIMEOUT)
    return Exit.OK


def work(call: Call) -> int:
    if call.options.thaw:
        return thaw_service(call, checked_vm_name(call.options.vm))
    options, local = call.options, load_node(call)
    vm = named_vm(call, local)
    backup = Backup(call, local, vm)
    if not os.path.isdir(options.scratch):
        raise Failure(Exit.USAGE, f"--scratch {options.scratch}: expected an existing folder")
    where = None
    if options.target is None:
        where = store_of(local, vm, f"expected a folder: kc-backup {vm.name} FOLDER")
    if options.prune and where:
        if call.runner.announce(f"kc-backup --prune {vm.name}"):
            fail_by_signals()
            pruning.prune(call, local, where, vm)
        return Exit.OK
    target = target_of(call, vm, where)
    with socket_of(call, "qmp"), backup.qmp() as qmp:  # fails unless the guest runs here
        disks = chosen(vm, block_filters.disks(qmp))
    for line in dict.fromkeys(shlex.join(one) for disk in disks for one in target.commands(disk, backup.socket)):
        call.runner.announce(line)
    if call.dry:
        return Exit.OK
    fail_by_signals()
    for stop in (signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU):
        signal.signal(stop, signal.SIG_IGN)  # a suspended kc-backup would block the guest
    made, frozen = back_up(backup, where)
    if options.target != "-":
        call.answer(vm=vm.name, backup=made, at_rest=frozen)
    return Exit.OK


main = Command("kc-backup", "Back up a guest while it runs.", work, arguments, timeout=86400)
