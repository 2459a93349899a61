"""kc-snapshot: take or delete the snapshot of a running guest."""

import argparse
import os
import shlex
import shutil

from kisscluster.backup.boot_hardware import as_booted
from kisscluster.backup.live_guest import LiveGuest
from kisscluster.backup.scratch_folder import scratch_option, usable_folder
from kisscluster.backup.snapshot import snapshot_hardware, snapshot_service
from kisscluster.base import clock, journal
from kisscluster.base.cleanup import Undo
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import fail_by_signals
from kisscluster.base.state_names import Lock, Var
from kisscluster.base.systemd import unit, wait_for
from kisscluster.cluster.arguments import (
    for_unit,
    load_node,
    may_continue_on_peer,
    named_vm,
    not_here,
    on_either_node,
    pass_on_if_running_on_peer,
    unit_option,
    vm_argument,
)
from kisscluster.cluster.for_tools import snapshot_control
from kisscluster.cluster.for_tools import snapshots as facts
from kisscluster.cluster.for_tools.snapshot_state import ACTIVE, BEGUN, ROLLBACK, SEALED, SnapshotState
from kisscluster.cluster.observe.state_files import LocalNode, facts_of
from kisscluster.cluster.peer_ssh import PEER_TIMEOUT, ask_peer
from kisscluster.hypervisor import block_filters, qemu
from kisscluster.toolkit.guest_socket import socket_of

DONE, STARTED = "d", "s"  # steps for Undo; DONE needs no cleanup


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    scratch_option(parser, "the data that the guest overwrites from now on")
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--delete", action="store_true", help="delete the snapshot")
    unit_option(how, "--direct")


class Snapshot(LiveGuest):
    def clean_up(self, last: str) -> None:
        if last == DONE:
            return
        snapshot_control.end(self.call, self.vm.name, "it was never completed")
        super().clean_up(last)
        self.detach()
        self.call.state.remove(Var.SNAPSHOT / self.vm.name)
        self.call.state.remove(Var.SNAPSHOT_HARDWARE / self.vm.name)

    def detach(self) -> None:
        if not qemu.Process(self.call.run, self.vm.name).gone(0):
            with self.pausing():
                block_filters.detach_snapshot(self.qmp)

    def make(self, folder: str) -> bool:
        """Return whether the guest's file systems were frozen."""
        name, path = self.vm.name, snapshot_control.data_socket(self.call, self.vm.name)
        with Undo(self.clean_up) as undo:
            undo.note(DONE)
            with self.pinned():
                self.detach()
            undo.note(STARTED)
            state = SnapshotState(int(clock.wall()), BEGUN, folder)
            snapshot_hardware.write(self.call.state, self.vm, state.since)
            self.call.state.write(Var.SNAPSHOT / name, str(state))
            if (done := wait_for(self.call.runner, "start", unit("snapshot", name))).status:
                raise Failure(Exit.UNAVAILABLE, f"{unit('snapshot', name)}: {done.message}")
            _, frozen = self.begin(lambda paused, disks: block_filters.attach_snapshot(paused, disks, path))
            snapshot_control.ask(snapshot_control.control_socket(self.call, name), snapshot_control.KEEP)
            undo.note(DONE)
        return frozen


def check_path(folder: str) -> None:
    longest_state = SnapshotState(int(clock.wall()), SEALED, folder)
    if not os.path.isdir(folder) or SnapshotState.parse(str(longest_state)) != longest_state:
        raise Failure(Exit.USAGE, f"--scratch {folder}: expected an existing folder with a short ASCII path")


