"""One restore: in place, as a new guest, or under another name."""

import os
import shlex
import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from functools import partial

from kisscluster.backup import boot_hardware, chosen_disks
from kisscluster.backup.empty_guest import create_empty
from kisscluster.backup.new_definition import NewDefinition, wider_retention
from kisscluster.backup.overwrite_disks import await_flag, check_allowed, rewriting, storable, warn_without_generation
from kisscluster.backup.pair.guest_list import Member
from kisscluster.backup.restore_fit import describe, misfits, missing
from kisscluster.backup.restore_owner import adopt, check_owner, guest_for, note_unchanged
from kisscluster.backup.store.find_backup import Chosen, definition_of, offering
from kisscluster.backup.store.reader import Found
from kisscluster.backup.store.untrusted import BadFile
from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.config import Vm, vm_names
from kisscluster.base.confirmation import await_yes, confirm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state import printable
from kisscluster.base.state_names import Flags, Lock
from kisscluster.base.systemd import unit
from kisscluster.cluster.act.flags import set_flag
from kisscluster.cluster.act.starting import start_guest
from kisscluster.cluster.decide.drbd_config import absent_volumes
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.last_good_config import good_vm, known_vms
from kisscluster.cluster.observe.state_files import LocalNode, facts_of, read_flag
from kisscluster.cluster.peer_ssh import addresses, ask_peer
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES, volume_name
from kisscluster.toolkit.peer_lock import peer_lock

START_TIMEOUT = 60.0  # for the guest's start and for short commands; the restore itself may take days
PEER_LOCK_TIMEOUT = 10  # for a restore that began on the peer at the same moment to give up
SINGLE_DISKS_SINCE = "0.11"


