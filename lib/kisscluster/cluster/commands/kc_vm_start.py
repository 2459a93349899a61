"""kc-vm-start: start a guest through systemctl. With --direct, its unit executes QEMU."""

import argparse
import os
import shlex
from contextlib import suppress

from kisscluster.base import clock, journal
from kisscluster.base.cli import Call, Command, error_text, read_by_journal
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import SECURE, Vm
from kisscluster.base.exits import Exit, Failure, is_out_of_resources
from kisscluster.base.run import environment
from kisscluster.base.state_names import Flags, Run
from kisscluster.cluster.act import confine
from kisscluster.cluster.arguments import (
    edited_vm,
    for_unit,
    load_node,
    named_vm,
    on_either_node,
    unit_option,
    vms_argument,
)
from kisscluster.cluster.decide.drbd_config import absent_volumes, may_trim, options
from kisscluster.cluster.decide.drbd_state import GOOD_DISK, Drbd
from kisscluster.cluster.decide.promote import NO_GOOD_COPY
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.for_tools import hooks
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import as_running
from kisscluster.cluster.observe.state_files import LocalNode, facts_of, read_flag
from kisscluster.hypervisor import firmware, guest_events, hardware, qemu, writeback

RETRY_INTERVAL = 1.0  # seconds; long, because many guests may wait for resources


def arguments(parser: argparse.ArgumentParser) -> None:
    vms_argument(parser)
    unit_option(parser, "--direct")
    text = "start even if a restore or rollback was interrupted"
    parser.add_argument("--unfinished", action="store_true", help=text)


def wait_for_peer_secondary(call: Call, name: str) -> None:
    """Both disks are primary during a migration. A guest may boot only after the peer's is secondary."""
    end = clock.monotonic() + call.timeout
    while (state := kernel.read().get(name)) and state.connected and state.peer_role == "Primary":
        if clock.monotonic() > end:
            raise Failure(Exit.UNSAFE, f"{name}: its disk is in use on the peer, too")
        clock.sleep(POLL_INTERVAL)


def config_on_peer(local: LocalNode, vm: Vm) -> Vm:
    """A migrating guest keeps the configuration that it was started with, even if its file has changed."""
    found = as_running(local, vm, local.run.read(Run.DEFINITION.peer / vm.name))
    if found is None:
        restart = f"kc-vm-stop {vm.name} && kc-vm-start {vm.name}"
        raise Failure(Exit.CONFIG, f"{vm.name}: this node never had the configuration that it runs with: {restart}")
    return found


def volumes_of(local: LocalNode, vm: Vm, devices: list[str]) -> hardware.Volumes:
    """Without `devices`, return those that the guest needs, so that a dry run can print its command."""
    expected = [f"{kernel.by_res()}/{vm.name}/{number}" for number in (0, *hardware.extra_volumes(vm))]
    resource = kernel.resource_file(vm.name)
    volumes, found = hardware.classify_volumes(vm, devices or expected, absent_volumes(resource)), options(resource)
    disks, node = filter(None, volumes.disks), local.config.me.name
    untrimmed = (disk for disk in disks if not may_trim(found, vm.name, node, os.path.basename(disk)))
    return volumes._replace(untrimmed=tuple(untrimmed))


def note_old_keys(call: Call, vm: Vm, variables: str) -> None:
    """Leave the warning for kc-status, which cannot read the volume. An error here must not prevent the start."""
    with suppress(OSError):
        if vm.firmware == SECURE and firmware.has_old_keys(variables):
            hooks.warn_of_old_keys(call, vm.name)
            call.run.write(Run.OLD_KEYS / vm.name, "")


