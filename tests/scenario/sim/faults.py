"""What can happen to the simulated pair: every verb of the language."""

from __future__ import annotations

import shlex
from collections.abc import Callable
from itertools import groupby

from tests.scenario.language import Step
from tests.scenario.sim.commands import PROGRAMS
from tests.scenario.sim.machine import Machine
from tests.scenario.sim.networks import Port
from tests.scenario.sim.old_machine import OldMachine
from tests.scenario.sim.typed import Typed
from tests.scenario.sim.world import World

HARMLESS = ("type", "power on", "wake", "plug", "restore", "pass", "join", "switch on", "ping address on", "continue",
            "mend", "replace", "free", "quick", "resync", "boot", "late", "show")
PANIC_REBOOTS = 5.0  # seconds: kernel.panic=5


def do(world: World, step: Step) -> None:
    """One fault or repair; a typed command is waited for."""
    node = step.words[0] if step.words and step.words[0] in world.machines else ""
    world.log(node or "pair", f"== {step}")
    if not step.text.startswith(HARMLESS):
        world.truth.disturbed()
    world.planned.note(step.text)
    FAULTS[step.verb](world, *step.words)
    world.rechecked()
    world.truth.look()


def _power_off(world: World, node: str) -> None:
    world.machines[node].off("has no power")


def _power_on(world: World, node: str) -> None:
    if not world.machines[node].on:
        world.machines[node].boot()


def _panic(world: World, node: str) -> None:
    machine = world.machines[node]
    if machine.on:
        machine.off("panics")
        # A server keeps its power meanwhile, so a fence command ends its boot
        world.clock.after(0 if machine.boot_time else PANIC_REBOOTS, None, _power_on, world, node)


def _hang(world: World, node: str) -> None:
    world.machines[node].hang()


def _wake(world: World, node: str) -> None:
    world.machines[node].wake()


def _carrier(up: bool) -> Callable[[World, str, str], None]:
    def change(world: World, node: str, network: str) -> None:
        world.networks.ports[node, network].carrier = up
        if not up:
            world.networks.lose_carrier(node, network)
        if network == "storage":  # one cable: both ends see it
            other = world.machines[node].peer
            world.networks.ports[other, network].carrier = up
    return change


def _drop(world: World, node: str, network: str, way: str) -> None:
    port = world.networks.ports[node, network]
    port.lost_in |= way in ("in", "")
    port.lost_out |= way in ("out", "")


def _filter(world: World, node: str, network: str, way: str) -> None:
    port = world.networks.ports[node, network]
    port.filter_in |= way in ("in", "")
    port.filter_out |= way in ("out", "")


def _address(there: bool) -> Callable[[World, str, str], None]:
    def change(world: World, node: str, network: str) -> None:
        world.networks.ports[node, network].address = there
    return change


def _card(world: World, node: str, state: str) -> None:
    """That of the production network, as Intel AMT does."""
    world.networks.ports[node, "production"].card = state == "answers"


def _old_machine(world: World, node: str) -> None:
    world.old = world.old or OldMachine(world, world.machines[node])


def _delay(world: World, node: str, network: str, seconds: str) -> None:
    world.networks.ports[node, network].delay = float(seconds)


def _duplicate(world: World, node: str, network: str) -> None:
    world.networks.ports[node, network].twice = True


def _reorder(world: World, node: str, network: str) -> None:
    world.networks.ports[node, network].shuffled = True


def _narrow(world: World, node: str, network: str) -> None:
    world.networks.ports[node, network].narrow = True


def _load(world: World, vm: str, rate: str) -> None:
    world.loads[vm].rate = float(rate)


def _variables(world: World, vm: str, seconds: str) -> None:
    for machine in world.machines.values():
        if (guest := machine.guests.get(vm)) and guest.watched:
            guest.wrote_variables()  # QEMU remembers the writes so far
    world.variable_writes[vm] = float(seconds)


def _rehearsal(world: World, node: str, vm: str, result: str) -> None:
    machine = world.machines[node]
    machine.rehearsals[vm] = result
    if machine.on:
        machine.rehearse()


def _link(world: World, mbit: str) -> None:
    world.hardware.mbit = float(mbit)
    world.slowest_link = min(world.slowest_link, world.hardware.speed)


