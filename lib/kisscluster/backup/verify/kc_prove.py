"""kc-prove: the boot test. Boot a backup in a sandbox, without network and with throwaway disks."""

import argparse
import os
import shlex
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext, suppress
from os.path import basename

from kisscluster.backup.nightly import job_history, last_backup
from kisscluster.backup.nightly.job_failure import NOT_PROVEN
from kisscluster.backup.nightly.job_history import last_success
from kisscluster.backup.nightly.jobs import read_interval, unreadable
from kisscluster.backup.nightly.schedule import MAX_DURATION
from kisscluster.backup.restore_fit import missing
from kisscluster.backup.scratch_folder import scratch_option, usable_folder
from kisscluster.backup.store import saved_definition
from kisscluster.backup.store.disk_image import Progress
from kisscluster.backup.store.find_backup import definition_of, find_backup, is_unreadable
from kisscluster.backup.store.names import ARCHIVE
from kisscluster.backup.store.reader import Source
from kisscluster.backup.store.saved_definition import Saved
from kisscluster.backup.store.untrusted import BadFile, NoRoom
from kisscluster.backup.verify import boot_screens, boot_verdict
from kisscluster.backup.verify.boot_verdict import AGENT, CONSOLE, REST, SCREEN, WROTE
from kisscluster.backup.verify.sandbox import Sandbox, memory_limit
from kisscluster.base import clock, journal
from kisscluster.base.atomic_write import replace
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.config import Vm, load_vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import SHELL
from kisscluster.base.scratch import remove_leftovers
from kisscluster.base.signals import fail_by_signals
from kisscluster.base.state_names import Lock, Past, Run
from kisscluster.cluster.arguments import load_node, unit_option
from kisscluster.cluster.decide.plan import busy
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor.hardware import Volumes
from kisscluster.hypervisor.screenshot import Picture
from kisscluster.hypervisor.trial_start import spare_memory

POLL_INTERVAL, SCREEN_INTERVAL = 1.0, 5.0
IDLE = 0.5  # share of one processor; a booting guest uses more
LOGIN_TIMEOUT = 60.0  # seconds for a guest to draw its login screen
MIN_FREE = 8 << 30  # bytes in the scratch folder


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("backup", metavar="VM", help="a guest, for its newest backup; or any backup, as for kc-restore")
    scratch_option(parser, "the guest's writes and for unpacking an archive")
    unit_option(parser, "--nightly")


def machine(local: LocalNode, backup: Saved) -> Vm:
    """Build the guest as it was backed up. `extra` comes from this node's configuration, never from the store."""
    with tempfile.TemporaryDirectory() as folder:
        os.makedirs(f"{folder}/vm")
        file = f"{folder}/vm/{backup.vm}.conf"
        replace(file, saved_definition.as_conf(backup, local.config.me.name).encode())
        try:
            vm = load_vm(local.config._replace(file=f"{folder}/kisscluster.conf"), backup.vm)
        except Failure as failure:
            raise Failure(failure.status, str(failure).replace(file, backup.file)) from None
    extra = next((own.extra for own in known_vms(local)[0] if own.name == vm.name), "")
    return spare_memory(vm._replace(extra=extra, vnc="socket"))


def yield_to_guests(local: LocalNode, vm: str) -> None:
    if busy(local.run.read(Run.PLAN) or ""):
        raise Failure(Exit.AGAIN, f"{vm}: {NOT_PROVEN}: guests start or move")