def exec_qemu(call: Call, local: LocalNode, vm: Vm) -> int:
    """Prepare and execute QEMU. The disk's role is the interlock: a secondary cannot be opened."""
    devices = kernel.volumes(vm.name)
    incoming = None if call.run.has(Run.RUNNING / vm.name) else call.run.read(Run.INCOMING / vm.name)
    if incoming is not None:
        vm = config_on_peer(local, vm)
    if vm.sees_protections:
        from kisscluster.cluster.observe import cpu_compatibility

        vm = cpu_compatibility.with_processor(local, vm, incoming is not None)
    if vm.has_generation:
        vm = vm._replace(generation=read_flag(local, Flags.GENERATION / vm.name).text)
    volumes = volumes_of(local, vm, devices)
    command = qemu.command(vm, call.run.root, volumes)
    if incoming is not None:
        command += qemu.INCOMING
    elif not call.dry:
        wait_for_peer_secondary(call, vm.name)
    limits = confine.limit(call, vm, incoming is not None)
    qemu.prepare(call.runner, vm, call.run.root, devices)
    if hardware.extra_volumes(vm):
        writeback.shorten(call.runner)
    if devices:
        if not call.dry:  # first: a full /run causes a retry, which would start a second swtpm
            call.run.write(Run.DEFINITION / vm.name, vm.edition)
            if vm.shown:
                call.run.write(Run.SHOWN / vm.name, vm.shown)
        firmware.place_files(call.runner, vm, call.run.root, volumes, incoming is not None)
    is_real = call.runner.announce(shlex.join(command))
    if not devices:
        raise Failure(Exit.UNAVAILABLE, f"{kernel.by_res()}/{vm.name}: its DRBD disk is not up on this node")
    if is_real:
        note_old_keys(call, vm, volumes.variables)
        if incoming is None:
            call.run.write(Run.RUNNING / vm.name, "")
        if call.run.has(Run.TURN):
            call.wake("failover")
        if incoming is None and hooks.has_snapshot(call, vm.name):
            socket = hooks.attach_snapshot(call, vm.name, len(volumes.disks))
            command = qemu.command(vm, call.run.root, volumes._replace(snap_to=socket))
        if qemu.has_console_folder(call.run.root):
            with suppress(OSError):  # it must not prevent the start
                command += guest_events.record(call.run.root, qemu.user(vm))
        if read_by_journal():
            call.log(f"{vm.name}: {journal.STARTING_QEMU}")
        os.dup2(2, 1)
        with confine.hiding_files(call, vm, limits):
            os.execvpe(command[0], command, environment())
    return Exit.OK


def still_awaits_guest(local: LocalNode, vm: Vm) -> bool:
    from kisscluster.cluster.decide.plan import awaits_guest

    node, facts = facts_of(local, vm)
    if not facts.primary or facts.down:
        return False
    return facts.me.running or awaits_guest(decide(node), node, facts)


def exec_with_retry(call: Call, local: LocalNode, vm: Vm) -> int:
    """Wait here for resources such as space in /run: systemd would count each attempt as a failure of the guest.

    An incoming migration cannot wait.
    """
    logged = ""
    while True:
        try:
            return exec_qemu(call, local, vm)
        except (OSError, Failure) as error:
            why = error_text(error)
            may_pass = is_out_of_resources(why) or isinstance(error, confine.OldLimits)
            if call.dry or not may_pass or call.run.has(Run.INCOMING / vm.name):
                raise
        if why != logged:
            call.log(f"{vm.name}: its start is delayed: {why}")
            logged = why
        clock.sleep(RETRY_INTERVAL)
        if not keeps_trying(local, vm):
            call.refuse(f"{vm.name}: not started: {why}")
            return Exit.AGAIN


def keeps_trying(local: LocalNode, vm: Vm) -> bool:
    """A node with a full /run knows nothing of its peer. But DRBD shows that the peer has a good copy."""
    node, facts = facts_of(local, vm)
    peer_could_start_it = node.stale and facts.me.same and not node.maintenance
    return not peer_could_start_it and still_awaits_guest(local, vm)


def disk_refusal(disk: Drbd | None) -> str:
    """systemd restarts a crashed QEMU without kc-promote. After this refusal the disk is demoted."""
    if disk and disk.partly_primary:
        return "only some of its volumes are primary"
    return NO_GOOD_COPY if disk and disk.disk not in GOOD_DISK else ""


def start_one(call: Call) -> int:
    local = load_node(call)
    if for_unit(call, "direct"):
        vm = named_vm(call, local)
        if read_flag(local, Flags.UNFINISHED / vm.name).yes:  # the disk may have been promoted before the flag
            call.refuse(f"{vm.name}: not started: a restore or rollback of its disks is unfinished")
            return Exit.AGAIN
        if why := disk_refusal(kernel.read().get(vm.name)):
            call.refuse(f"{vm.name}: not started: {why}")
            return Exit.AGAIN
        return exec_with_retry(call, local, vm)
    from kisscluster.cluster.act.starting import check_snapshot_stays, start_guest  # not for a failover

    vm = edited_vm(call, local)
    check_snapshot_stays(local, vm)
    call.note_typed()
    status = start_guest(call, local, vm, may_pass_on=True)
    if status in (Exit.AGAIN, Exit.TIMEOUT) or kernel.is_frozen(vm.name):
        from kisscluster.cluster.for_tools.outages import find_outages, report_outages  # a failover needs neither

        report_outages(call, find_outages(local, [vm.name]))
    return status


def work(call: Call) -> int:
    call.options.vm, *others = call.options.vms
    if not others:
        return start_one(call)
    from kisscluster.cluster.act.several_guests import start_all  # not for a failover

    return start_all(call, start_one)


DANGER = "with --unfinished, the guest runs on partly overwritten disks."
main = on_either_node(Command("kc-vm-start", "Start guests.", work, arguments, danger=DANGER))
