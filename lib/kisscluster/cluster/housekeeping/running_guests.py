"""Check that running guests answer, are in their bridges, and would be accepted by the peer's QEMU."""

import os
import re

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.exits import Failure
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Flags, Run
from kisscluster.cluster.decide.facts import SILENT, TAKEN, UNTHAWED
from kisscluster.cluster.for_tools import hooks
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import as_running, good_vm
from kisscluster.cluster.observe.state_files import LocalNode, read_flag
from kisscluster.hypervisor import console_log, qemu, sockets, virtio_queues, writeback
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES

TOTAL_TIMEOUT, QMP_TIMEOUT = 0.3, 0.2  # seconds after which no further guest is asked, and for one answer
LAST_CHANCE = 2.0  # seconds for the answer before an alarm: on a busy node, QEMU or we may wait for a processor
MAX_SILENCE = 20.0  # seconds without an answer, or in a migration's last step, until this is reported
MAX_TAKEN = 300.0  # the same while another program occupies the monitor
RUNNING_STATES = frozenset({"running", "save-vm", "restore-vm"})
HANDOVER_STATES = frozenset({"inmigrate", "finish-migrate", "postmigrate"})


def check_guests(call: Call, local: LocalNode) -> None:
    """Check each guest once, and trim its console's log. Only its network interfaces are repaired.

    The guest that has waited longest comes first, so that QEMUs that hang cannot hide the others.
    """
    waited = {name: unwatched_for(local, name) for name in local.run.names(Run.RUNNING)}
    for folder in (Run.HALTED, Run.QUEUES, Run.SILENT, Run.WATCHED):
        for name in set(local.run.names(folder)) - set(waited):
            call.remove(local.run, folder / name)
    taps, bridged = kernel.interfaces_with("tun_flags"), set(kernel.interfaces_with("master"))
    # during maintenance the administrator may have set interfaces down on purpose
    off = set[str]() if read_flag(local, Flags.MAINTENANCE).yes else set(kernel.switched_off(taps))
    loose = off | (set(taps) - bridged)
    end = clock.monotonic() + TOTAL_TIMEOUT
    for name in sorted(waited, key=lambda name: -waited[name]):
        if clock.monotonic() < end:
            ask_qemu(call, local, name)
            call.write(local.run, Run.WATCHED / name, f"{clock.boottime():.3f}")
        console_log.trim(local.run, name)
        if loose:
            repair_interfaces(call, local, name, loose, bridged)


def keep_writeback_short(call: Call, local: LocalNode) -> None:
    """`sysctl --system` or a tuning daemon may undo what kc-vm-start has set for a guest with UEFI or a TPM."""
    devices = (device for name in local.run.names(Run.RUNNING) for device in kernel.volumes(name))
    if any(int(os.path.basename(device)) in EXTRA_VOLUMES for device in devices):
        writeback.shorten(call.runner)


def unwatched_for(local: LocalNode, name: str) -> float:
    """Seconds since the guest's QEMU was last asked, or else since its start."""
    try:
        return max(0.0, clock.boottime() - float(local.run.read(Run.WATCHED / name) or ""))
    except ValueError:
        return local.run.age(Run.RUNNING / name) or 0.0


def is_monitor_taken(local: LocalNode, name: str) -> bool:
    """QEMU serves one client at a time. kc-migrate is no excuse: it stays connected only while it gets no answer."""
    migrates = local.run.has(Run.OUTGOING / name) or local.run.has(Run.INCOMING / name)
    return not migrates and bool(sockets.attached(f"{qemu.folder(local.run.root, name)}/qmp"))


def ask_qemu(call: Call, local: LocalNode, name: str) -> None:
    """Record the guest's state. A QEMU that hangs, for example on a dead device, gives no answer for a long time."""
    there = local.run.read(Run.QEMU.peer) or local.run.read(Run.KEPT_QEMU) or ""
    arrives = local.run.has(Run.INCOMING / name)
    silence = local.run.age(Run.SILENT / name) or 0.0
    try:
        with qemu.connect(local.run.root, name, LAST_CHANCE if silence >= MAX_SILENCE else QMP_TIMEOUT) as qmp:
            state = re.sub(r"[^a-z-]", "?", str(qmp.execute("query-status").get("status", "")))[:20]
            refused = virtio_queues.refuses(there) and virtio_queues.too_long(qmp)
    except Failure:
        if qemu.Process(local.run, name).gone(0):
            return  # its unit handles that
        state, refused = SILENT, False
    if state in HANDOVER_STATES:
        state = SILENT  # the remedy of any other state would resume a guest that the peer may have
    if state == SILENT or (arrives and state == "paused"):
        call.write(local.run, Run.SILENT / name, "")
        if silence >= MAX_SILENCE and is_monitor_taken(local, name):
            state = TAKEN
        if silence < (MAX_TAKEN if state == TAKEN else MAX_SILENCE):
            return
    else:
        call.remove(local.run, Run.SILENT / name)
    halted = state
    if state in RUNNING_STATES:
        halted = UNTHAWED if hooks.is_unthawed(local, name) else ""
    if call.write_or_remove(local.run, Run.HALTED / name, halted) and halted:
        call.log(f"{name}: the guest is halted: {halted}")
    reason = f"QEMU {there} on {local.config.peer.name} refuses the virtio queues that its own QEMU gave it"
    call.write_or_remove(local.run, Run.QUEUES / name, as_value(reason) if refused else "")


def repair_interfaces(call: Call, local: LocalNode, name: str, loose: set[str], bridged: set[str]) -> None:
    """Bring the guest's interfaces up and back into their bridges. The guest itself notices neither fault.

    A bridge that is recreated, as by `systemctl restart networking`, loses its ports.
    """
    from kisscluster.hypervisor import multicast  # an idle node does not need it

    try:
        vm = as_running(local, good_vm(local, name), local.run.read(Run.DEFINITION / name))
    except Failure:
        return
    for index, bridge in vm.cards.items() if vm else ():
        interface = qemu.tap(name, index)
        if interface not in loose:
            continue
        if interface not in bridged and bridge not in kernel.bridges():
            continue
        if interface in bridged:
            call.log(f"{name}: {interface} was down: bringing it up")
            call.runner.do("ip", "link", "set", "dev", interface, "up")
        else:
            call.log(f"{name}: {interface} is added to {bridge} again")
            call.runner.do("ip", *qemu.join_bridge(interface, bridge).split())
        multicast.ask(interface, local.config.me.production)
