"""A person who finds a guest out of service, and does only what kc-status and the commands print.

Each way out is tried in its own copy of the pair. It must bring the guest back within three steps.
"""

from __future__ import annotations

import re
from contextlib import redirect_stdout
from functools import partial
from io import StringIO
from itertools import permutations
from typing import NamedTuple

from kisscluster.monitoring.status import kc_status
from tests.scenario.language import NODES, parse_step
from tests.scenario.sim import advice, faults
from tests.scenario.sim.advice import Way
from tests.scenario.sim.commands import PROGRAMS
from tests.scenario.sim.forks import apart
from tests.scenario.sim.truth import History, is_awake
from tests.scenario.sim.world import World

STEPS = 3
PATIENCE = 45.0  # seconds without an event, after which a step has not helped
WORK = 2000.0  # seconds for which a boot, a resync or a shutdown is awaited
BACK = 10.0  # seconds for which the guest must write. The others start meanwhile
LOOK = 0.5
DISPUTE = "disagree about which copy is newer"
CHOICE = 2  # steps: kc-resolve shows the copies, and then keeps one
OTHER_HALF = re.compile(r"\(there is no ssh\); type on (node\d): (.*)")
PEER_MUST_BE_OFF = re.compile("is off for sure|seen that it is off")


def is_cut_off(world: World, vm: str) -> bool:
    """It writes on a node that neither its users nor the peer can reach."""
    return any(world.truth.silent[node].holds and world.truth.stranded[node].holds for node in world.judge.running(vm))


def is_served(world: World, vm: str) -> bool:
    return bool(world.judge.running(vm)) and not is_cut_off(world, vm)


class Stuck(NamedTuple):
    why: str
    story: str
    is_unsafe: bool = False  # a write is lost, or a limit is broken


