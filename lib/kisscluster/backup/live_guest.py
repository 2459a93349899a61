"""What a backup and a snapshot do to a running guest: freeze it, pause it, attach filters, and undo all that."""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from kisscluster.backup.boot_hardware import as_booted
from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state_names import Lock, Run
from kisscluster.cluster.for_tools import thaw
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, facts_of
from kisscluster.hypervisor import agent, block_filters, hardware, qemu
from kisscluster.hypervisor.block_filters import Disk, PausedGuest
from kisscluster.hypervisor.json_lines import Refused
from kisscluster.hypervisor.qmp import Qmp

QMP_TIMEOUT, LOCK_TIMEOUT = 10.0, 5.0


class LiveGuest:
    def __init__(self, call: Call, local: LocalNode, vm: Vm) -> None:
        self.call, self.local, self.vm = call, local, as_booted(local, vm)
        self.folder = qemu.folder(call.run.root, vm.name)
        self.socket = f"{self.folder}/backup"
        self.changed = Run.BACKUP / vm.name
        self.deadline = clock.monotonic() + call.timeout

    def qmp(self) -> Qmp:
        return qemu.connect(self.call.run.root, self.vm.name, QMP_TIMEOUT)

    def abort_reason(self) -> str:
        if qemu.Process(self.call.run, self.vm.name).gone(0):
            return "its QEMU has ended"
        if facts_of(self.local, self.vm)[1].me.outgoing:
            return "it is migrating to the peer"
        if self.call.run.has(Run.STOPPING / self.vm.name):
            return "it is shutting down"
        return self.why_too_long()

    def why_too_long(self) -> str:
        if clock.monotonic() > self.deadline:
            return f"it took longer than {self.call.timeout:g} s: allow more with --timeout"
        return ""

    def clean_up(self, last: str) -> None:
        """Resume and thaw the guest, and detach the backup. Undo retries this if it raises Failure."""
        self.remove_socket()
        if qemu.Process(self.call.run, self.vm.name).gone(0):
            return
        try:
            self.resume()
            thaw.rescue(self.call, self.vm.name, agent.TIMEOUT)  # a node that is shutting down starts no unit
        finally:
            thaw.hand_over(self.call, self.vm.name)
        with self.pausing():
            block_filters.detach_backup(self.qmp)

    def remove_socket(self) -> None:
        with suppress(FileNotFoundError, IsADirectoryError):  # QEMU can put anything there
            os.unlink(self.socket)

    def resume(self) -> None:
        """Resume a guest that a killed command had paused."""
        if self.call.run.read(self.changed) == thaw.PAUSED and not qemu.Process(self.call.run, self.vm.name).gone(0):
            with self.call.locked(Lock.GUEST.of(self.vm.name), LOCK_TIMEOUT), self.qmp() as qmp:
                block_filters.resume(qmp)

    def is_running(self) -> bool:
        with self.qmp() as qmp:
            return qmp.execute("query-status").get("status") == "running"

    @contextmanager
    def pausing(self, then: str = "") -> Iterator[None]:
        """Record in a state file that we may have paused the guest. `then`: the file's content afterwards."""
        state = thaw.PAUSED if self.is_running() else thaw.COPYING  # a guest that the user has paused stays paused
        with suppress(OSError):  # a full /run must not prevent the cleanup
            self.call.run.write(self.changed, state)
        yield
        with suppress(OSError):
            self.call.write_or_remove(self.call.run, self.changed, then)

    def begin(self, attach: Callable[[PausedGuest, list[Disk]], None], then: str = "") -> tuple[list[Disk], bool]:
        """Attach filters to all disks at one instant. Return the disks, and whether the file systems were frozen.

        The freeze may take a minute. The guest can migrate meanwhile, and its freeze mark follows it.
        """
        with self.pinned(), self.pausing():
            block_filters.detach_backup(self.qmp)
        thaw.rescue(self.call, self.vm.name, agent.TIMEOUT)
        if why := self.cannot_freeze():
            self.report_not_frozen(why)
            return self.attach_paused(attach, then), False
        with self.call.locked(Lock.FREEZE.of(self.vm.name), LOCK_TIMEOUT):
            with self.pinned():
                self.call.run.write(Run.FREEZING / self.vm.name, "")
            frozen = self.freeze()  # after a failure, clean_up() thaws the guest or starts kc-thaw@VM.service
            return self.attach_paused(attach, then), self.thaw(frozen)

    def attach_paused(self, attach: Callable[[PausedGuest, list[Disk]], None], then: str) -> list[Disk]:
        with self.pinned(), self.pausing(then), self.qmp() as qmp:
            disks = block_filters.disks(qmp)
            with block_filters.at_rest(qmp) as paused:
                attach(paused, disks)
        return disks

    @contextmanager
    def locked(self, timeout: float) -> Iterator[None]:
        """Take the guest's lock. First resume it, or pausing() would blame a killed command's pause on the user."""
        self.resume()
        with self.call.locked(Lock.GUEST.of(self.vm.name), timeout):
            yield

    @contextmanager
    def pinned(self) -> Iterator[None]:
        """Keep the guest from migrating."""
        with self.locked(LOCK_TIMEOUT):
            if why := self.abort_reason():
                raise Failure(Exit.AGAIN, why)
            yield

    def cannot_freeze(self) -> str:
        if self.vm.freeze == "no":
            return "its configuration has `freeze = no`"
        if self.call.run.has(Run.FREEZING / self.vm.name):
            return "its agent has not answered since the last freeze"
        try:
            return agent.cannot_freeze(self.folder) if self.is_running() else "it is paused"
        except Signalled:
            raise
        except Failure as failure:
            return str(failure)

    def report_not_frozen(self, why: str) -> None:
        report = self.call.log if self.vm.freeze == "no" else self.call.warn  # what was asked for is no fallback
        effect = "so its disks are saved as after a power loss"
        report(f"{self.vm.name}: its file systems are not frozen (at_rest=no), {effect}: {why}")

    def freeze(self) -> bool:
        """Return False if the agent refuses. Raise Failure if it does not answer."""
        try:
            agent.freeze(self.folder)
        except Refused as refused:
            self.report_not_frozen(str(refused))
            return False
        except Failure as failure:
            advice = ": shorten its hooks, or set `freeze = no`" if failure.status == Exit.TIMEOUT else ""
            raise Failure(failure.status, f"{failure}{advice}") from None
        return True

    def thaw(self, frozen: bool) -> bool:
        """Return whether the guest was frozen until now. Raise Failure only if it stays frozen."""
        try:
            done = thaw.thaw(self.call, self.vm.name, agent.FREEZE_TIMEOUT)
        except (Refused, Signalled):
            raise
        except Failure as failure:  # the hooks run after the thaw, and may be slow
            done = agent.Thawed(True, str(failure))
        why = done.complaint if done.was_frozen else "it was thawed too early"
        if frozen and why:
            kept = "the copy is kept, but may be as after a power loss (at_rest=no)"
            self.call.warn(f"{self.vm.name}: {kept}: {why}")
        return frozen and not why


def read_extra_volumes(vm: Vm) -> dict[int, bytes]:
    out = {}
    for number in hardware.extra_volumes(vm):
        with open(f"{kernel.by_res()}/{vm.name}/{number}", "rb") as stream:
            out[number] = stream.read(hardware.EXTRA_VOLUMES[number].used)
    return out