def _resync(world: World, seconds: str) -> None:
    world.pace.disks.resync = float(seconds)


def _pass(world: World, node: str, network: str) -> None:
    port = world.networks.ports[node, network]
    world.networks.ports[node, network] = Port(carrier=port.carrier, address=port.address, card=port.card)


def _part(parted: bool) -> Callable[[World, str], None]:
    def change(world: World, _: str) -> None:
        world.networks.parted = parted
    return change


def _switch(world: World, state: str) -> None:
    world.networks.switch = state == "on"


def _ping_address(world: World, state: str) -> None:
    world.networks.ping_address = state == "on"


def _pings(world: World, kind: str, amount: str) -> None:
    setattr(world.networks.noise, kind, float(amount))


def _kill(world: World, node: str, process: str, vm: str) -> None:
    machine = world.machines[node]
    if not machine.on:
        return
    if process == "qemu":
        if guest := machine.guests.get(vm):
            world.harm.kills[vm].append(world.now)
            guest.end(137)
    elif process == "kc-heartbeat":
        if machine.units.heartbeat:
            machine.units.heartbeat.kill()
    else:
        for task in list(machine.life.tasks):
            if task.program == process and vm in task.argv and ("--direct" in task.argv) == (process == "kc-migrate"):
                task.kill()


def _end(world: World, node: str, _: str, vm: str) -> None:
    machine = world.machines[node]
    if machine.on and (guest := machine.guests.get(vm)):
        world.harm.kills[vm].append(world.now)
        if guest.status == "running":
            world.service.off.add(vm)
        guest.end(0)


def _stop(world: World, node: str, process: str, vm: str) -> None:
    machine = world.machines[node]
    if process == "qemu":
        if guest := machine.guests.get(vm):
            guest.stop()
    else:
        machine.units.stop_heartbeat()


def _continue(world: World, node: str, process: str, vm: str) -> None:
    machine = world.machines[node]
    if process == "qemu":
        if guest := machine.guests.get(vm):
            guest.resume()
    else:
        machine.units.continue_heartbeat()


def _fail_disk(world: World, node: str, vm: str) -> None:
    side = world.mirrors[vm].sides[node]
    side.broken = True
    if side.state:
        side.fail()


def _mend_disk(world: World, node: str, vm: str) -> None:
    """The disk below is good again; what was on it is as it was, and the peer has what is missing."""
    side = world.mirrors[vm].sides[node]
    side.broken = False
    side.reattach()


def _replace_disk(world: World, node: str, vm: str) -> None:
    """An empty disk with fresh meta-data (create-md): the peer has everything."""
    side = world.mirrors[vm].sides[node]
    if not side.broken:
        return
    side.broken = False
    side.replace_disk()
    side.reattach()


def _late_disk(world: World, node: str, vm: str) -> None:
    for side in world.machines[node].sides():
        side.is_late |= vm in ("", side.mirror.name)


def _show_disk(world: World, node: str) -> None:
    for side in world.machines[node].sides():
        side.is_late = side.missing = False


def _hang_disk(world: World, node: str, vm: str) -> None:
    machine = world.machines[node]
    if not machine.on:
        return
    machine.system_disk_hangs |= not vm
    for side in machine.sides():
        side.backing.hangs |= vm in ("", side.mirror.name)


def _delay_disk(world: World, node: str, seconds: str) -> None:
    for side in world.machines[node].sides():
        side.backing.delay = float(seconds) * len(world.mirrors)  # the guests take turns


def _wake_disk(world: World, node: str) -> None:
    world.machines[node].system_disk_hangs = False
    for side in world.machines[node].sides():
        side.backing.wake()


def _fill(world: World, node: str) -> None:
    world.machines[node].run.full = True
    world.harm.suspects.discard(world.machines[node].peer)  # Exception "reset"


def _free(world: World, node: str) -> None:
    world.machines[node].run.full = False
    world.machines[node].rehearse()


def _clock(world: World, node: str, seconds: str) -> None:
    world.machines[node].step += float(seconds)


def _slow_disk(world: World, node: str, seconds: str) -> None:
    world.machines[node].sync_takes(float(seconds))


def _quick_disk(world: World, node: str) -> None:
    world.machines[node].sync_takes(0.0)