def make(call: Call, local: LocalNode, vm: Vm) -> int:
    if call.options.scratch:
        check_path(os.path.abspath(call.options.scratch))
    guest = Snapshot(call, local, vm)
    with socket_of(call, "qmp"), guest.qmp() as qmp:  # fails unless the guest runs here
        block_filters.disks(qmp)
    old = facts.read(call.run, call.state, vm.name)
    if old and old.phase in (ACTIVE, SEALED):
        when = clock.format_time(old.since)
        raise Failure(Exit.NO, f"{vm.name} has a snapshot of {when}: kc-snapshot --delete {vm.name}")
    folder = os.path.abspath(usable_folder(call.options.scratch))
    if not call.runner.announce(f"systemctl start {unit('snapshot', vm.name)}"):
        return Exit.OK
    fail_by_signals()
    call.note_typed()
    with call.locked(Lock.BACKUP.of(vm.name), 0):
        try:
            frozen = guest.make(folder)
        except (Failure, OSError) as failure:
            why = guest.abort_reason() or error_text(failure)
            journal.log(call.program, f"{vm.name}: no snapshot: {why}", journal.WARNING)
            raise Failure(getattr(failure, "status", Exit.UNAVAILABLE), f"{vm.name}: no snapshot: {why}") from None
    journal.log(call.program, f"{vm.name}: snapshot taken", journal.NOTICE)
    call.log(f"{vm.name}: to return to this state: kc-rollback {vm.name}")
    call.answer(vm=vm.name, snapshot="yes", at_rest=frozen)
    return Exit.OK


def delete(call: Call, local: LocalNode, vm: Vm) -> int:
    snapshot = facts.read(call.run, call.state, vm.name)
    node, found = facts_of(local, vm)
    if snapshot is None and found.peer.running:
        raise not_here(call, local, found, lacks="snapshot")
    pass_on_if_running_on_peer(call, local, vm)  # ours is void, and the peer deletes both
    if ROLLBACK in found.unfinished:
        raise Failure(Exit.UNSAFE, f"{vm.name} has an unfinished rollback: kc-rollback {vm.name}")
    if not call.runner.announce(f"systemctl stop {unit('snapshot', vm.name)}"):
        return Exit.OK
    with call.locked(Lock.BACKUP.of(vm.name), 0):
        call.note_typed()
        snapshot_control.end(call, vm.name, "the administrator deleted it")
        guest = Snapshot(call, local, vm)
        with guest.locked(call.timeout):
            guest.detach()
        if snapshot and snapshot.phase == SEALED:
            shutil.rmtree(snapshot_service.sealed_folder(snapshot.text, vm.name), ignore_errors=True)
        call.remove(call.state, Var.SNAPSHOT / vm.name)
        call.remove(call.state, Var.SNAPSHOT_HARDWARE / vm.name)
    if node.alive and (found.me.running or snapshot is None or may_continue_on_peer(call)):
        delete_on_peer(call, local, vm.name, is_valid=found.peer.snapshot and not found.me.running)
    elif found.peer.snapshot:
        call.warn(f"{vm.name}: only this node's old snapshot was deleted, and the one on the peer is kept")
    call.answer(vm=vm.name, snapshot="no")
    return Exit.OK


def delete_on_peer(call: Call, local: LocalNode, name: str, is_valid: bool) -> None:
    """Delete a snapshot on the peer: either the only one, or one that is void because the guest runs here."""
    file = shlex.quote(local.state.path(Var.SNAPSHOT / name))
    done = ask_peer(local, f"test ! -e {file} || kc-snapshot --delete {name}", clock.monotonic() + PEER_TIMEOUT)
    if is_valid:
        done.checked(f"{name}: could not delete its snapshot on {local.config.peer.name}")
    elif done.status not in (Exit.OK, Exit.NO):  # NO: its snapshot expired long ago
        call.warn(f"{name}: could not check {local.config.peer.name} for a void snapshot: {done.message}")


def work(call: Call) -> int:
    local = load_node(call)
    vm = named_vm(call, local)
    if for_unit(call, "direct"):
        return snapshot_service.serve(call, as_booted(local, vm))
    call.progress(f"{vm.name}: {'deleting' if call.options.delete else 'taking'} its snapshot")
    return delete(call, local, vm) if call.options.delete else make(call, local, vm)


DANGER = "--delete removes the snapshot without asking, and no rollback is possible after that."
main = on_either_node(
    Command("kc-snapshot", "Take a snapshot of a running guest.", work, arguments, timeout=300, danger=DANGER),
)