class Restore:
    """One restore. `of`: the guest in the backup; `name`: the guest to write; `is_clone`: a clone by --as.

    `member`: what the saved pair has about the guest, while kc-restore --all is not finished.
    `disks`: the volumes of --disk, if any; `planned`: the least size of each image that is read.
    """

    def __init__(self, call: Call, local: LocalNode, chosen: Chosen, member: Member | None = None) -> None:
        self.chosen, self.member = chosen, member
        self.call, self.local, self.backup, self.older = call, local, chosen.source, chosen.older
        self.disks = set[int](call.options.disk)
        with offering(self.older, chosen_disks.options(self.disks)):
            self.saved = definition_of(self.backup)
        self.planned = {one: size for one, size in self.saved.planned.items() if one in self.disks or not self.disks}
        self.of = self.saved.vm
        self.name, self.is_clone = guest_for(local, chosen, self.saved, call.options.name)
        # docs/guests.md, "Clone": virt-sysprep changes the images in the current folder
        self.backup.may_be_edited = self.is_clone and call.options.backup == "."
        self.again = self.command(self.disks)
        if call.options.fetch and not self.backup.is_archive:
            raise Failure(Exit.USAGE, f"--fetch: {self.backup} is a folder: copy it to a local disk, and restore that")
        self.progress, self.end = ("", 0), 0.0
        self.definition = NewDefinition(local.config, self.name, self.saved, self.is_clone)
        self.file = self.definition.file

    def command(self, disks: Collection[int]) -> str:
        options, words = self.call.options, ["kc-restore", *chosen_disks.options(disks), str(self.backup)]
        if self.name != self.of or options.name:
            words += ["--as", self.name]
        given = {"--yes": options.yes, "--any-hardware": options.any_hardware, "--fetch": options.fetch}
        words += [option for option in given if given[option]]
        return shlex.join(words + (["--scratch", options.scratch] if options.scratch else []))

    @property
    def interrupted(self) -> bool:
        """This repeats a restore of the same disks, so their loss was confirmed already."""
        mark = read_flag(self.local, Flags.UNFINISHED / self.name)
        command = mark.text.partition(" ")[2]
        is_restore = command.partition(" ")[0] == "kc-restore"
        return mark.yes and is_restore and chosen_disks.of_command(command) == self.disks

    def draw(self, what: str, total: int, done: int) -> None:
        """A terabyte can take days, so the time limit begins anew with each step forward."""
        if (what, done) != self.progress:
            self.progress, self.end = (what, done), clock.monotonic() + self.call.timeout
        elif clock.monotonic() > self.end:
            raise Failure(Exit.TIMEOUT, f"{self.name}: {what}: no progress for {self.call.timeout:g} s (--timeout)")
        self.call.progress(f"{self.name}: {what}", done, total)

    def read(self) -> Found:
        limits = {volume: size for volume, size in self.saved.max_sizes.items() if volume in self.planned}
        self.backup.leave_out({volume: size for volume, size in self.saved.max_sizes.items() if volume not in limits})
        total = sum(size for volume, size in limits.items() if volume not in EXTRA_VOLUMES)
        with offering(self.older, chosen_disks.options(self.disks)):
            found = self.backup.read(limits, partial(self.draw, "checking the backup", total), self.call.options.fetch)
            if absent := missing(self.planned, found.sizes):
                raise BadFile(f"{self.backup}: incomplete backup: {', '.join(absent)}: missing or short")
        for line in self.backup.warnings:
            self.call.warn(line)
        return found

    def ask(self, vm: Vm) -> None:
        """Show what will be lost; raise Failure unless the administrator confirms."""
        node, facts = facts_of(self.local, vm)
        config, images, there = self.local.config, self.planned, kernel.sizes(vm.name)
        if self.disks:
            what = " and ".join(map(volume_name, sorted(self.disks)))
            lines = [f"{vm.name}: only {what} will be as at {self.saved.when}. Later writes there will be lost."]
        else:
            lines = [f"{vm.name} will be as it was at {self.saved.when}. What was written since then will be lost."]
        lines.append(f"  from {self.backup}")
        lines += [f"  {line}" for line in describe(images, there, self.saved.planned.keys() - images.keys())]
        lines += [f"  disk {number}: not restored, because it was removed" for number in removed_since(vm.name, images)]
        since = self.call.runner.query("systemctl", "show", "-P", "InactiveEnterTimestamp", unit("vm", vm.name)).stdout
        if facts.me.running:
            lines.append(f"It runs on {config.me.name} now, and will be shut down.")
        elif node.alive and facts.peer.running:
            lines.append(f"It runs on {config.peer.name} now, and will be shut down.")
        elif since.strip():
            lines.append(f"It ran here until {since.strip()}.")
        asks = not (self.call.options.yes or self.call.dry)
        if asks and not sys.stdin.isatty():
            raise Failure(Exit.UNSAFE, "\n".join([*lines, "add --yes to confirm"]))
        if asks or not self.call.options.quiet:
            print(printable("\n".join(lines)), file=sys.stderr)
        if asks:
            await_yes()

    def create(self, found: Found) -> None:
        """Create the guest with empty disks. The flag `unfinished` keeps it down until they are written."""
        call, local, mark = self.call, self.local, Flags.UNFINISHED / self.name
        mine = set_flag(call, local, mark, True, f"{local.config.me.name} {storable(self.again, self.planned)}")
        try:
            await_flag(call, local, self.name, mine)
            was_stopped = self.member is not None and not self.member.runs
            stays = self.is_clone or was_stopped or bool(self.definition.lacking())
            if read_flag(local, Flags.STOPPED / self.name).yes != stays:  # may be left from an earlier guest
                set_flag(call, local, Flags.STOPPED / self.name, stays)
            if not call.dry:
                self.definition.write(call, str(self.backup), found.defaults, self.retention())
            call.progress(f"{self.name}: kc-configure creates and zeroes its disks")
            printed = create_empty(call, self.name)
            if not call.dry and self.name not in vm_names(local.config):
                why = printed or "are both nodes on? run kc-configure for details"
                why += f"\ncorrect that, and run again: {self.again}"
                raise Failure(Exit.UNAVAILABLE, f"{self.name}: could not be created from {self.file}:\n{why}")
        finally:
            # While its definition exists, any kc-configure creates the guest. It must not start on empty disks.
            if self.name not in vm_names(local.config) and not os.path.exists(self.file):
                set_flag(call, local, mark, False)

    def retention(self) -> dict[str, object]:
        old, config = self.member, self.local.config
        if not old:
            return {} if self.is_clone else self.definition.retired_retention()
        keys = wider_retention(old.backups, old.backup_keep, config.backups, config.backup_keep)
        times = old.backup_at.split()
        return keys | ({"backup_at": times} if len(times) > max(1, len(config.backup_at)) else {})

    def adopt(self) -> None:
        was_nightly = self.member is not None or (self.saved.label is not None and not self.saved.label.by_hand)
        adopt(self.call, self.local, good_vm(self.local, self.name), str(self.backup), self.saved, was_nightly)

    def check_hardware(self, vm: Vm) -> None:
        """If only further disks are restored, the guest keeps today's system, which needs today's hardware."""
        has_system = not self.disks or self.disks & {0, *EXTRA_VOLUMES}
        if has_system and not self.call.options.any_hardware:
            had = self.saved.in_effect(boot_hardware.KEYS)
            boot_hardware.check_hardware(self.local.config, vm, had, "backup", self.again)

    def half_written(self, chosen: Collection[int], written: Collection[int], volumes: Collection[int]) -> str:
        """Why an interrupted command needs more of the guest's `volumes` than the `written` ones, if it does."""
        begun = chosen_disks.begun(read_flag(self.local, Flags.UNFINISHED / self.name), str(self.backup), volumes)
        return chosen_disks.refusal(state_files.vm_facts(self.local, self.name, ""), chosen, begun.difference(written))

    def check_fit(self, vm: Vm, images: dict[int, int]) -> None:
        """Raise Failure unless these images fit, and leave no disk half written."""
        there, removed = kernel.sizes(vm.name), removed_since(vm.name, images)
        wanted = {number: size for number, size in images.items() if number not in removed}
        if problems := misfits(wanted, there):
            fitting = {number for number, size in wanted.items() if size <= there.get(number, -1)}
            if 0 not in fitting:  # today's system needs today's boot entries and TPM keys
                fitting -= EXTRA_VOLUMES.keys()
            if fitting and not self.half_written(fitting, fitting, there):
                problems.append(f"to restore only what fits: {self.command(fitting)}")
            raise Failure(Exit.CONFIG, "\n".join(f"{vm.name}: {line}" for line in problems))
        if why := self.half_written(self.disks, wanted, there):
            raise Failure(Exit.UNSAFE, f"{vm.name}: {why}")

    def write(self, vm: Vm, found: Found) -> None:
        self.check_fit(vm, found.sizes)
        self.check_hardware(vm)
        self.backup.head()  # check that the backup still exists before the guest is stopped
        unwritten = {*EXTRA_VOLUMES, *removed_since(vm.name, found.sizes)}
        total = sum(size for volume, size in found.sizes.items() if volume not in unwritten)
        facts = facts_of(self.local, vm)[1]
        with rewriting(self.call, self.local, vm, self.again, writes=() if self.disks else found.sizes) as devices:
            try:
                if not self.call.dry:
                    self.backup.write(found, devices, partial(self.draw, "writing", total))
            except (Failure, OSError) as failure:
                was_stopped = facts.me.running or facts.peer.running
                if devices.is_asked_for or isinstance(failure, Signalled) or not was_stopped:
                    raise
                raise Failure(Exit.UNAVAILABLE, f"{error_text(failure)}\n{self.without_store()}") from None

    def without_store(self) -> str:
        """The advice for a backup that could be read only while the guest ran."""
        why = f"the backup was readable until {self.name} stopped: is that the store's name server, router or VPN?"
        if self.backup.is_archive:
            return f"{why} Then copy its data to the scratch folder first:\n  {self.again} --fetch"
        return f"{why} Then copy {self.backup} to a local disk, and restore that copy"