class BootTest:
    """Watches one guest boot. `before`: the result of its last successful test."""

    def __init__(self, call: Call, local: LocalNode, vm: Vm) -> None:
        self.call, self.local, self.vm = call, local, vm
        last = job_history.read(local, Past.PROVE, vm.name)
        self.before = last.text if last else ""
        self.console, self.rests, self.cpu_time = "", 0.0, 0.0
        self.screen: Picture | None = None
        self.screenshot_at = clock.monotonic()

    def yield_to_guests(self) -> None:
        yield_to_guests(self.local, self.vm.name)

    def signs(self, sandbox: Sandbox) -> str:
        self.console = (self.console + sandbox.read_console())[-4000:]
        if clock.monotonic() - self.screenshot_at >= SCREEN_INTERVAL:
            self.screenshot(sandbox)
        found = []
        if sandbox.agent_answers():
            found.append(AGENT)
        if boot_verdict.asks_for_login(self.console):
            found.append(CONSOLE)
        if not found and self.screen_has_settled() and sandbox.bytes_written() >= WROTE:
            found.append(SCREEN)
        return next((sign for sign in found if boot_verdict.is_enough(sign, self.before)), "")

    def screen_has_settled(self) -> bool:
        return self.rests >= REST and self.screen is not None and not self.screen.is_blank

    def screenshot(self, sandbox: Sandbox) -> None:
        """Take a screenshot. An unchanged screen counts only while the guest is idle."""
        now, before = sandbox.screenshot(), self.screen
        cpu_time, moment = sum(sandbox.cpu_time()), clock.monotonic()
        passed = moment - self.screenshot_at
        is_idle = cpu_time - self.cpu_time < IDLE * passed
        if is_idle and now and before and now.rests(before):
            self.rests += passed
        else:
            self.rests = 0.0
        self.screen = now or before
        self.cpu_time, self.screenshot_at = cpu_time, moment

    def await_login(self, sandbox: Sandbox) -> None:
        """Wait for the login screen, for the screenshot: the agent answers earlier."""
        end, self.rests = clock.monotonic() + LOGIN_TIMEOUT, 0.0
        with suppress(Failure):  # a failover has ended the sandbox, but the guest did boot
            while not self.rests and clock.monotonic() < end:
                clock.sleep(SCREEN_INTERVAL)
                self.screenshot(sandbox)

    def watch(self, sandbox: Sandbox) -> tuple[str, str]:
        """Return the sign of a boot, or the reason for a failure. Raise Failure AGAIN if interrupted."""
        end = sandbox.begun + self.call.timeout
        while True:
            self.yield_to_guests()
            if why := sandbox.ended():
                return "", why
            with suppress(Failure):  # QEMU is busy, or has just exited
                if sign := self.signs(sandbox):
                    return sign, ""
            if clock.monotonic() > end:
                if boot_verdict.is_starved(*sandbox.cpu_time(), clock.monotonic() - sandbox.begun):
                    raise Failure(Exit.AGAIN, f"{self.vm.name}: {NOT_PROVEN}: this node had too little CPU time free")
                return "", boot_verdict.timeout_reason(self.call.timeout, self.before)
            clock.sleep(POLL_INTERVAL)


class Reading:
    """Reads a backup whole, and records for the alarm whether that worked. A boot alone reads only a small part."""

    def __init__(self, call: Call, local: LocalNode) -> None:
        self.call, self.local = call, local
        self.own = None  # the guest, if its newest backup is meant: an older one raises no alarm
        for vm in known_vms(local)[0]:
            last = job_history.read(local, Past.BACKUP, vm.name)
            newest = (last.text, basename(last.text)) if last else ()
            if call.options.backup in (vm.name, *newest):
                self.own = vm

    def record(self, why: str) -> None:
        if self.own and not self.call.dry:
            job_history.write(self.call, self.local, Past.PROVE_READ, self.own.name, why)

    @contextmanager
    def recording_failure(self) -> Iterator[None]:
        try:
            yield
        except (Failure, OSError) as failure:
            if is_unreadable(failure):
                self.record("; ".join(error_text(failure).splitlines()))
            raise

    def find(self) -> Source:
        expected = self.own and last_backup.of(self.local, self.own)  # a new guest has no backup yet
        with self.recording_failure() if expected else nullcontext():
            return find_backup(self.local, self.call.options.backup, self.call.options.scratch).source

    def read(self, backup: Source, definition: Saved, progress: Progress) -> str:
        """Return why a restore would refuse the backup, or ""."""

        def advance(done: int) -> None:
            self.call.progress(f"{definition.vm}: checking the backup", done, sum(definition.sizes))
            progress(done)

        try:
            with self.recording_failure():
                found = backup.read(definition.max_sizes, advance, unpack=True)
                if gone := missing(dict.fromkeys(definition.planned, 1), found.sizes):
                    raise BadFile(f"the backup lacks {', '.join(gone)}")
        except BadFile as refused:
            return str(refused)
        self.record("")
        return ""

    def read_only(self) -> tuple[str, int]:
        """Read the backup, and write nothing. Also return the bytes that it would take in the scratch folder."""
        with closing(self.find()) as backup:
            definition, backup.may_unpack = definition_of(backup), False
            why = self.read(backup, definition, lambda _: yield_to_guests(self.local, definition.vm))
            return why, backup.data_size

    def read_if_due(self) -> str:
        """For a guest that is too large for a boot test. The test may be retried hourly, but the read is not."""
        if not self.own or self.call.dry:
            return ""
        read = last_success(self.local, Past.PROVE_READ, self.own.name)
        if unreadable(self.local, self.own):
            due = read < max(clock.wall() - MAX_DURATION, last_success(self.local, Past.BACKUP, self.own.name) + 1)
        else:
            due = read < clock.wall() - read_interval(self.local)
        return self.read_only()[0] if due else ""


