"""kc-rollback: return a guest's disks to its snapshot, on both nodes."""

import argparse
import os
import shutil
from collections.abc import Mapping
from contextlib import ExitStack, suppress

from kisscluster.backup.boot_hardware import check_hardware
from kisscluster.backup.overwrite_disks import rewriting, warn_without_generation
from kisscluster.backup.snapshot import snapshot_hardware, snapshot_service
from kisscluster.backup.snapshot.old_blocks import BLOCK_SIZE
from kisscluster.backup.store.write_image import write
from kisscluster.base import clock
from kisscluster.base.atomic_write import sync
from kisscluster.base.cli import Call, Command
from kisscluster.base.config import Vm
from kisscluster.base.confirmation import confirm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled, fail_by_signals
from kisscluster.base.state_names import Var
from kisscluster.cluster.arguments import (
    PeerCanDoIt,
    load_node,
    named_vm,
    not_here,
    on_either_node,
    vm_argument,
)
from kisscluster.cluster.for_tools import snapshots as facts
from kisscluster.cluster.for_tools.snapshot_control import SEAL, ask, control_socket
from kisscluster.cluster.for_tools.snapshot_state import ACTIVE, ROLLBACK, VOID, SnapshotState
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, facts_of
from kisscluster.hypervisor import hardware

SEAL_TIMEOUT = 3600.0  # seconds for the saved blocks to reach the disk
MAX_BLOCKS = 64  # blocks per read
SLACK = 1 << 20  # bytes for the folder and for partly used blocks


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    parser.add_argument("--yes", action="store_true", help="do not ask")


def saved_ranges(folder: str, number: int, size: int) -> list[tuple[int, int]]:
    """List the offset and length of each range to write back."""
    file = f"{folder}/{number}.pieces"
    if not os.path.exists(file):
        return [(0, size)]
    with open(file, "rb") as stream:
        known = stream.read()
    out, at = [], known.find(1)
    while at >= 0:
        end = known.find(0, at, at + MAX_BLOCKS)
        end = min(at + MAX_BLOCKS, len(known)) if end < 0 else end
        out.append((at * BLOCK_SIZE, min(end * BLOCK_SIZE, size) - at * BLOCK_SIZE))
        at = known.find(1, end)
    return out


def write_back(call: Call, name: str, folder: str, devices: Mapping[int, str]) -> int:
    """Return the number of bytes written."""
    numbers = sorted(int(file) for file in os.listdir(folder) if file.isdecimal())
    if missing := [number for number in numbers if number not in devices]:
        raise Failure(Exit.CONFIG, f"{name}: its DRBD resource has no volume {missing[0]}")
    done = 0
    for number in numbers:
        with open(f"{folder}/{number}", "rb") as saved, open(devices[number], "r+b", buffering=0) as device:
            for offset, length in saved_ranges(folder, number, os.fstat(saved.fileno()).st_size):
                write(device.fileno(), os.pread(saved.fileno(), length, offset), offset)
                done += length
                call.progress(f"{name}: writing", done)
    return done


def reserve(vm: Vm, folder: str, held: ExitStack) -> None:
    maps = sum(size // BLOCK_SIZE for size in kernel.sizes(vm.name).values())
    size = maps + sum(hardware.EXTRA_VOLUMES[number].used for number in hardware.extra_volumes(vm)) + SLACK
    try:
        file = os.open(folder, os.O_TMPFILE | os.O_RDWR | os.O_CLOEXEC, 0o600)
        held.callback(os.close, file)
        os.posix_fallocate(file, 0, size)
    except OSError as error:
        why = f"{folder}: {error.strerror}: expected {-(-size >> 20)} MiB free there"
        raise Failure(Exit.UNAVAILABLE, f"{vm.name}: nothing was changed: {why}") from None


def roll_back(call: Call, local: LocalNode, vm: Vm, snapshot: SnapshotState, reserved: ExitStack) -> int:
    """Seal the snapshot before the first write, so that an interrupted rollback can be repeated."""
    why = f"its snapshot is void: {snapshot.text}" if snapshot.phase == VOID else ""
    done = 0
    with rewriting(call, local, vm, f"kc-rollback --yes {vm.name}", True) as devices:
        devices.begin()  # a sealed snapshot counts as a first write
        reserved.close()
        if snapshot.phase == ACTIVE and call.runner.announce(f"kc-snapshot: {SEAL} {vm.name}"):
            try:
                ask(control_socket(call, vm.name), SEAL, SEAL_TIMEOUT)
            except Signalled:  # the service completes the seal, and the next kc-rollback finds it
                raise
            except Failure as failure:
                why = str(failure)
        if not why and not call.dry:
            done = write_back(call, vm.name, snapshot_service.sealed_folder(snapshot.text, vm.name), devices)
    if why:
        raise Failure(Exit.NO, f"{vm.name} was powered off, but its disks are unchanged: {why}")
    return done


def no_snapshot(call: Call, local: LocalNode, why: str, is_on_peer: bool) -> Failure:
    if is_on_peer:
        return PeerCanDoIt(local, f"{why}: {call.typed_on(local.config.peer.name)}")
    return Failure(Exit.NO, why)


def work(call: Call) -> int:
    local = load_node(call)
    vm = named_vm(call, local)
    snapshot = facts.read(call.run, call.state, vm.name)
    _, found = facts_of(local, vm)
    begun = ROLLBACK in found.unfinished and not (found.begun_there or found.untouched)
    is_on_peer = found.begun_there or (found.peer.snapshot and not found.me.running)
    if snapshot is None:
        if found.peer.running and not found.begun_there:
            raise not_here(call, local, found, lacks="snapshot")
        raise no_snapshot(call, local, f"{vm.name} has no snapshot on this node", is_on_peer)
    when = clock.format_time(snapshot.since)
    if not begun and snapshot.phase != ACTIVE:
        raise no_snapshot(call, local, f"{vm.name}: {snapshot.lost(when)}", is_on_peer)
    call.progress(f"{vm.name}: checking its snapshot")
    if snapshot.phase != VOID:
        had = snapshot_hardware.read(call.state, vm.name, snapshot.since)
        again = f"kc-rollback {'--yes ' if call.options.yes else ''}{vm.name}"
        check_hardware(local.config, vm, had, "snapshot", again)
    with ExitStack() as reserved:
        if snapshot.phase == ACTIVE and not call.dry:
            reserve(vm, snapshot.text, reserved)
        warn_without_generation(call, vm)
        if snapshot.phase != VOID:
            call.log(f"{vm.name}: the rollback ends its snapshot of {when}")
        if not (call.options.yes or call.dry or begun):
            confirm(f"{vm.name} will be rolled back to {when}: all later writes will be lost")
        call.note_typed()
        fail_by_signals()
        call.progress(f"{vm.name}: preparing the rollback")
        done = roll_back(call, local, vm, snapshot, reserved)
    if call.dry:
        return Exit.OK
    shutil.rmtree(snapshot_service.sealed_folder(snapshot.text, vm.name), ignore_errors=True)
    with suppress(OSError):  # or a power loss brings back files that nothing would delete
        sync(snapshot.text)
    call.remove(call.state, Var.SNAPSHOT / vm.name)
    call.remove(call.state, Var.SNAPSHOT_HARDWARE / vm.name)
    call.answer(vm=vm.name, back_to=when, mib=-(-done >> 20))
    return Exit.OK


DANGER = "it cuts the guest's power. What was written since the snapshot is lost."
main = on_either_node(
    Command("kc-rollback", "Roll a guest back to its snapshot.", work, arguments, timeout=3600, danger=DANGER),
)