def removed_since(name: str, images: dict[int, int]) -> list[int]:
    """The disks that a backup has, and that were removed from its guest."""
    return [number for number in absent_volumes(kernel.resource_file(name)) if number in images]


def check_chosen_disks(job: Restore) -> None:
    """Raise Failure unless each volume of --disk can be restored."""
    local, name = job.local, job.name
    if name not in vm_names(local.config):
        raise Failure(Exit.USAGE, f"--disk: expected an existing guest: {name} can only be restored as a whole")
    for number in sorted(job.disks):
        if number in job.saved.skipped:
            why = "`backup_skip` left it out of the backup"
        elif number not in job.planned:
            why = f"the backup has only {', '.join(map(volume_name, job.saved.planned))}"
        elif number in removed_since(name, job.planned):
            why = "it was removed: a clone by --as NAME would have it"
        else:
            continue
        raise Failure(Exit.CONFIG, f"{name}: {volume_name(number)} cannot be restored, because {why}")
    # After an interruption, its kc-restore would overwrite all disks without a question
    if version := state_files.older_peer(local, SINGLE_DISKS_SINCE):
        peer = local.config.peer.name
        raise Failure(Exit.CONFIG, f"--disk: {peer} has KISScluster {version}, which lacks it: upgrade {peer} first")


