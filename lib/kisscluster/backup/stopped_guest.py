"""Copy the disks of a stopped guest. A QEMU without a machine reads them below DRBD, so no disk becomes primary."""

import json
import os
import shutil
import stat
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

from kisscluster.backup.disk_copy import DiskCopy
from kisscluster.backup.live_guest import QMP_TIMEOUT
from kisscluster.backup.nightly.job_failure import NO_BACKUP
from kisscluster.backup.stopped_rules import refusal, stop_mark
from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import WITH_US, Running
from kisscluster.base.scratch import own_folder
from kisscluster.cluster.act import drbd
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, facts_of
from kisscluster.hypervisor import hardware
from kisscluster.hypervisor.block_filters import VIEW, Disk
from kisscluster.hypervisor.qmp import Qmp

QEMU = "qemu-system-x86_64 -machine none -nodefaults -no-user-config -display none".split()
START_TIMEOUT, DEMOTE_TIMEOUT = 60.0, 10.0


def await_demotion(local: LocalNode, vm: Vm) -> None:
    """kc-vm-stop returns a moment before the disks are secondary."""
    end = clock.monotonic() + DEMOTE_TIMEOUT
    while ((facts := facts_of(local, vm)[1]).primary or facts.peer_primary) and clock.monotonic() < end:
        clock.sleep(0.2)


class StoppedCopy(DiskCopy):
    """The guest may start at any moment. That ends the backup, and so does any other write to its disks."""

    def __init__(self, call: Call, local: LocalNode, vm: Vm) -> None:
        super().__init__(call, local, vm)
        await_demotion(local, vm)
        self.written, self.stop, self.sizes = kernel.written(vm.name), stop_mark(local, vm), kernel.sizes(vm.name)
        if why := self.abort_reason():
            raise Failure(Exit.AGAIN, f"{vm.name}: {NO_BACKUP}: {why}")

    def abort_reason(self) -> str:
        if why := refusal(*facts_of(self.local, self.vm)):
            return why
        if (kernel.written(self.vm.name), stop_mark(self.local, self.vm)) != (self.written, self.stop):
            return "its disks have changed meanwhile"
        return self.why_too_long()

    def disks(self) -> list[Disk]:
        return [Disk(one, "", "", size) for one, size in self.sizes.items() if one not in hardware.EXTRA_VOLUMES]

    def backing_disk(self, volume: int) -> str:
        found = drbd.backing_disks(self.call.runner, f"{self.vm.name}/{volume}")
        if len(found) != 1:
            raise Failure(Exit.UNAVAILABLE, f"drbdadm sh-ll-dev {self.vm.name}/{volume}: expected one disk")
        return found[0]

    def view(self, disk: Disk) -> str:
        """DRBD writes past the page cache of its backing disk, and keeps its meta-data behind the guest's data."""
        path = self.backing_disk(disk.number)
        is_device = stat.S_ISBLK(os.stat(path).st_mode)
        kind = {"driver": "host_device" if is_device else "file", "cache": {"direct": is_device}}
        file = {**kind, "filename": path, "locking": "off", "read-only": True}
        name = f"{VIEW}{disk.number}"
        return json.dumps({"driver": "raw", "node-name": name, "size": disk.size, "read-only": True, "file": file})

    @contextmanager
    def opened(self) -> Iterator[None]:
        views = [word for disk in self.disks() for word in ("-blockdev", self.view(disk))]
        self.folder = own_folder(tempfile.gettempdir())
        self.socket, end = f"{self.folder}/backup", clock.monotonic() + START_TIMEOUT
        try:
            with Running([*WITH_US, *QEMU, *views, "-qmp", f"unix:{self.folder}/qmp,server=on,wait=off"]) as qemu:
                while not self.answers():
                    if qemu.ended(0.05) or clock.monotonic() > end:
                        raise Failure(Exit.UNAVAILABLE, qemu.result().message if qemu.ended(0) else "QEMU hangs")
                yield
        finally:
            shutil.rmtree(self.folder)

    def answers(self) -> bool:
        try:
            with self.qmp():
                return True
        except Failure as failure:
            if failure.status != Exit.UNAVAILABLE:
                raise
            return False

    def qmp(self) -> Qmp:
        return Qmp(f"{self.folder}/qmp", QMP_TIMEOUT)

    def capture(self) -> tuple[list[Disk], dict[int, bytes], bool]:
        """It may have crashed, so its file systems are not known to be at rest."""
        volumes = {}
        for number in hardware.extra_volumes(self.vm):
            with open(self.backing_disk(number), "rb") as stream:
                os.posix_fadvise(stream.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                volumes[number] = stream.read(hardware.EXTRA_VOLUMES[number].used)
        return self.disks(), volumes, False

    def check_unchanged(self) -> None:
        if why := self.abort_reason():
            raise Failure(Exit.AGAIN, why)

    def clean_up(self, last: str) -> None:
        """The guest's own QEMU was not touched."""
