"""The tick checks that running guests answer, are in their bridges, and would be accepted by the peer's QEMU."""

import re

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.exits import Failure
from kisscluster.base.state import as_value
from kisscluster.cluster.decide.facts import SILENT, UNTHAWED
from kisscluster.cluster.for_tools import hooks
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import as_running, good_vm
from kisscluster.cluster.observe.state_files import LocalNode, read_flag
from kisscluster.hypervisor import console_log, qemu, sockets, virtio_queues

TOTAL_TIMEOUT, QMP_TIMEOUT = 0.5, 0.2  # seconds for all guests, and for one; the next tick asks again
MAX_SILENCE = 30.0  # seconds without an answer until this is reported
# QEMU's states of a guest that runs, starts or migrates
RUNNING_STATES = frozenset({"running", "inmigrate", "finish-migrate", "postmigrate", "save-vm", "restore-vm"})


def check_guests(call: Call, local: LocalNode) -> None:
    """Check each guest once, and trim its console's log. Only its network interfaces are repaired."""
    end, names = clock.monotonic() + TOTAL_TIMEOUT, local.run.names("local/running")
    taps, bridged = kernel.interfaces_with("tun_flags"), set(kernel.interfaces_with("master"))
    # during maintenance the administrator may have set interfaces down on purpose
    off = set[str]() if read_flag(local, "maintenance").yes else set(kernel.switched_off(taps))
    loose = off | (set(taps) - bridged)
    for name in names:
        console_log.trim(local.run, name)
        if local.run.has(f"local/outgoing/{name}") or local.run.has(f"local/incoming/{name}"):
            continue
        if (left := end - clock.monotonic()) > 0:
            ask_qemu(call, local, name, min(left, QMP_TIMEOUT))
        if loose:
            repair_interfaces(call, local, name, loose, bridged)
    for folder in ("local/halted", "local/queues", "silent"):
        for name in set(local.run.names(folder)) - set(names):
            call.remove(local.run, f"{folder}/{name}")


def ask_qemu(call: Call, local: LocalNode, name: str, timeout: float) -> None:
    """Record the guest's state. A QEMU that hangs, for example on a dead device, gives no answer for a long time."""
    there = local.run.read("qemu") or ""
    try:
        with qemu.connect(local.run.root, name, timeout) as qmp:
            state = re.sub(r"[^a-z-]", "?", str(qmp.execute("query-status").get("status", "")))[:20]
            refused = virtio_queues.refuses(there) and virtio_queues.too_long(qmp)
    except Failure:
        if qemu.Process(local.run, name).gone(0):
            return  # its unit handles that
        call.write(local.run, f"silent/{name}", "")
        busy = timeout < QMP_TIMEOUT or (local.run.age(f"silent/{name}") or 0.0) < MAX_SILENCE
        if busy or sockets.attached(f"{qemu.folder(local.run.root, name)}/qmp"):
            return
        state, refused = SILENT, False
    else:
        call.remove(local.run, f"silent/{name}")
    halted = state
    if state in RUNNING_STATES:
        halted = UNTHAWED if hooks.is_unthawed(local, name) else ""
    if call.write_or_remove(local.run, f"local/halted/{name}", halted) and halted:
        call.log(f"{name}: the guest is halted: {halted}")
    reason = f"QEMU {there} on {local.config.peer.name} refuses the virtio queues that its own QEMU gave it"
    call.write_or_remove(local.run, f"local/queues/{name}", as_value(reason) if refused else "")


def repair_interfaces(call: Call, local: LocalNode, name: str, loose: set[str], bridged: set[str]) -> None:
    """Bring the guest's interfaces up and back into their bridges. The guest itself notices neither fault.

    A bridge that is recreated, as by `systemctl restart networking`, loses its ports.
    """
    from kisscluster.hypervisor import multicast  # an idle node does not need it

    try:
        vm = as_running(local, good_vm(local, name), local.run.read(f"local/definition/{name}"))
    except Failure:
        return
    for index, bridge in enumerate(vm.bridge if vm else ()):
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