def check_new_guest(job: Restore) -> None:
    """Raise Failure if the guest cannot be created now, or if that would overwrite disks without consent."""
    from kisscluster.configure.api import against_new_guest  # it loads the whole planner

    local = job.local
    # kc-configure would refuse these names, and leave the definition behind
    if owner := against_new_guest(job.name):
        raise Failure(Exit.USAGE, f"{job.name}: that name is reserved by {owner}: choose another one with --as")
    for vm in known_vms(local)[0]:
        why = ""
        if job.is_clone and vm.identity == job.name:
            why = "had that name, and still has the UUID derived from it"
        elif job.is_clone and vm.name.lower() == job.name.lower():
            why = "differs from it only in case"
        if why:
            raise Failure(Exit.USAGE, f"--as {job.name}: {vm.name} {why}: expected a new name")
    if not state_files.node_facts(local).missing:
        check_peer(job)
    if not (left := job.definition.left_disks()):
        return
    if why := job.half_written((), job.planned, {*job.planned, *job.saved.skipped}):
        raise Failure(Exit.UNSAFE, f"{left}: {why}\nfor that start, kc-configure must first bring {job.name} back")
    if job.interrupted:
        return
    if job.call.options.all:
        raise Failure(
            Exit.UNSAFE, f"{left}, which may be newer than the backup; to overwrite them: kc-restore {job.backup}"
        )
    if not (job.call.options.yes or job.call.dry):
        confirm(f"{left}: their data will be lost")


def check_peer(job: Restore) -> None:
    """Raise Failure if the peer cannot create the guest, or has it already."""
    local, peer = job.local, job.local.config.peer.name
    if not state_files.node_facts(local).alive:
        # otherwise the next kc-configure would create it with empty disks
        raise Failure(Exit.UNAVAILABLE, f"{job.name}: a new guest is created on both nodes: switch {peer} on")
    file = shlex.quote(f"{local.config.vm_folder}/{job.name}.conf")
    found = ask_peer(local, f"test ! -e {file}", clock.monotonic() + START_TIMEOUT)
    if found.status and not job.interrupted:
        why = found.message or f"has the guest, but its configuration is missing here: scp -p {peer}:{file} {file}"
        raise Failure(Exit.UNAVAILABLE, f"{job.name}: {peer}: {why}")


@contextmanager
def restore_lock(job: Restore) -> Iterator[None]:
    """Lock out other restores of the guest on both nodes, and keep kc-backup from deleting its backups.

    If two restores begin at once, each holds its own node's lock. The first node waits and the second gives up.
    """
    call, local, lock = job.call, job.local, Lock.RESTORE.of(job.of)
    me, peer = local.config.me, local.config.peer
    timeout = PEER_LOCK_TIMEOUT if me == local.config.nodes[0] else 0
    with call.locked(lock, 0):
        asks_peer = state_files.node_facts(local).alive and not call.dry
        for address in addresses(local) if asks_peer else ():
            with peer_lock(address, call.run.path(lock), f"kc-restore on {me.name}", timeout) as (there, _):
                if there.status is None:  # the lock is ours, or the peer hangs
                    yield
                    return
            if there.status == Exit.AGAIN:
                raise Failure(Exit.AGAIN, f"{job.of} is being restored on {peer.name}: try again after that")
        yield  # without ssh to the peer, the flag `unfinished` decides


