"""kc-rehearse: test whether this node could start a guest now."""

import argparse
import os
import re
import shlex
import zlib
from contextlib import nullcontext
from itertools import product
from typing import NamedTuple

from kisscluster.base import journal
from kisscluster.base.cli import Call, Command
from kisscluster.base.config import BIOS, Vm, vm_names
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.finding import DISK_REMEDIES, LATE, Finding, finding
from kisscluster.base.node_names import quoted
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Lock, Run
from kisscluster.base.systemd import unit
from kisscluster.cluster.act import drbd
from kisscluster.cluster.act.flags import clear_failure
from kisscluster.cluster.arguments import edited_vm, load_node
from kisscluster.cluster.decide.drbd_config import absent_volumes, options
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, Drbd
from kisscluster.cluster.decide.plan import busy
from kisscluster.cluster.decide.start_order import Capacity, Guest
from kisscluster.cluster.for_tools import fence_check
from kisscluster.cluster.for_tools.rehearsal_inputs import RETRY_INTERVAL, fingerprint, was_unready
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.capacity import node_capacity
from kisscluster.cluster.observe.cpu_compatibility import cpu_mismatch, with_processor
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import hardware, usb
from kisscluster.hypervisor.trial_start import Trial, attempt, listening, missing_device, parts
from kisscluster.monitoring import drbd_module
from kisscluster.monitoring.rehearsal import traits
from kisscluster.monitoring.rehearsal.drbdadm_errors import refused
from kisscluster.monitoring.status.readiness import OTHER_FILES, no_guest

NOTHING = Trial()
HIDDEN = {"ProtectHome": ("/home", "/root", "/run/user"), "PrivateTmp": ("/tmp", "/var/tmp")}


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("vm", metavar="VM", nargs="?", help="the guest to rehearse (default: all)")


class Stage(NamedTuple):
    addresses: list[str]  # of this node, in ip(8)'s form
    hidden: list[str]  # folders that a guest's unit does not see
    unfit: Finding  # why DRBD cannot serve guests here
    refused: dict[str, Finding]  # errors in DRBD's files
    room: Capacity
    order: list[str]  # all guests, in their start order
    masked: set[str]  # units
    disks: dict[str, Drbd]
    bridges: list[str]
    ports: dict[str, tuple[str, ...]]  # from each guest's last rehearsal


def stage(call: Call, local: LocalNode) -> tuple[list[Vm], list[str], Stage]:
    """Return the readable guests, the errors in the other files, and what all rehearsals share."""
    vms, errors = known_vms(local)
    names = [vm.name for vm in vms]
    output = call.runner.query("ip", "-brief", "address", "show", "scope", "global").stdout
    properties = [f"--property={name}" for name in HIDDEN]
    shown = call.runner.query("systemctl", "show", *properties, "kc-vm@VM.service").stdout
    hidden = [folder for name, folders in HIDDEN.items() for folder in folders if f"{name}=no" not in shown]
    unfit = drbd_module.unfit()
    files = {} if unfit else (refused(call.runner, names) or {})
    masks = "list-unit-files --plain --no-legend --state=masked,masked-runtime kc-*".split()
    masked = {line.split()[0] for line in call.runner.query("systemctl", *masks).stdout.splitlines() if line.strip()}
    addresses = [word for word in output.split() if re.fullmatch(r"[0-9a-f.:]+/\d+", word)]
    ports = {name: tuple(filter(None, (local.run.read(Run.LISTENS / name) or "").split(", "))) for name in names}
    room, disks, bridges = node_capacity(local), kernel.read(), kernel.bridges()
    return vms, errors, Stage(addresses, hidden, unfit, files, room, names, masked, disks, bridges, ports)


