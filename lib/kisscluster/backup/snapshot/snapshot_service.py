"""kc-snapshot@VM.service: runs the block server of one snapshot, answers commands, and writes its state file."""

import gc
import os
import signal
from contextlib import suppress

from kisscluster.backup.live_guest import read_extra_volumes
from kisscluster.backup.snapshot import old_blocks
from kisscluster.backup.snapshot.old_blocks import BlockServer, Disk
from kisscluster.backup.store import nbd
from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.sd_notify import notify
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.cluster.decide.drbd_config import absent_volumes
from kisscluster.cluster.for_tools import snapshot_control
from kisscluster.cluster.for_tools import snapshots as facts
from kisscluster.cluster.for_tools.snapshot_control import control_socket, data_socket
from kisscluster.cluster.for_tools.snapshot_state import ACTIVE, BEGUN, MAX_AGE, SEALED, SnapshotState
from kisscluster.cluster.observe import kernel
from kisscluster.hypervisor import hardware
from kisscluster.hypervisor.flushing import flush_both_copies

USAGE_INTERVAL = 5.0  # seconds between two updates of the space used
COMMAND_TIMEOUT = 1.0
SEAL_TIMEOUT = 3600  # the watchdog's limit while sealing, when no guest waits


def sealed_folder(folder: str, name: str) -> str:
    """The folder that holds a sealed snapshot during its rollback."""
    return f"{folder}/{name}.snapshot"


class Service:
    def __init__(self, call: Call, vm: Vm) -> None:
        self.call, self.vm, self.name = call, vm, vm.name
        state = SnapshotState.parse(call.state.read(Var.SNAPSHOT / vm.name))
        if state is None or state.phase != BEGUN:
            raise Failure(Exit.NO, f"this service is started only by: kc-snapshot {vm.name}")
        self.state, self.extra_volumes = state, dict[int, bytes]()
        absent = absent_volumes(kernel.resource_file(vm.name))
        devices = hardware.classify_volumes(vm, kernel.volumes(vm.name), absent).disks
        places = [Disk(device, state.text) if device else None for device in devices]
        self.disks = list(filter(None, places))
        for path in (data_socket(call, vm.name), control_socket(call, vm.name)):  # left by a killed service
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with suppress(FileNotFoundError):
                os.unlink(path)
        self.server = BlockServer(data_socket(call, vm.name), places, lambda: facts.written(vm.name, len(self.disks)))
        self.control = nbd.listener(control_socket(call, vm.name), umask=0o077)

    def set_state(self, state: SnapshotState) -> None:
        self.state = state
        self.call.state.write(Var.SNAPSHOT / self.name, str(state))

    def run(self) -> None:
        signal.signal(signal.SIGTERM, lambda *_: self.server.fail("its service was stopped, e.g. by a shutdown"))
        self.publish_usage()  # from now on there is no failback
        notify("READY=1")
        published = 0.0
        try:
            while not self.server.error and self.state.phase != SEALED:
                notify("WATCHDOG=1")
                if self.server.poll(old_blocks.POLL_INTERVAL, self.control):
                    self.handle_client()
                if clock.wall() - self.state.since > MAX_AGE:
                    self.server.fail(f"it was {MAX_AGE // 86400} days old")
                if clock.monotonic() - published > USAGE_INTERVAL:
                    published = clock.monotonic()
                    self.publish_usage()
        finally:
            self.close()

    def publish_usage(self) -> None:
        with suppress(OSError):
            self.call.run.write(Run.SNAPSHOT / self.name, str(sum(disk.used_bytes() for disk in self.disks)))

    def handle_client(self) -> None:
        client, _ = self.control.accept()
        with client, suppress(OSError):
            client.settimeout(COMMAND_TIMEOUT)
            request, _, argument = client.recv(1000).decode("ascii", "replace").strip().partition(" ")
            try:
                reply = self.execute(request, argument)
            except (Failure, OSError) as failure:
                reply = error_text(failure)
            client.sendall(reply.encode("ascii", "replace") + b"\n")

    def execute(self, request: str, argument: str) -> str:
        if request == snapshot_control.END:
            self.server.fail(argument)
        elif request == snapshot_control.ATTACH:
            self.server.may_attach(int(argument) if argument.isdecimal() else 0)
        elif request == snapshot_control.KEEP:
            if len(self.server.clients) != len(self.disks):
                return "QEMU has not connected all disks"
            self.extra_volumes = read_extra_volumes(self.vm)
            self.set_state(self.state._replace(phase=ACTIVE))
        elif request == snapshot_control.FLUSH:
            self.server.excuse(lambda: flush_both_copies(kernel.volumes(self.name)))
        elif request == snapshot_control.SEAL:
            notify(f"WATCHDOG_USEC={SEAL_TIMEOUT * 1000000}")
            self.server.seal(sealed_folder(self.state.text, self.name), self.extra_volumes)
            self.set_state(self.state._replace(phase=SEALED))
        return ""

    def close(self) -> None:
        """Release the guest first. Then close our files, which may be what filled the disk."""
        self.server.close()
        self.control.close()
        for disk in self.disks:
            os.close(disk.fd)
        for path in (control_socket(self.call, self.name), data_socket(self.call, self.name)):
            with suppress(FileNotFoundError, IsADirectoryError):  # QEMU can put anything there
                os.unlink(path)
        self.call.run.remove(Run.SNAPSHOT / self.name)
        if self.state.phase == ACTIVE:
            self.call.log(f"{self.name}: its snapshot is void: {self.server.error}")
            self.set_state(self.state.void(self.server.error))


def serve(call: Call, vm: Vm) -> int:
    """Leave by _exit(): a thread may hang on a dead disk."""
    gc.enable()  # the process runs for days
    with call.locked(Lock.SNAPSHOT.of(vm.name), 0):
        service = Service(call, vm)
        service.run()
    os._exit(Exit.OK)