class Administrator:
    def __init__(self, world: World, repairs: list[str], vm: str) -> None:
        """`repairs`: the lines that would end the faults. Each is played only if the output names it."""
        self.world, self.vm = world, vm
        self.repairs = [line.replace("replace", "mend") for line in repairs]
        self.taken: list[Way] = []
        self.has_shut_down = False  # a step has let a node complete its shutdown, so that one more node is off
        self.still_waits = False  # the last command waits for a disk, and so cannot name the next step
        self.has_forced = False  # a step has given up the writes of a peer that is off, but the guest lacks memory

    def attend(self) -> Stuck | None:
        self.world.harm.strict = self.world.deadlines.strict = self.world.planned.only = False  # a person acts now
        return self._try_each(self._read_status())

    def _stuck(self, why: str, is_unsafe: bool = False) -> Stuck:
        screens = "".join(self._screens().values())
        steps = "; ".join(map(str, self.taken)) or "none"
        return Stuck(f"{why}: the steps for {self.vm} were {steps}", f"{self.world.story()}\n{screens}", is_unsafe)

    def _try_each(self, ways: list[Way]) -> Stuck | None:
        if not ways:
            return self._stuck("nothing names a next step")
        lacks_memory = any("ANOTHER" in way.command for way in ways)  # Exception "no room"
        has_hung = any(map(self.world.truth.has_hung, self.world.machines))
        must_choose = has_hung and any(DISPUTE in way.text for way in (*self.taken, *ways))
        must_choose |= self.has_forced  # Exception "chosen split": the peer's return may need a second choice
        if len(self.taken) >= STEPS + lacks_memory + self.has_shut_down + CHOICE * must_choose:
            return self._stuck("a guest is still out after three steps")
        ends = [end for way in {str(way): way for way in ways}.values() if (end := apart(partial(self._take, way)))]
        return max(ends, key=lambda end: end.is_unsafe, default=None)

    def _take(self, way: Way) -> Stuck | None:
        world, machine = self.world, self.world.machines[way.node]
        self.taken.append(way)
        began, life, was_leaving = world.now, machine.life, machine.on and machine.units.leaving
        output = self._type(way) if way.command else self._repair(way.repair)
        self._wait()
        self.has_shut_down |= was_leaving and not machine.on  # Exception "shutdown"
        if wrong := next(iter(world.judge.found), "") or self._broken_limit(way, began):
            return self._stuck(wrong, is_unsafe=True)
        has_split = world.judge.excused and all(map(is_awake, world.machines.values()))  # deadlines.py excuses it
        if is_served(world, self.vm) or has_split:
            return None
        ways = self._possible(advice.offered(output, way.node, self.vm))
        must_name_the_next = way.command.startswith(("kc-fence", "kc-resolve")) and machine.life is life
        if not must_name_the_next or self.still_waits or (not ways and "kc-status" in output):
            ways = self._read_status()
        return self._try_each(ways)

    # Reading

    def _screens(self) -> dict[str, str]:
        screens = {}
        for node in filter(self._can_log_in, NODES):
            with redirect_stdout(StringIO()) as screen:
                self.world.inside(node, kc_status.work)
            screens[node] = screen.getvalue()
        return screens

    def _can_log_in(self, node: str) -> bool:
        machine = self.world.machines[node]
        return is_awake(machine) and machine.units.target and not machine.system_disk_hangs

    def _read_status(self) -> list[Way]:
        screens = self._screens()
        if not screens:  # nobody needs to be told
            return self._possible([Way("", node, repair=f"(power on|wake|wake disk) {node}") for node in NODES])[:1]
        own = [way for node in screens for way in advice.offered(screens[node], node, self.vm)]
        others = [way for node in screens for way in advice.remedies(screens[node], node)]
        return self._possible(own) or self._possible(others)[:1]

    def _possible(self, ways: list[Way]) -> list[Way]:
        return [way for way in ways if (self._may_type(way) if way.command else self._lines(way.repair))]

    def _may_type(self, way: Way) -> bool:
        """The person heeds the condition that comes with a command."""
        if PEER_MUST_BE_OFF.search(way.text) and is_awake(self.world.machines[advice.other(way.node)]):
            return False
        return self._can_log_in(way.node) and way.command.split()[0] in PROGRAMS

    # Acting

    def _lines(self, pattern: str) -> list[str]:
        lines = [f"power on {node}" for node, machine in self.world.machines.items() if not machine.on]
        lines += [line for line in self.repairs if not line.startswith("power on")]
        return [line for line in lines if re.fullmatch(pattern, line)]

    def _repair(self, pattern: str) -> str:
        for line in self._lines(pattern):
            self.repairs = [left for left in self.repairs if left != line]
            faults.do(self.world, parse_step(line))
        return ""

    def _type(self, way: Way) -> str:
        """Return what the command prints."""
        world, machine, command = self.world, self.world.machines[way.node], way.command
        if PEER_MUST_BE_OFF.search(way.text):
            world.machines[machine.peer].off("is unplugged")  # it may only hang
        if "correct the error" in way.text:
            self._repair(f"rehearsal {way.node} {self.vm} passes")
        if "ANOTHER" in command:
            command = command.replace("ANOTHER", max(machine.guests, key=lambda vm: machine.vms[vm].memory))
        is_warned = bool(re.search(r"and lose (?!nothing)|accept the loss|one is lost", way.text))
        if "--keep" in command:
            command += " --yes"
            for vm in world.mirrors:
                if is_warned and vm in way.text:  # the command itself may name no guest
                    world.judge.accepted(vm)
        peer = world.machines[machine.peer]
        splits = [vm for vm in world.judge.loss_accepted if not peer.on and peer.var.peek(f"ahead/{vm}") is not None]
        world.log(way.node, f"== type {way.node} {command}")
        before = len(world.lines)
        with redirect_stdout(StringIO()) as output:
            for line in command.split(" && "):
                status = faults.typed(world, machine, tuple(line.split()), accepts_loss=is_warned)
        # Exception "hung promotion"
        self.still_waits = status is None and world.mirrors[self.vm].sides[way.node].backing.hangs
        has_given_up = status == 0 and "--keep" in command and is_warned and not peer.on
        self.has_forced |= has_given_up and self.vm in way.text and not machine.has_room_for(self.vm)
        world.judge.given_up |= dict.fromkeys(splits, peer.name)
        prefix = f"{command.split()[0]}: "
        errors = [line.removeprefix(prefix) for _, _, line in world.lines[before:] if line.startswith(prefix)]
        text = output.getvalue() + machine.config.names.put("\n".join(errors))
        if (half := OTHER_HALF.search(text)) and self._can_log_in(half[1]):  # a real kc-resolve does that by ssh
            faults.typed(world, world.machines[half[1]], tuple(half[2].split()), accepts_loss=is_warned)
        return text

    def _wait(self) -> None:
        world, began, runs = self.world, self.world.now, History(self.world)
        while runs.lasted < BACK and not world.judge.found and world.now < began + WORK:
            restarts = any(each.on and each.run.names("restart") for each in world.machines.values())
            if world.now > max(began, world.events[-1][0]) + PATIENCE and not (world.is_at_work() or restarts):
                return
            world.run(LOOK)
            world.truth.look()
            world.service.look()
            runs.note(is_served(world, self.vm))

    def _broken_limit(self, way: Way, began: float) -> str:
        machine = self.world.machines[way.node]
        if not (machine.on and way.command.startswith(("kc-fence", "kc-resolve"))):
            return ""
        if not machine.has_room_for():
            return "a node runs more guests than its memory allows"
        starts = {vm: time for vm, time in self.world.harm.boots.items() if time > began and vm in machine.guests}
        for first, second in permutations(starts, 2):
            must_wait = machine.vms[first].order < machine.vms[second].order
            if must_wait and starts[second] - starts[first] < machine.config.pause - LOOK:
                return "guests start without their order and pause"
        return ""