def missing_copy(call: Call, vm: Vm, state: Drbd | None) -> Finding:
    """What this node's copy lacks, as on a new disk. Nothing is found on a failed disk that does not answer."""
    for disk in drbd.backing_disks(call.runner, vm.name):
        if os.path.exists(disk):
            continue
        group, is_device = os.path.dirname(disk), disk.startswith("/dev/")
        is_volume = is_device and disk.count("/") == 3 and group not in ("/dev/mapper", "/dev/disk")
        has_folder = not is_device and os.path.isdir(group)
        has_group = is_volume and call.runner.query("vgs", os.path.basename(group)).status == 0
        if has_folder or has_group:
            return finding("disk:no_volume", disk.removeprefix("/dev/"))
        return finding("disk:no_group", missing=f"volume group {os.path.basename(group)}" if is_volume else disk)
    if drbd.lacks_metadata(call.runner, vm.name):
        return finding("disk:blank")
    answers = state is not None and drbd.metadata_readable(call.runner, vm.name)
    return finding("disk:answers") if answers else Finding()


def refusal(call: Call, vm: Vm, shared: Stage) -> Finding:
    """The first check that a start would fail before it runs QEMU."""
    if found := shared.unfit or shared.refused.get(vm.name):
        return found
    for kind in ("promote", "vm"):
        for name in (unit(kind, vm.name), unit(kind, "")):
            if name in shared.masked:
                return finding("unready:masked", name)
    devices, state = kernel.volumes(vm.name), shared.disks.get(vm.name)
    known = call.runner.query("drbdadm", "sh-dev", vm.name)
    # A disk that is up without a file is gone after a boot. An error in another file hides whether it has one
    lacks_file = known.status in drbd.UNREAD and not shared.refused
    if known.status and (not devices or lacks_file):
        return finding("unready:resource", error=quoted(known.message))
    is_diskless = state is None or state.disk in FAILED_DISK
    if is_diskless and (found := missing_copy(call, vm, state)):
        return found
    if devices:
        try:
            hardware.classify_volumes(vm, devices)
        except Failure as failure:
            return finding("unready:error", error=str(failure).removeprefix(f"{vm.name}: "))
    if missing := sorted(set(vm.cards.values()).difference(shared.bridges)):
        return finding("unready:bridge", missing[0])
    need, available = Guest(vm.name, vm.order, vm.memory).need, shared.room.memory
    if available is not None and need > available:
        return finding("unready:memory", need=need, mib=available)
    return Finding()


def lacking(vm: Vm, extra: str) -> Finding:
    """Find a missing file. This runs only after QEMU has failed, because a hanging file server would block it."""
    needs = [("/usr/bin/qemu-system-x86_64", "unready:package", "qemu-system-x86")]
    if vm.tpm == "yes":
        needs.append(("/usr/bin/swtpm", "unready:package", "swtpm"))
    if vm.firmware != BIOS:
        needs.append((f"{hardware.FIRMWARE}CODE_4M.fd", "unready:package", "ovmf"))
    if vm.accel == "kvm":
        needs.append(("/dev/kvm", "unready:kvm", ""))
    needs += [(word, "unready:file", word) for word in parts(extra) if word.startswith("/")]
    for file, key, what in needs:
        if not os.path.exists(file):
            return finding(key, what, path=file)
    return Finding()


def attempted(call: Call, local: LocalNode, vm: Vm, shared: Stage) -> tuple[Finding, Trial]:
    """Try QEMU. If it fails and no file is missing, its own message is reported."""
    devices = kernel.volumes(vm.name)
    absent = absent_volumes(kernel.resource_file(vm.name))
    disks = len(hardware.classify_volumes(vm, devices, absent).disks) if devices else 1
    tried = attempt(call.runner, with_processor(local, vm), local.run.root, shared.addresses, shared.hidden, disks)
    if not tried.why:
        if not tried.whole and (gone := missing_device(vm.extra)):
            return finding("unready:device", path=gone), tried
        return usb.refusal(vm, fatal=True), tried
    missing = lacking(vm, vm.extra if tried.whole else "")
    return missing or finding("unready:error", error=quoted(tried.why)), tried


def port_conflict(ports: tuple[str, ...], others: dict[str, tuple[str, ...]]) -> Finding:
    """A port looks like `tcp 127.0.0.1:5901`. `others` holds the ports of other guests and programs."""
    for other, theirs in others.items():
        for pair in product(ports, theirs):
            protocols, hosts, numbers = map(set, zip(*(re.split(r" |:(?=[^:]*$)", one) for one in pair), strict=True))
            same_port = len(protocols) == len(numbers) == 1
            same_address = len(hosts) == 1 or hosts & {"0.0.0.0", "::"}
            if same_port and same_address:
                return finding("unready:port", port=pair[0].partition(" ")[2], other=other)
    return Finding()