def check_memory(vm: Vm) -> None:
    free, need = kernel.available_memory(), memory_limit(vm)
    if free < need:
        raise NoRoom(Exit.AGAIN, f"{vm.name}: {NOT_PROVEN}: it needs {need} MiB of memory, and {free} are free")


def check_room(test: BootTest, scratch: str, data_size: int = 0) -> None:
    free, need = shutil.disk_usage(scratch).free, MIN_FREE + data_size
    if free < need:
        why = f"{scratch} has {free >> 20} MiB free, but the boot test needs {-(-need >> 20)}"
        if test.call.options.nightly:
            job_history.write(test.call, test.local, Past.PROVE_ROOM, test.vm.name, why)
        raise NoRoom(Exit.AGAIN, f"{test.vm.name}: {NOT_PROVEN}: {why}")


def work(call: Call) -> int:
    call.progress("reading the list of backups")
    local = load_node(call)
    reading = Reading(call, local)
    with closing(reading.find()) as backup:
        with reading.recording_failure():
            definition = definition_of(backup)
            if reading.own and reading.own.name != definition.vm:  # it was renamed since
                raw = definition.raw | {"identity": definition.identity}
                definition = definition._replace(vm=reading.own.name, raw=raw)
            vm = machine(local, definition)
        with call.locked(Lock.PROVING, 0):
            test = BootTest(call, local, vm)
            fail_by_signals()
            os.nice(19)  # inherited by the programs that read the backup
            try:
                return boot(test, reading, backup, definition)
            except NoRoom:
                backup.close()  # frees what was unpacked
                if why := reading.read_if_due():
                    return report(test, name_of(backup), 0, "", why)
                raise


def name_of(backup: Source) -> str:
    return basename(str(backup)).removesuffix(ARCHIVE)


def boot(test: BootTest, reading: Reading, backup: Source, definition: Saved) -> int:
    call, vm, scratch = test.call, test.vm, usable_folder(test.call.options.scratch)

    def check_can_continue(_: int = 0) -> None:
        test.yield_to_guests()
        check_memory(vm)
        check_room(test, scratch)

    if not call.dry:
        remove_leftovers(scratch)  # what a killed test has unpacked would take the room for ever
    check_can_continue()
    if call.dry:
        sandbox = Sandbox(call, vm, {}, scratch, definition.sizes)
        disks = [f"disk{number}" if size else None for number, size in enumerate(definition.sizes)]
        call.runner.announce(shlex.join([*sandbox.scope()[: -len(SHELL)], "sh", "-c", sandbox.script(Volumes(disks))]))
        return Exit.OK
    of = name_of(backup)
    why = ""
    if backup.is_archive and shutil.disk_usage(scratch).free < MIN_FREE + sum(definition.max_sizes.values()):
        why, data_size = reading.read_only()  # zeroes take no room, and only reading shows how many there are
        if not why:
            check_room(test, scratch, data_size)
    if why := why or reading.read(backup, definition, check_can_continue):
        return report(test, of, 0, "", why)
    call.progress(f"{vm.name}: waiting for its backup to boot", limit=call.timeout)
    with Sandbox(call, vm, backup.images, scratch, definition.sizes) as sandbox:
        sign, why = test.watch(sandbox)
        took = clock.monotonic() - sandbox.begun
        if sign:
            call.progress(f"{vm.name}: waiting for its login screen")
            test.await_login(sandbox)
    return report(test, of, took, sign, why)


def report(test: BootTest, backup: str, took: float, sign: str, why: str) -> int:
    call, local, vm = test.call, test.local, test.vm.name
    path, newest = "", call.options.backup == vm  # only the newest backup counts for alarms
    with suppress(OSError):  # a full disk must not suppress the alarm
        path = boot_screens.save(local, vm if newest else f"{vm}.other", bool(sign), test.console, test.screen)
    if sign:
        kind, text = Past.PROVE, boot_verdict.result(took, sign, backup)
        line = f"booted {text}"
    else:
        screen = f"; its screen: {path} on {local.config.me.name}" if path else ""
        kind, text = Past.PROVE_BAD, f"{backup}: {why}{screen}"
        line = f"does not boot from {text}"
    if newest:
        job_history.write(call, local, kind, vm, text)
    journal.log("kc-prove", f"{vm}: {line}", journal.NOTICE)
    if not sign:
        call.error(f"{vm}: {line}")
    call.answer(vm=vm, booted=bool(sign), seconds=round(took), picture=path)
    return Exit.OK if sign else Exit.NO


main = Command("kc-prove", "Test whether a guest's backup boots.", work, arguments, timeout=900)
