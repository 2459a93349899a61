"""Confine a guest's QEMU and swtpm at their start, and let a migration through.

The limits are not in the unit's file: a daemon-reload would apply them to running guests, whatever those need.
"""

import os
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

from kisscluster.base.cli import Call, error_text
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Run
from kisscluster.base.systemd import unit
from kisscluster.cluster.decide import confinement
from kisscluster.cluster.decide.confinement import FILES, FOLDER, NETWORK, PEER, Record
from kisscluster.cluster.observe import kernel
from kisscluster.hypervisor import guest_mounts, qemu

SHORT_TIMEOUT, TIMEOUT = 2.0, 10.0  # seconds for systemd to answer; short if a guest waits for a limit that is optional


class OldLimits(Failure):
    """The guest cannot start until the limits of its last start are replaced."""


def own_cgroup() -> str:
    return kernel.text_of("/proc/self/cgroup").rpartition("0::")[2].strip()


def is_filtered() -> bool:
    """Send a packet to ourselves. Without BPF, systemd accepts IPAddressDeny= and filters nothing."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.bind(("127.0.0.1", 0))
        try:
            probe.sendto(b"", probe.getsockname())
        except PermissionError:
            return True
    return False


def read_record(call: Call, name: str) -> Record:
    return confinement.parse(call.run.read(Run.CONFINED / name))


def write_record(call: Call, name: str, record: Record) -> None:
    call.write(call.run, Run.CONFINED / name, confinement.as_text(record))


def set_properties(call: Call, name: str, properties: list[str], timeout: float) -> None:
    command = ["systemctl", "set-property", "--runtime", unit("vm", name), *properties]
    call.runner.do(*command, timeout=timeout).checked("systemctl set-property")


@contextmanager
def optional(call: Call, name: str) -> Iterator[None]:
    """A guest that runs with too few limits is better than one that is down. kc-doctor reports it."""
    try:
        yield
    except (OSError, Failure) as error:
        call.warn(f"{name}: its QEMU is not fully confined: {error_text(error)}")


def limit(call: Call, vm: Vm, arrives: bool) -> Record:
    """Bound the guest's folder and network, if we run in its unit. Raises OldLimits."""
    if call.dry or os.path.basename(own_cgroup()) != unit("vm", vm.name):
        return {}
    record = dict.fromkeys(confinement.wanted(vm), False)
    with optional(call, vm.name):
        if not qemu.Process(call.run, vm.name).gone(0):  # its pid file must stay: the lock keeps a second QEMU out
            raise Failure(Exit.AGAIN, "its last QEMU has not ended")
        guest_mounts.bound(call.runner, qemu.folder(call.run.root, vm.name), vm.extra)
        record[FOLDER] = True
    earlier: Record = {}
    too_tight = False
    with optional(call, vm.name):
        earlier = dict.fromkeys(read_record(call, vm.name), False)
        too_tight = confinement.is_too_tight(vm, earlier)
        write_record(call, vm.name, earlier | record)  # first: only a recorded limit is ever lifted
        if properties := confinement.properties(vm, earlier):
            set_properties(call, vm.name, properties, TIMEOUT if arrives or too_tight else SHORT_TIMEOUT)
        earlier, too_tight = {}, False
        if NETWORK in record:
            record |= {NETWORK: is_filtered(), PEER: True}
    if too_tight:
        raise OldLimits(Exit.UNAVAILABLE, f"{unit('vm', vm.name)} still has the tighter limits of its last start")
    return earlier | record


@contextmanager
def hiding_files(call: Call, vm: Vm, record: Record) -> Iterator[None]:
    """Store the record of limit(), and hide the node's files. That includes the state files, so only exec follows."""
    with ExitStack() as stack:
        if record:
            hides = FILES in confinement.wanted(vm)
            with optional(call, vm.name):
                write_record(call, vm.name, record | {FILES: True} if hides else record)
            if hides:
                with optional(call, vm.name), ExitStack() as on_failure:
                    on_failure.callback(write_record, call, vm.name, record)
                    kept = [qemu.folder(call.run.root, vm.name), call.run.path(Run.CONSOLE)]
                    stack.enter_context(guest_mounts.covered(kept))
                    on_failure.pop_all()
        yield


def admit_peer(call: Call, name: str, address: str, timeout: float = TIMEOUT) -> None:
    """Let the guest's QEMU reach `address`, or with "" none. Raises Failure."""
    record = read_record(call, name)
    if NETWORK in record:
        with suppress(OSError):
            write_record(call, name, record | {PEER: False})
        set_properties(call, name, [f"IPAddressAllow={address}"], timeout)
        with suppress(OSError):
            write_record(call, name, record | {PEER: not address})


def admit_sender(call: Call, name: str) -> None:
    """The sending QEMU cannot choose its source address, so a paused receiver admits any. Raises Failure.

    The node's table of nftables still guards the port.
    """
    admit_peer(call, name, "any")


def close_before_resume(call: Call, name: str) -> None:
    """Undo admit_sender(). The guest is paused, so this waits only briefly; the end of the migration tries again."""
    with optional(call, name):
        admit_peer(call, name, "", SHORT_TIMEOUT)
