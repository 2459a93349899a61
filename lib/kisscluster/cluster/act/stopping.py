"""The ways to end a guest, and how long they take."""

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import FlagName
from kisscluster.base.systemd import unit, wait_for
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.peer_report import may_run_unheard
from kisscluster.cluster.observe.state_files import LocalNode, facts_of
from kisscluster.hypervisor import agent, qemu

BUTTON_INTERVAL = 10.0  # seconds; some guests miss the first press of the power button
QUIT_TIMEOUT, KILL_TIMEOUT, CHECK_INTERVAL = 5.0, 5.0, 0.2  # seconds
STOP_MARGIN = QUIT_TIMEOUT + KILL_TIMEOUT + 10  # seconds at most that a stop takes after stop_timeout
TIMED_OUT = "did not shut down"


def send_command(call: Call, name: str, command: str) -> None:
    """A QEMU that does not answer is ended by the next, harder step."""
    try:
        with qemu.connect(call.run.root, name, 2.0) as qmp:
            qmp.execute(command)
    except Failure as failure:
        call.log(f"{name}: {failure}")


def ask_agent(call: Call, name: str) -> bool:
    """Some guests ignore the power button but obey their agent."""
    try:
        return agent.shut_down(qemu.folder(call.run.root, name))
    except (Failure, OSError):
        return False  # the power button is the fallback


def warn_of_timeout(call: Call, name: str, timeout: float) -> None:
    advice = "; to allow more time, raise its stop_timeout" if timeout else ""
    call.warn(f"{name}: {TIMED_OUT} within {timeout:g} s, so its power is cut{advice}")


def report_power_cut(call: Call, vm: Vm, flag: FlagName) -> None:
    """After a typed command has stopped the guest by `flag`: warn if its unit had to cut the power.

    Only the duration shows that for a guest of the peer, or without a journal. It counts from the flag, because an
    earlier command may have begun the stop.
    """
    seconds = call.run.age(Run.LOCAL / flag) or 0.0
    call.relay_warnings(clock.wall() - seconds, unit("vm", vm.name), unit("migrate", vm.name))
    is_reported = any(line.startswith(f"{vm.name}: {TIMED_OUT}") for line in call.warnings)
    if seconds >= vm.stop_timeout and not (call.dry or is_reported):
        took = f"its stop took longer than its stop_timeout of {vm.stop_timeout:g} s"
        call.warn(f"{vm.name}: {took}, so its power was probably cut: see kc-log {vm.name}")


def cut_power(call: Call, name: str, process: qemu.Process) -> int:
    """End QEMU without notifying the guest. Return 124 if QEMU survives."""
    send_command(call, name, "quit")
    return Exit.OK if process.gone(QUIT_TIMEOUT) else kill(call, name, process)


def kill(call: Call, name: str, process: qemu.Process) -> int:
    process.kill()
    if process.gone(KILL_TIMEOUT):
        return Exit.OK
    call.refuse(f"{name}: its QEMU has survived SIGKILL: it may be waiting for its disk")
    return Exit.TIMEOUT


def power_off(call: Call, name: str) -> None:
    """This also works while the unit waits for the guest to shut down; that wait then ends."""
    if call.runner.announce(f"kc-monitor {name} qmp quit"):
        process = qemu.Process(call.run, name)
        if not process.gone(0):  # without a QEMU the file would stay, and block the next migration
            call.run.write(Run.STOPPING / name, "")  # otherwise it looks like a power-off by the guest
            cut_power(call, name, process)


def stop_duration(vm: Vm) -> float:
    """The longest time that a stop can take, in seconds."""
    return vm.stop_timeout + STOP_MARGIN


def may_still_run(node: NodeFacts, facts: VmFacts) -> bool:
    """Whether a stop has to wait. A peer that seems dead would never answer: see may_run_cut_off."""
    if facts.me.running:
        return True
    return not node.dead and (facts.may_run_there or facts.moving)


def wait_for_first_report(call: Call, local: LocalNode, vm: Vm) -> bool:
    """Before that report, a guest of the peer looks stopped. A command that promotes the disk need not wait."""
    end = clock.monotonic() + call.timeout
    while not (call.dry or local.run.has(Run.PEER_BOOT)) and may_run_unheard(*facts_of(local, vm)):
        if clock.monotonic() > end:
            return False
        clock.sleep(CHECK_INTERVAL)
    return True


def wait_until_stopped(call: Call, local: LocalNode, vm: Vm, facts: VmFacts, timeout: float) -> bool:
    """Stop the guest here and wait until it runs nowhere. Read `facts` before setting the flag."""
    call.progress(f"{vm.name}: waiting for its shutdown", limit=vm.stop_timeout)
    if facts.me.running:
        done = wait_for(call.runner, "stop", unit("vm", vm.name), timeout)
        if done.status:
            call.error(f"{vm.name}: {done.message}")
    end = clock.monotonic() + timeout
    while not call.dry and may_still_run(*facts_of(local, vm)):
        if clock.monotonic() > end:
            return False
        clock.sleep(CHECK_INTERVAL)
    return True