def restore(job: Restore) -> None:
    call, local, name = job.call, job.local, job.name
    there = name in vm_names(local.config)
    keeps_disks = (there and not job.member) or (not there and job.definition.left_disks())
    if job.member and job.saved.uuid != job.member.uuid:
        raise Failure(Exit.UNSAFE, f"{job.saved.file}: key identity, value {job.saved.identity!r}: that is not {name}")
    if there and job.member and not job.interrupted:
        raise Failure(Exit.UNSAFE, f"{name} was created meanwhile, and is not overwritten")
    if job.disks:
        check_chosen_disks(job)
    if job.saved.unfrozen:
        call.warn(f"{name}: it was not frozen for this backup, so its disks will be as after a power loss")
    if there:
        vm = good_vm(local, name)
        check_owner(local, job.chosen, job.saved, vm, call.options.name, job.interrupted)
        check_allowed(local, vm)
        job.check_fit(vm, job.planned)
        job.check_hardware(vm)
        warn_without_generation(call, vm)
        facts = facts_of(local, vm)[1]
        if (facts.me.snapshot or facts.peer.snapshot) and job.planned.keys() - EXTRA_VOLUMES.keys():
            call.warn(f"{name}: the restore ends its snapshot")
        if not job.interrupted:
            job.ask(vm)
    else:
        job.definition.check()
        check_new_guest(job)
    call.progress(f"{name}: opening its backup")
    with restore_lock(job):
        found = job.read()
        call.note_typed()
        if not there:
            job.create(found)
            if not (call.dry or job.is_clone):
                warn_without_generation(call, good_vm(local, name))
        becomes_the_backup = not (call.dry or job.is_clone or job.disks)
        if job.interrupted and becomes_the_backup:  # a kill after the last write must find this done
            job.adopt()
        if there or not call.dry:
            job.write(good_vm(local, name), found)
        if becomes_the_backup:
            job.adopt()
            note_unchanged(call, local, good_vm(local, name), job.saved)
    if (job.member or not there) and (keys := job.definition.lacking()):
        call.warn(
            f"{name} lacks its {' and '.join(keys)}: if the value in {job.file} is yours, set it and run kc-configure"
        )
    removed = absent_volumes(kernel.resource_file(name))
    for number in removed_since(name, job.planned):
        call.warn(f"{name}: disk {number} is not restored, because it was removed: a clone by --as NAME would have it")
    for number in [number for number in job.saved.skipped if number not in removed and not job.disks]:
        state = "it keeps its data" if keeps_disks else "format it in the guest"
        call.warn(f"{name}: disk {number} is not restored, because `backup_skip` left it out of the backup: {state}")


def start(job: Restore) -> int:
    """Start the restored guest, unless it is to stay stopped."""
    call, local = job.call, job.local
    if call.dry and job.name not in vm_names(local.config):
        return Exit.OK
    if not (job.is_clone or read_flag(local, Flags.STOPPED / job.name).yes):
        if not call.runner.announce(f"kc-vm-start {job.name}"):  # its checks would see the state before the restore
            return Exit.OK
        call.timeout = START_TIMEOUT
        return start_guest(call, local, good_vm(local, job.name))
    call.log(f"{job.name} {'would be' if call.dry else 'is'} restored, and stays stopped until: kc-vm-start {job.name}")
    if job.is_clone:
        call.log(f"it has the host name and IP address of {job.of}: stop {job.of} first")
        page = "/usr/share/doc/kisscluster/guests.md"
        call.log(f'its MAC address is new, so a cloud image may have no network: see "Clone" in {page}')
    call.answer(vm=job.name, running="no")
    return Exit.OK
