"""kc-vm-stop: shut a guest down through systemctl. With --direct, its unit stops QEMU."""

import argparse
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.cli import JOURNAL_TIMEOUT, Call, Command, error_text
from kisscluster.base.config import Resource, Vm
from kisscluster.base.exits import Exit, Failure, is_out_of_resources
from kisscluster.base.node_names import quoted
from kisscluster.base.sd_notify import notify
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Flags, Run
from kisscluster.base.systemd import enqueue, unit
from kisscluster.cluster.act.flags import await_peer, clear_failure, set_flag
from kisscluster.cluster.act.stopping import (
    BUTTON_INTERVAL,
    CHECK_INTERVAL,
    STOP_MARGIN,
    ask_agent,
    cut_power,
    kill,
    may_still_run,
    power_off,
    report_power_cut,
    send_command,
    stop_duration,
    wait_for_first_report,
    wait_until_stopped,
    warn_of_timeout,
)
from kisscluster.cluster.arguments import (
    checked_vm_name,
    edited_vm,
    for_unit,
    load_node,
    named_vm,
    not_here,
    on_either_node,
    unit_option,
    vm_or_unknown,
    vms_argument,
)
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.peer_report import may_run_cut_off, may_run_unheard
from kisscluster.cluster.decide.safety_rules import must_end
from kisscluster.cluster.for_tools import hooks
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, facts_of, facts_of_all
from kisscluster.hypervisor import qemu
from kisscluster.hypervisor.flushing import flush_both_copies

SLOWEST_SHUTDOWN = 3600.0  # seconds after that in which a power-off is not the guest's own wish; updates take long
LOOK_INTERVAL = 2.0  # seconds between two checks whether a guest that shuts down also runs on the peer
JOURNAL_WINDOW = 60.0  # seconds; how far back the journal is searched for the last start
# exit statuses of kc-vm-start (something is missing) and setpriv(1) (cannot run QEMU); the first of systemd's own
NEVER_RAN, FIRST_SYSTEMD_STATUS = (str(int(Exit.UNAVAILABLE)), "126", "127"), 200
LAST_WAIT = 1.0  # seconds for the last look at one of several guests whose time is over


class Stop(NamedTuple):
    """A stop that has been requested. The facts are from before that."""

    node: NodeFacts
    facts: VmFacts
    limit: float  # seconds
    end: float  # on the monotonic clock


def arguments(parser: argparse.ArgumentParser) -> None:
    vms_argument(parser)
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--now", action="store_true", help="power the guest off at once; for a guest that hangs")
    for option in ("--direct", "--ended", "--failed"):
        unit_option(how, option)


def shutdown_timeout(call: Call, vm: Resource) -> float:
    """Seconds that the guest gets to shut down; 0 if it also runs on the peer, with the same addresses.

    An unreadable configuration is no reason to cut its power.
    """
    with suppress(Failure):
        if must_end(*facts_of(load_node(call), vm)):
            return 0.0
    return vm.stop_timeout if isinstance(vm, Vm) else 120.0


def end_qemu(call: Call, vm: Resource) -> int:
    """Power button until stop_timeout, then quit, then SIGKILL; 124 if it survives (docs/dev/platform.md, "Ends")."""
    if call.environment.get("EXIT_CODE"):
        return Exit.OK  # systemd also runs ExecStop= after QEMU has exited by itself
    for command in ("system_powerdown", "quit"):
        call.runner.announce(f"kc-monitor {vm.name} qmp {command}")
    if call.dry:
        return Exit.OK
    # write this first: if systemd stops a QEMU that is just starting, that must not count as a power-off by the guest
    with suppress(OSError):  # a full /run must not cost the guest its clean shutdown
        call.run.write(Run.STOPPING / vm.name, "")
    process = qemu.Process(call.run, vm.name)
    if process.gone(0):
        return Exit.OK
    if call.run.has(Run.INCOMING / vm.name) and not call.run.has(Run.RUNNING / vm.name):
        return kill(call, vm.name, process)  # it never ran here; `quit` would flush a disk that may be frozen
    timeout = shutdown_timeout(call, vm)
    notify(f"EXTEND_TIMEOUT_USEC={int((timeout + STOP_MARGIN) * 1e6)}")
    begun = clock.monotonic()
    press_at = begun + BUTTON_INTERVAL if timeout > 0 and ask_agent(call, vm.name) else begun
    while (now := clock.monotonic()) < begun + timeout:
        if now >= press_at:
            send_command(call, vm.name, "system_powerdown")
            press_at = now + BUTTON_INTERVAL
        if process.gone(min(LOOK_INTERVAL, begun + timeout - now)):
            return Exit.OK
        timeout = shutdown_timeout(call, vm)  # the peer's report may have been void at the first look
    warn_of_timeout(call, vm.name, timeout)
    return cut_power(call, vm.name, process)