def rehearse(call: Call, local: LocalNode, vm: Vm, shared: Stage) -> tuple[Finding, Trial]:
    """The first reason why the guest could not run here, and the result of the trial start."""
    if found := refusal(call, vm, shared):
        return found, Trial()
    found, tried = attempted(call, local, vm, shared)
    shared.ports[vm.name] = tried.ports
    if found or not tried.ports:
        return found, tried
    others = {name: shared.ports[name] for name in shared.order[: shared.order.index(vm.name)]}
    if not local.run.has(Run.RUNNING / vm.name):
        guests = {port for name in local.run.names(Run.RUNNING) for port in shared.ports.get(name, ())}
        others["another program on this node"] = tuple(port for port in listening() if port not in guests)
    return port_conflict(tried.ports, others), tried


def note(call: Call, local: LocalNode, name: str, found: Finding, tried: Trial = NOTHING) -> None:
    """Record the result for kc-status on both nodes, and for later rehearsals."""
    ports = as_value(", ".join(tried.ports))
    results = {Run.UNREADY: str(found), Run.UNMOVABLE: as_value(tried.stays), Run.LISTENS: ports}
    before = Finding.parse(local.run.read(Run.UNREADY / name))
    is_repaired = before and before.remedy != LATE and not found
    if is_repaired and local.run.has(Run.FAILED / name):
        last = local.run.age(Run.RETRIED / name)
        if last is not None and last < RETRY_INTERVAL:
            return  # no rehearsal shows why it fails, so it would be restarted and reported endlessly
        if call.runner.announce(shlex.join(["touch", local.run.path(Run.RETRIED / name)])):
            local.run.touch(Run.RETRIED / name)
        call.log(f"{name}: what kept it from starting is gone")
        clear_failure(call, local, name)
        call.wake("failover")
    for folder, text in results.items():
        call.write_or_remove(local.run, folder / name, text)


def rehearse_one(call: Call, local: LocalNode, vm: Vm, shared: Stage) -> bool:
    found, tried = rehearse(call, local, vm, shared)
    if tried.version:
        call.write(local.run, Run.QEMU, as_value(tried.version))
    tried = tried._replace(stays=quoted(tried.stays) if tried.stays else cpu_mismatch(local, vm))
    note(call, local, vm.name, found, tried)
    if found:
        call.error(f"{vm.name}: {found.text}")
    if tried.stays:
        call.log(f"{vm.name}: it cannot migrate live: {tried.stays}")
    device = usb.refusal(vm)
    call.write_or_remove(local.run, Run.USB / vm.name, str(device))
    if device:
        call.log(f"{vm.name}: {device.text}")
    if not tried.whole:
        call.log(f"{vm.name}: its `extra` names a device, a socket or a program of this machine, and was not tried")
    return not found


def node_fault(call: Call, local: LocalNode, vms: list[Vm], shared: Stage) -> Finding:
    """If no guest could start, find out whether the node is at fault. Guests without a disk here do not count."""
    results = [Finding.parse(local.run.read(Run.UNREADY / vm.name)) for vm in vms]
    reasons = [one for one in results if one.remedy not in DISK_REMEDIES]
    if not reasons or not all(reasons):
        return Finding()
    if shared.unfit:
        return no_guest(shared.unfit)
    plain = Vm("plain", vms[0].node, memory=16, cpus=1, bridge=(), accel=vms[0].accel)
    try:
        found, _ = attempted(call, local, plain, shared._replace(addresses=[]))
    except Failure as failure:  # a trial that cannot run does not prove that a start would fail
        found = finding("unready:error", error=failure) if failure.status == Exit.TIMEOUT else Finding()
    return no_guest(found)


def resources_digest(dumped: dict[str, str], names: list[str]) -> str:
    """A digest of the guests' DRBD options, independent of their formatting. Empty if drbdadm has failed."""
    ours = {option: value for option, value in dumped.items() if option.split(" ")[:2][-1] in names}
    return f"{zlib.crc32(repr(sorted(ours.items())).encode()):08x}" if ours else ""


