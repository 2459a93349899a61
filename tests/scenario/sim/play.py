"""A scenario file on the simulated pair."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.decide.facts import Links, NodeFacts
from kisscluster.cluster.decide.quorum import FACTS, decide
from kisscluster.cluster.observe.state_files import LocalNode, node_facts
from tests.lab.standin.terms import Meta
from tests.scenario.language import VMS, Condition, Scenario, Step
from tests.scenario.sim import faults, patches
from tests.scenario.sim.deadlines import EVERY
from tests.scenario.sim.disks import GARBAGE
from tests.scenario.sim.site import SIZES
from tests.scenario.sim.transfer import Hardware
from tests.scenario.sim.world import World

GRID = 0.05  # seconds between two looks at what must always or never be true
# These conditions run a command's code. A lasting one is checked after each change, and otherwise every SLOW_GRID
COSTLY, SLOW_GRID = ("healthy", "decides", "sees", "says"), 0.25
MARK_FOLDERS = {"ahead": "ahead", "even": "even", "yielded": "yields", "claimed": "claim", "pending": "pending"}
PAIRS: dict[tuple[str, ...], World] = {}


class Failed(AssertionError):
    """A promise of the scenario does not hold. The text has the whole run."""


def healthy_pair(scenario: Scenario) -> World:
    """The pair with which the scenario begins. It depends only on `scenario.setup`."""
    names = (*VMS, "web3") if "vm web3" in scenario.header else VMS
    vms = {vm: scenario.settings(f"vm {vm}") for vm in names}
    obey = [settings.pop("obeys", None) for settings in vms.values()]  # of the guest itself, and no key of its file
    loads = {vm: replace(SIZES[settings.pop("size")]) for vm, settings in vms.items() if "size" in settings}
    hardware = Hardware(**{key: int(value) for key, value in scenario.settings("hardware").items()})
    world = World(scenario.settings("config"), names, vms, scenario.fences(), loads=loads, hardware=hardware)
    world.obedient = any(obey)
    if "begins" in scenario.header:
        begin_alone(world)
    else:
        world.begin()
    return world


def shared_pair(scenario: Scenario) -> World:
    """Use it only in a fork. Booting a new pair takes longer than most scenarios."""
    patches.install()  # the pair may be from an earlier test file
    if scenario.setup not in PAIRS:
        PAIRS[scenario.setup] = healthy_pair(scenario)
    return PAIRS[scenario.setup]


class Play:
    """One run of one scenario. It uses the pair up."""

    def __init__(self, scenario: Scenario, world: World | None = None) -> None:
        self.scenario = scenario
        self.world = world or healthy_pair(scenario)
        self.looked = 0.0
        self.watched: list[Step] = []
        self.checked: dict[Step, tuple[int, float]] = {}  # the world's count of changes then, and the time

    def run(self) -> World:
        """Raises Failed where a step or an invariant does not hold."""
        world = self.world
        for step in self.scenario.steps:
            self._step(step)
            if world.judge.found:
                raise Failed(self._story(step, "; ".join(world.judge.found))) from world.judge.cause
        return world

    def await_verdicts(self) -> None:
        """After the timeline's end: a judge may still wait for the effect of a fencing, a reset or a command."""
        while self.world.now < self.world.verdicts_until:
            self.world.run(GRID)
        if found := self.world.judge.found:
            raise Failed(self._story(self.scenario.steps[-1], "; ".join(found)))

    def _step(self, step: Step) -> None:
        world = self.world
        if step.changes:
            faults.do(world, step)
            if self.scenario.header["survived"] == "no" and world.is_split():
                world.judge.excuse()
            self._pass(0.0)
        elif step.condition is None:
            self._pass(step.seconds)
        elif step.verb == "within":
            self._within(step, step.condition)
        elif step.verb == "for":
            end = world.now + step.seconds
            while world.now < end - 1e-9:
                self._pass(GRID)
                if self._is_due(step) and not self.holds(step.condition):
                    raise Failed(self._story(step, f"does not hold at {world.now:.2f}"))
        else:
            self.watched.append(step)

    def _within(self, step: Step, condition: Condition) -> None:
        end = self.world.now + step.seconds
        while not self.holds(condition):
            if self.world.now > end:
                raise Failed(self._story(step, "does not come true"))
            self._pass(GRID)
        self.world.note("", f"-- {condition}")

    def _pass(self, seconds: float) -> None:
        """Time passes; what must always or never be true is looked at."""
        end = self.world.now + seconds
        while True:
            self.world.run(min(GRID, max(0.0, end - self.world.now)))
            if self.world.now >= self.looked + EVERY:
                self.looked = self.world.now
                self.world.look()
            for step in self.watched:
                if step.condition and self._is_due(step) and self.holds(step.condition) == (step.verb == "never"):
                    raise Failed(self._story(step, f"broken at {self.world.now:.2f}"))
            if self.world.now >= end - 1e-9:
                return

    def _is_due(self, step: Step) -> bool:
        changes, time = self.checked.get(step, (-1, 0.0))
        is_costly = step.condition is not None and step.condition.kind in COSTLY
        if is_costly and changes == self.world.changes and self.world.now < time + SLOW_GRID:
            return False
        self.checked[step] = self.world.changes, self.world.now
        return True

    def _story(self, step: Step, why: str) -> str:
        return f"{self.scenario.name}.scenario:{step.line}: {step}: {why}\n{self.world.story()}"

    def holds(self, condition: Condition) -> bool:
        """Is it true now?"""
        return CONDITIONS[condition.kind](self.world, *condition.words) != condition.negated