def flush_mirror(call: Call, name: str) -> None:
    """The demotion comes next. After it, no resync would mend what the peer's cache loses in a power cut."""
    disk = kernel.read().get(name)
    if disk is None or not disk.even or (disk.role, disk.peer_role) != ("Primary", "Secondary") or call.dry:
        return  # a migration has its own flush, and DRBD keeps track of what a resync or a lost peer lacks
    try:
        if hooks.has_snapshot(call, name):
            hooks.flush_by_snapshot(call, name)
        else:
            flush_both_copies(kernel.volumes(name))
    except (Failure, OSError) as error:
        call.warn(f"{name}: its last writes may still be in the peer's cache: {error_text(error)}")


def clean_up(call: Call, vm: Resource) -> int:
    """Remove the interfaces and state files after QEMU has exited. A guest that powered itself off stays off."""
    if isinstance(vm, Vm):
        qemu.remove_taps(call.runner, vm)
    gave_up = call.environment.get("EXIT_STATUS") == str(int(Exit.AGAIN))  # from kc-vm-start, before QEMU ran
    clean = call.environment.get("SERVICE_RESULT") == "success" and not gave_up
    asked = call.remove(call.run, Run.STOPPING / vm.name)
    if (age := call.run.age(Run.PRESSED / vm.name)) is not None:
        asked |= clean and age < SLOWEST_SHUTDOWN
        call.remove(call.run, Run.PRESSED / vm.name)
    # Nothing else may write: QEMU has ended, and a restore waits for the end of `running`
    if (clean or asked) and call.environment.get("EXIT_CODE") and call.run.has(Run.RUNNING / vm.name):
        flush_mirror(call, vm.name)
    if clean and not asked and call.run.has(Run.RUNNING / vm.name):
        call.log(f"{vm.name}: the guest switched itself off; start it again with: kc-vm-start {vm.name}")
        call.write(call.run, Run.OFF / vm.name, "")
    for what in (Run.DEFINITION, Run.SHOWN, Run.OLD_KEYS):
        call.remove(call.run, what / vm.name)
    # after a failure systemd restarts the guest; if it gives up, kc-vm-failed@ removes the file
    if clean or asked or gave_up:
        call.remove(call.run, Run.RUNNING / vm.name)
    if asked and call.environment.get("SERVICE_RESULT") == "signal":
        # its stop has killed a hung QEMU; without the failure, systemd does not start kc-vm-failed@
        enqueue(call.runner, "reset-failed", [unit("vm", vm.name)])
    with suppress(OSError):  # with a full /run, a failure here would make systemd start the guest again
        call.wake("failover")
    return Exit.OK


def leave_down(call: Call, name: str) -> int:
    """systemd has given up on the guest. If this node was at fault, a successful rehearsal clears the failure."""
    call.runner.timeout = JOURNAL_TIMEOUT
    why = qemu.last_error(call.runner, unit("vm", name), clock.wall() - JOURNAL_WINDOW)
    status = call.environment.get("MONITOR_EXIT_STATUS", "")  # of the last start; see systemd.exec(5)
    call.remove(call.run, Run.RUNNING / name)
    systemd_failed = status.isdecimal() and int(status) >= FIRST_SYSTEMD_STATUS
    if status in NEVER_RAN or systemd_failed or is_out_of_resources(why):
        # first: if /run is still full this raises, and the guest starts again once systemd's start limit has expired
        reason = quoted(why) if why else f"it could not be started: {status}"
        call.write(call.run, Run.UNREADY / name, as_value(reason))
        call.log(f"{name}: it could not be started three times, and is tried again once a rehearsal succeeds: {why}")
    else:
        call.log(f"{name}: it failed too often; start it again with: kc-vm-start {name}")
    call.write(call.run, Run.FAILED / name, "")
    call.wake("failover")
    return Exit.OK