def record_fault(call: Call, local: LocalNode, topic: str, found: Finding) -> None:
    if call.write_or_remove(local.run, Run.WRONG / topic, str(found)) and found:
        call.log(found.text)


def check_node(call: Call, local: LocalNode) -> None:
    record_fault(call, local, "fence", next(fence_check.faults(local.config), Finding()))
    record_fault(call, local, "kernel", drbd_module.unfit_next(call.runner))
    dumped = options(call.runner.query("drbdadm", "dump").stdout)
    if digest := resources_digest(dumped, vm_names(local.config)):
        call.write(local.run, Run.RESOURCES, digest)
    traits.publish_machine(call, local, known_vms(local)[0], dumped)


def rehearse_all(call: Call, local: LocalNode) -> int:
    """Rehearse all guests in their start order, but never during a failover."""
    # Taken first, so that any later change causes another rehearsal
    fingerprints = {unready: fingerprint(local.config, local.run, unready) for unready in (False, True)}
    call.remove(local.run, Run.REHEARSED)  # an interrupted rehearsal leaves old results, and must be repeated
    check_node(call, local)
    before = vm_names(local.config)
    vms, errors, shared = stage(call, local)
    # A file that was added or removed meanwhile does not count as unreadable
    lasting = set(before) & set(vm_names(local.config))
    names, good = sorted(lasting | set(shared.order)), []
    for line in errors:
        call.error(line)
    for name in set(names) - set(shared.order):
        file = f"{local.config.vm_folder}/{name}.conf"
        error = next((line for line in errors if line.startswith(file)), "its definition cannot be read")
        if error not in errors:
            call.refuse(f"{name}: {error}")
        note(call, local, name, finding("unready:definition", error=error))
    if OTHER_FILES in shared.refused:
        note(call, local, OTHER_FILES, shared.refused[OTHER_FILES])
    for number, vm in enumerate(vms, 1):
        call.progress(f"{vm.name}: rehearsing its start (guest {number} of {len(vms)})")
        if busy(local.run.read(Run.PLAN) or ""):
            call.error("guests are starting or moving: the rehearsal is repeated afterwards", journal.DEBUG)
            return Exit.AGAIN
        try:
            if rehearse_one(call, local, vm, shared):
                good.append(vm.name)
        except Failure as failure:
            if failure.status != Exit.TIMEOUT:  # no trial can run here: wait for a change
                call.write(local.run, Run.REHEARSED, fingerprints[was_unready(local)])
                raise
            call.refuse(f"{vm.name}: {failure}")
            note(call, local, vm.name, finding("unready:late", error=failure))
    record_fault(call, local, "qemu", node_fault(call, local, vms, shared))
    for folder in (Run.UNREADY, Run.UNMOVABLE, Run.USB, Run.LISTENS, Run.RETRIED):
        for name in set(local.run.names(folder)) - {*names, *shared.refused}:
            call.remove(local.run, folder / name)
    call.progress("checking the stores")
    traits.publish_stores(call, local, vms)
    # Written last, so that an interrupted rehearsal starts again
    unready = was_unready(local)
    if fingerprints[unready] == fingerprint(local.config, local.run, unready):  # a change may be undone again
        call.write(local.run, Run.REHEARSED, fingerprints[unready])
    return answer(call, good, [name for name in names if name not in good])


def answer(call: Call, good: list[str], bad: list[str]) -> int:
    call.answer(ready=" ".join(good), unready=" ".join(bad))
    return Exit.NO if bad else Exit.OK


def work(call: Call) -> int:
    call.progress("checking this node")
    local = load_node(call)
    if call.options.vm is None:
        with nullcontext() if call.dry else call.run.lock(Lock.REHEARSING):
            return rehearse_all(call, local)
    vm = edited_vm(call, local)
    vms, errors, shared = stage(call, local)
    if vm not in vms:  # two guests have the same MAC address
        raise Failure(Exit.CONFIG, "\n".join(errors))
    call.progress(f"{vm.name}: rehearsing its start")
    return answer(call, [vm.name], []) if rehearse_one(call, local, vm, shared) else answer(call, [], [vm.name])


main = Command("kc-rehearse", "Test whether this node could start a guest now; exit 0 if it could.", work, arguments)