def _stall(world: World, node: str, program: str, name: str, seconds: str, number: str) -> None:
    world.stalls[node, program, name] = int(number or 1), float(seconds)


def _boot(world: World, node: str, seconds: str) -> None:
    world.machines[node].boot_time = float(seconds)


def _shut_down(world: World, node: str, end: Callable[[Machine], None] = Machine.halt) -> None:
    machine = world.machines[node]
    if machine.on and not (machine.units.target_stopping or machine.is_booting):
        machine.units.shut_down(lambda: end(machine))


def _reboot(world: World, node: str) -> None:
    _shut_down(world, node, _rebooted)


def _rebooted(machine: Machine) -> None:
    machine.halt()
    machine.boot()


def _type(world: World, node: str, status: str, command: str) -> None:
    """A person's line, run to its end."""
    got: int | None = 0
    skipped = False
    words = shlex.shlex(command, posix=True, punctuation_chars=";&")
    words.whitespace_split = True
    for joint, line in groupby(words, lambda word: word in (";", "&&")):
        argv = tuple(line)
        if joint:
            skipped = argv[0] == "&&" and got != 0
        elif not skipped:
            got = typed(world, world.machines[node], argv)
    if got != int(status or 0):
        world.violated(f"{node}: {command}: ended with {got}, expected {status or 0}")


def typed(world: World, machine: Machine, argv: tuple[str, ...], patience: float = 200.0,
          accepts_loss: bool = True) -> int | None:
    """The exit status of a command that a person types, or None where it never ended."""
    ended: list[int | None] = []
    if argv[0] == "kc-resolve" and "--keep" in argv and accepts_loss:
        for vm in world.mirrors.keys() & argv:
            world.judge.accepted(vm)
    if argv[0] in PROGRAMS:
        Typed(machine, argv, ended.append)
    else:
        task = machine.clock.spawn(machine.life, lambda: _by_hand(world, machine, argv), ended.append)
        task.owner = machine
    end = world.clock.now + patience
    while not ended and world.clock.now < end and machine.on:
        world.run(0.05)
    return ended[0] if ended else None


def _by_hand(world: World, machine: Machine, argv: tuple[str, ...]) -> int:
    """The other programs that an administrator types, as kc-status suggests them."""
    world.truth.disturbed()
    world.harm.command(argv)
    if argv[0] == "sync":
        machine.var.sync_all()
        return 0
    if argv[0] in ("rm", "touch"):
        for path in argv[1:]:
            if not path.startswith("-"):
                store = machine.var if path.startswith(machine.var.root) else machine.run
                name = path.removeprefix(store.root + "/")
                _ = store.remove(name) if argv[0] == "rm" else store.write(name, "")
                if argv[0] == "touch" and name.startswith("ahead/"):
                    world.judge.accepted(name.partition("/")[2])
        return 0
    if "--force" in argv or "--discard-my-data" in argv:
        world.judge.accepted(argv[-1])
    return machine.execute(argv, 60).status


FAULTS: dict[str, Callable[..., None]] = {
    "power off": _power_off, "power on": _power_on, "panic": _panic, "hang": _hang, "wake": _wake,
    "unplug": _carrier(False), "plug": _carrier(True), "drop": _drop,
    "filter": _filter, "lose address": _address(False), "restore address": _address(True),
    "card": _card, "old machine": _old_machine, "delay": _delay, "duplicate": _duplicate,
    "reorder": _reorder, "narrow": _narrow, "pass": _pass, "part": _part(True), "join": _part(False), "switch": _switch,
    "ping address": _ping_address, "pings": _pings, "kill": _kill, "end": _end, "stop": _stop, "continue": _continue,
    "fail disk": _fail_disk, "mend disk": _mend_disk, "replace disk": _replace_disk,
    "late disk": _late_disk, "show disk": _show_disk,
    "hang disk": _hang_disk, "delay disk": _delay_disk, "wake disk": _wake_disk,
    "fill run": _fill, "free run": _free, "clock": _clock, "reboot": _reboot, "load": _load,
    "variables": _variables, "rehearsal": _rehearsal,
    "link": _link, "resync": _resync, "shut down": _shut_down, "boot": _boot,
    "slow disk": _slow_disk, "quick disk": _quick_disk, "stall": _stall, "type": _type,
}
