"""Let a guest's QEMU copy its disks to the target of a backup."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cached_property

from kisscluster.backup.live_guest import LiveGuest, read_extra_volumes
from kisscluster.backup.nightly.last_backup import NONE
from kisscluster.backup.policy import policy_of
from kisscluster.backup.store.untrusted import NoRoom
from kisscluster.backup.store.writer import Target
from kisscluster.backup.throttle import Pace
from kisscluster.base import clock
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.scratch import leaves_room
from kisscluster.cluster.for_tools import thaw
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.hypervisor import block_filters
from kisscluster.hypervisor.block_filters import Disk, PausedGuest
from kisscluster.hypervisor.qmp import Qmp

POLL_INTERVAL = 0.5
BUSY_TIMEOUT = 120.0  # seconds that QEMU may be unresponsive while it copies
FULL = 16 << 20  # free bytes below which a folder counts as full
LOST = "Permission denied"  # QEMU's error after it failed to save overwritten data


class DiskCopy(LiveGuest):
    pace = Pace(0.0, 0.0)
    next_check = 0.0
    stop = NONE  # the stop mark of a stopped guest
    scratch = ""  # the folder for what the guest overwrites; a stopped guest needs none

    @cached_property
    def nightly_bytes(self) -> int:
        """The size of all disks that the pair backs up. After a failover one node has to read them all."""
        total = 0
        for vm in known_vms(self.local)[0]:
            if policy_of(self.local.config, vm).store:
                with suppress(OSError):
                    total += sum(size for disk, size in kernel.sizes(vm.name).items() if disk not in vm.backup_skip)
        return total

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Within this context, a QEMU has the disks open."""
        yield

    def disks(self) -> list[Disk]:
        with self.qmp() as qmp:
            return block_filters.disks(qmp)

    def capture(self) -> tuple[list[Disk], dict[int, bytes], bool]:
        """Fix the instant of the backup. Return the disks, the extra volumes, and whether the guest was frozen."""

        def attach(guest: PausedGuest, disks: list[Disk]) -> None:
            block_filters.attach_backup(guest, chosen(self.vm, disks), self.scratch)

        every, frozen = self.begin(attach, thaw.COPYING)
        return every, read_extra_volumes(self.vm), frozen

    def check_unchanged(self) -> None:
        """Raise Failure if the copy is not of that instant. For a running guest, QEMU makes sure that it is."""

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
                self.call.progress(f"{self.vm.name}: copying", before + done, total)
                if folder := nearly_full(self.local.state.root, target.where, self.scratch):
                    raise NoRoom(Exit.UNAVAILABLE, f"{folder}: almost full: the rest is reserved for this node")
            if error:
                here = f"{self.call.options.target or os.path.dirname(target.made)}: {error}"
                raise Failure(Exit.UNAVAILABLE, explain_lost(self.scratch) if error == LOST else here)
            self.call.progress(f"{self.vm.name}: completing the copy of disk {disk.number}")
            receiver.finish(self.check_abort)
            with self.qmp() as qmp:
                block_filters.finish_copy(qmp, disk)
        self.remove_socket()

    def check_abort(self, done: int) -> None:
        """For the progress of a step that can take hours, and during which the guest cannot migrate."""
        self.call.progress(f"{self.vm.name}: checking the copy", done)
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