def begin_alone(world: World) -> None:
    """node1 gets its guests as by hand. node2 is off, and its disks are new."""
    first = world.machines["node1"]
    for mirror in world.mirrors.values():
        mirror.sides["node2"].content = GARBAGE
        for side in mirror.sides.values():
            side.meta = Meta()
    first.boot()
    world.run(15)
    for vm in world.mirrors:
        assert faults.typed(world, first, ("kc-adjust", "--first-copy", vm)) == 0, world.story()
    world.run(5)
    assert world.all_run(), world.story()
    world.start_clock()


def _runs(world: World, vm: str, where: str) -> bool:
    nodes = world.judge.running(vm)
    return {"one": len(nodes) == 1, "none": not nodes, "both": len(nodes) == 2}.get(where, where in nodes)


def _frozen(world: World, vm: str, node: str) -> bool:
    drbd = world.mirrors[vm].sides[node].drbd()
    return drbd is not None and drbd.frozen


def _disk(world: World, vm: str, state: str, node: str) -> bool:
    drbd = world.mirrors[vm].sides[node].drbd()
    return drbd is not None and state in (drbd.connection, drbd.role, drbd.disk)


def _moves(world: World, vm: str, node: str) -> bool:
    machine = world.machines[node]
    return machine.on and (machine.run.peek(f"migration/{vm}") or "").startswith("moving")


def _slowed(world: World, vm: str) -> bool:
    senders = [machine.guests.get(vm) for machine in world.machines.values() if machine.on]
    return any(guest and guest.sending == "active" and guest.transfer and guest.transfer.throttle >= 50
               for guest in senders)


def _booted(world: World, vm: str) -> bool:
    return vm in world.harm.boots


def _mark(world: World, vm: str, mark: str, node: str) -> bool:
    machine = world.machines[node]
    store = machine.var if mark == "ahead" else machine.run
    return machine.on and store.has(f"{MARK_FOLDERS[mark]}/{vm}")


def _decides(world: World, node: str, word: str) -> bool:
    return ask(world, node, lambda place: decide(node_facts(place)).kind) == word


def _sees(world: World, node: str, facts: str) -> bool:
    machine = world.machines[node]
    if not machine.on or Links.parse(machine.run.peek("links") or "") is None:
        return False
    seen_now = world.inside(node, lambda call: seen(node_facts(load_node(call))))
    return all(seen_now[name] == value for name, _, value in (part.partition("=") for part in facts.split(",")))


def seen(facts: NodeFacts) -> dict[str, str]:
    """Every fact that `kc-quorum --what-if` could suppose, as it is."""
    known = {**facts._asdict(), **facts.me._asdict(), **facts.links._asdict()}
    known |= {"steady": facts.links.steady, "peer.fit": facts.peer.fit}
    return {name: values[0] if known[name] else values[1] for name, values in FACTS.items()}


def _reports(world: World, node: str, text: str) -> bool:
    if not world.machines[node].on:
        return False
    facts = world.status(node)
    problems = [f"{item['about']}: {item['text']} [{item['topic']}] {item['command']}" for item in facts["problems"]]
    return text in "\n".join([facts["reason"], *problems, *(str(row) for row in facts["vms"])])


def ask(world: World, node: str, question: Callable[[LocalNode], str]) -> str:
    """What a command on that node would find."""
    if not world.machines[node].on or world.machines[node].life.hung:
        return ""
    return str(world.inside(node, lambda call: question(load_node(call))))


CONDITIONS: dict[str, Callable[..., bool]] = {
    "healthy": lambda world, *_: world.healthy(),
    "runs": _runs, "frozen": _frozen, "disk": _disk, "moves": _moves, "slowed": _slowed, "booted": _booted,
    "mark": _mark,
    "decides": _decides, "sees": _sees, "says": _reports,
    "resets": lambda world, node: world.machines[node].resets > 0,
    "off": lambda world, node: not world.machines[node].on,
}