def request_stop(call: Call, local: LocalNode, vm: Vm) -> Stop:
    """Set the flag `stopped`, which also holds after a failover."""
    call.runner.timeout = call.timeout = max(call.timeout, stop_duration(vm))
    call.progress(f"{vm.name}: requesting its stop")
    call.note_typed()
    try:
        edited_vm(call, local)  # report an error in the file now, not at the next start
    except Failure as failure:
        call.error(f"{vm.name} will not start again until this is fixed: {failure}")
    node, facts = facts_of(local, vm)
    if call.options.now and facts.may_run_there and not facts.me.running:
        raise not_here(call, local, facts)
    if not facts.stopped:
        set_flag(call, local, Flags.STOPPED / vm.name, True)
    if call.options.now:
        power_off(call, vm.name)
    return Stop(node, facts, call.timeout, clock.monotonic() + call.timeout)


def await_stop(call: Call, local: LocalNode, vm: Vm, stop: Stop) -> int:
    """Wait until the guest is down, and report that."""
    if not wait_for_first_report(call, local, vm):
        peer = local.config.peer.name
        call.refuse(f"{vm.name} may still run on {peer}, which this node has not heard yet. "
                    f"The stop is recorded, and takes effect when {peer} answers.")
        return Exit.TIMEOUT
    await_peer(call, local, Flags.STOPPED / vm.name, True)
    if not wait_until_stopped(call, local, vm, stop.facts, call.timeout):
        call.refuse(f"{vm.name} has not stopped within {stop.limit:g} s: see kc-status")
        return Exit.TIMEOUT
    if may_run_cut_off(*facts_of(local, vm)):
        peer = local.config.peer.name
        call.refuse(f"{vm.name} may still run on {peer}, which is either off or cut off from both networks. "
                    f"The stop is recorded, and takes effect when {peer} answers again. "
                    f"If you have seen that {peer} is off: kc-fence --confirm")
        return Exit.TIMEOUT
    clear_failure(call, local, vm.name)
    if may_still_run(stop.node, stop.facts) and not call.options.now:
        report_power_cut(call, vm, Flags.STOPPED / vm.name)
    call.log(f"{vm.name} stays stopped until: kc-vm-start {vm.name}")
    call.answer(vm=vm.name, running="no")
    return Exit.OK


def is_awaited(local: LocalNode, node: NodeFacts, facts: VmFacts) -> bool:
    """False also if kc-vm-start has cleared the flag meanwhile."""
    is_unheard = not local.run.has(Run.PEER_BOOT) and may_run_unheard(node, facts)
    return facts.stopped and (is_unheard or may_still_run(node, facts))


def stop_all(call: Call) -> int:
    """Request all stops first. Then report each as soon as it has ended: its duration shows a power cut."""
    from kisscluster.cluster.act.several_guests import SeveralGuests  # the units do not need it

    guests, stops = SeveralGuests(call), dict[Vm, Stop]()
    local = guests.local

    def request(vm: Vm, guest_call: Call) -> int:
        stops[vm] = request_stop(guest_call, local, vm)
        return Exit.OK

    def report(vm: Vm, guest_call: Call) -> int:
        stop = stops.pop(vm)
        guest_call.timeout = max(LAST_WAIT, stop.end - clock.monotonic())
        return await_stop(guest_call, local, vm, stop)

    for vm in guests.vms:
        guests.run(vm.name, partial(request, vm))
    # kc-failover queues the same jobs, and `report` repeats them with a check of the result
    enqueue(call.runner, "stop", [unit("vm", vm.name) for vm, stop in stops.items() if stop.facts.me.running])
    while stops:
        for vm, node, facts in facts_of_all(local, list(stops)):
            if call.dry or clock.monotonic() > stops[vm].end or not is_awaited(local, node, facts):
                guests.run(vm.name, partial(report, vm))
        if stops:
            call.progress(f"waiting for the shutdown of {', '.join(vm.name for vm in stops)}")
            clock.sleep(CHECK_INTERVAL)
    return guests.finish("the stop has failed for")


def work(call: Call) -> int:
    call.options.vm, *others = call.options.vms
    if others:
        return stop_all(call)
    if for_unit(call, "ended"):
        return clean_up(call, vm_or_unknown(call))
    if for_unit(call, "failed"):
        return leave_down(call, checked_vm_name(call.options.vm))
    if for_unit(call, "direct"):
        return end_qemu(call, vm_or_unknown(call))
    local = load_node(call)
    vm = named_vm(call, local)
    return await_stop(call, local, vm, request_stop(call, local, vm))


PURPOSE = "Shut guests down, and keep them stopped until kc-vm-start."
DANGER = "the guest's power is cut after its stop_timeout, or at once with --now. Unwritten data is then lost."
main = on_either_node(Command("kc-vm-stop", PURPOSE, work, arguments, timeout=140, danger=DANGER))
