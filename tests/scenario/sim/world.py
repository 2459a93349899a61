"""The simulated pair: both machines, what lies between them, their faults, and what is true of them."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from greenlet import GreenletExit, getcurrent

from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed
from kisscluster.cluster.arguments import load_node
from kisscluster.monitoring.status import cluster_status, kc_status
from kisscluster.monitoring.status.status_json import status_json
from tests.lab.setup import kisscluster_conf, vm_conf
from tests.scenario.language import NETWORKS, NODES
from tests.scenario.sim import commands, patches
from tests.scenario.sim.clock import Clock, Task
from tests.scenario.sim.deadlines import Deadlines
from tests.scenario.sim.disks import Mirror, Side
from tests.scenario.sim.disks import Pace as DiskPace
from tests.scenario.sim.hangs import Hangs
from tests.scenario.sim.judge import Judge
from tests.scenario.sim.machine import Machine
from tests.scenario.sim.networks import Networks
from tests.scenario.sim.no_harm import NoHarm
from tests.scenario.sim.old_machine import OldMachine
from tests.scenario.sim.planned_work import PlannedWork
from tests.scenario.sim.races import Record
from tests.scenario.sim.service import Service
from tests.scenario.sim.transfer import Hardware, Load
from tests.scenario.sim.truth import Truth
from tests.scenario.sim.typed import Typed
from tests.scenario.timeline import Event

HOMES = {"web1": "node1", "web2": "node2", "web3": "node1"}
SILENT = ("alive", "wake", "plan")  # files whose change is no news


@dataclass
class Pace:
    """How long things take on a machine, in seconds; `spread` above 1 draws them, up to so many times as long."""

    rng: random.Random
    spread: float = 1.0
    command: float = 0.06
    program: float = 0.03
    guest: float = 0.4
    memory: float = 4.0  # a guest's memory over the storage link
    last: float = 0.1  # and what is left of it once the guest stands still
    boot: float = 5.0
    sync: float = 0.005
    fencing: float = 1.0
    disks: DiskPace = field(default_factory=DiskPace)

    def start(self) -> float:
        """A command of ours, until it does something."""
        return self.command * (self.rng.uniform(1, self.spread) if self.spread > 1 else 1)

    def tool(self) -> float:
        """drbdadm; systemctl takes half of it."""
        return self.program * (self.rng.uniform(1, self.spread) if self.spread > 1 else 1)


class World:
    """A pair, from healthy on."""

    machine_type = Machine

    def __init__(self, settings: dict[str, str] | None = None, vms: tuple[str, ...] = ("web1", "web2"),
                 vm_settings: dict[str, dict[str, str]] | None = None, fences: dict[str, str] | None = None,
                 seed: int = 0, pace: Callable[[random.Random], Pace] = Pace, loads: dict[str, Load] | None = None,
                 hardware: Hardware | None = None, homes: dict[str, str] = HOMES) -> None:
        patches.install()
        self.loads: dict[str, Load] = loads or {}
        self.hardware: Hardware = hardware or Hardware()
        self.homes = homes
        self.card: int = int(self.hardware.mbit)  # what the network cards report, also if the link gets slower
        self.rng = random.Random(seed)
        self.clock = Clock()
        self.pace = pace(self.rng)
        self.lines: list[Event] = []  # all that happened
        self.events: list[Event] = []  # what of it the scenario's file keeps
        self.changes = 0  # of state files, decisions, disks and guests, on both nodes
        self.judge = Judge(self)
        self.deadlines = Deadlines(self)
        self.truth: Truth = Truth(self)
        self.harm: NoHarm = NoHarm(self)
        self.service: Service = Service(self)
        self.planned: PlannedWork = PlannedWork(self)
        self.typed: list[Typed] = []  # the commands of a person
        self.verdicts_until = 0.0  # a judge waits for the outcome of something
        self.hangs = Hangs(self)
        self.unsigned = False
        self.obedient = False  # do guests obey the power button?
        self.variable_writes: dict[str, float] = {}  # guest: seconds between two writes of UEFI variables
        self.outages: list[str] = []  # how each ended that the administrator met
        self.slowest_link: float = self.hardware.speed  # MiB/s
        self.interrupted: float = 0.0  # how often another process comes between two looks at files
        # (node, program, file): which look there, the how manyth from now on, takes how long
        self.stalls: dict[tuple[str, str, str], tuple[int, float]] = {}
        self.held = 0.0  # until when a command is kept standing still
        self.record = Record(self.seen)
        self.old: OldMachine | None = None  # of a node that was replaced
        self.fences = fences or {}  # node: works, broken or board, which is its fence command, too
        self.networks = Networks(self.clock, self.rng, self._answers)
        self.mirrors: dict[str, Mirror] = {
            name: Mirror(name, self.clock, self.rng, self.pace.disks, self.networks.drbd_lives, _task) for name in vms}
        for mirror in self.mirrors.values():
            mirror.late = lambda: self.networks.delayed("storage")
            mirror.changed, mirror.handler, mirror.acknowledged = self._disk_changed, self._handler, self.judge.write
        files = {f"vm/{vm}.conf": self._vm_conf(vm, (vm_settings or {}).get(vm, {})) for vm in vms}
        written = commands.configured({"kisscluster.conf": kisscluster_conf(self.fences, **(settings or {})), **files})
        self.machines: dict[str, Machine] = {}
        for name in NODES:
            self.machines[name] = self.machine_type(self, name, written)
        self.started = self.stagger = 0.0

    def _vm_conf(self, vm: str, settings: dict[str, str]) -> str:
        size = {"memory": int(self.loads[vm].memory)} if vm in self.loads else {}
        return vm_conf("web1", node=self.homes[vm], **size, **settings)

    def fast(self) -> None:
        """For searches: heartbeats are passed on without encoding and signature."""
        self.unsigned = True

    # Time

    @property
    def now(self) -> float:
        """Seconds since the scenario began."""
        return self.clock.now - self.started

    def run(self, seconds: float) -> None:
        self.clock.run(self.clock.now + seconds)

    def step(self, seconds: float) -> None:
        """At most so long, until the next moment in which anything happens."""
        self.clock.step(self.clock.now + seconds)

    def begin(self, patience: float = 120.0) -> None:
        """Boot both and wait until all is well; the scenario's clock starts then."""
        for machine in self.machines.values():
            machine.boot()
            if self.stagger:
                self.run(self.stagger)
        end = self.clock.now + patience
        while not self.ready():
            self.run(0.25)
            if self.clock.now > end:
                raise AssertionError("the pair never became healthy:\n" + self.story())
        self.start_clock()

    def start_clock(self) -> None:
        self.run(6.0 - self.clock.now % 5.0)
        for machine in self.machines.values():
            machine.var.sync_all()  # the pair has been running for long
        self.lines.clear()
        self.events.clear()
        self.started = self.clock.now
        self.judge.begin()
        self.harm.begin()
        self.look()

    def look(self) -> None:
        """The judges that need the time of a state. Call it several times a second."""
        self.truth.look()
        self.service.look()
        self.hangs.look()
        self.planned.look()

    def verdict_after(self, seconds: float, check: Callable[[], None]) -> None:
        self.verdicts_until = max(self.verdicts_until, self.now + seconds)
        self.clock.after(seconds, None, check)

    def ready(self) -> bool:
        """Healthy, at home, and steady, both copies known to be even, and the guests weighed."""
        if not all(self.machines[self.homes[vm]].run.peek(f"weight/{vm}") for vm in self.loads):
            return False
        return (all(machine.units.target and machine.daemon and "steady=yes" in (machine.run.read("links") or "")
                    and all(machine.run.has(f"even/{vm}") for vm in self.mirrors) for machine in self.machines.values())
                and all(vm in self.machines[self.homes[vm]].guests for vm in self.mirrors) and self.mirrored())

    def between(self, name: str) -> None:
        """Where another process may come between: where this look was waited for, else now and then."""
        if getattr(getcurrent(), "killed", False):
            raise GreenletExit  # Python would look and write on in its `finally`
        task = getcurrent() if self.stalls or self.interrupted or self.record.on else None
        if not isinstance(task, Task) or task.gone:
            return  # what follows the end of a process is no look of its own
        key = task.owner.name, task.program, name
        self.record.look(self.now, *key, task)
        number, seconds = self.stalls.pop(key, (1, 0.0))
        if number > 1:
            self.stalls[key], seconds = (number - 1, seconds), 0.0
        if self.interrupted and self.rng.random() < self.interrupted:
            seconds += self.rng.choice((0.001, 0.05, 0.3, 1.2))
        if seconds:
            self.held = max(self.held, self.now + seconds)
            if task.program == "kc-heartbeat":
                self.truth.heart_stalls[task.owner.name] = self.now + seconds
            self.clock.sleep(seconds)
            if task.program == "kc-heartbeat" and seconds > 1:
                self.deadlines.sound.pop(task.owner.name, None)  # it stalled, and reports that
                self.truth.disturbed()

    def seen(self, node: str) -> str:
        """The state of that node's links."""
        return (self.machines[node].run.peek("links") or "").partition(" unbroken")[0]

    def action(self, machine: Machine) -> None:
        """One of its commands changes something, right after its last look."""
        task = getcurrent()
        if isinstance(task, Task) and task.owner is machine:
            self.record.action(task)

    def _answers(self, node: str) -> bool:
        machine = self.machines[node]
        return machine.on and machine.answers_pings and not machine.life.hung

    def token(self) -> str:
        return f"{self.rng.getrandbits(128):032x}"

    # The log

    def log(self, node: str, line: str) -> None:
        """An event of the timeline. It holds no message of the product."""
        self.events.append((self.now, node, line))
        self.note(node, line)

    def note(self, node: str, line: str) -> None:
        """A line for the full log only."""
        self.lines.append((self.now, node, line))
        self.changes += 1

    def story(self) -> str:
        """Everything, to the hundredth."""
        return "\n".join(f"{time:8.2f}  {node:6} {line}" for time, node, line in self.lines)

    def violated(self, what: str, cause: BaseException | None = None) -> None:
        self.judge.violated(what, cause)

    def fact_changed(self, machine: Machine, name: str) -> None:
        """State files that a reader of the story wants to see."""
        top = name.split("/")[0]
        self.changes += top not in SILENT
        self.action(machine)
        store = machine.var if name.startswith("/var/") else machine.run
        value = store.peek(name.removeprefix("/var/"))
        if top == "links":
            line = f"sees {value}" if value is not None else "kc-heartbeat reports nothing any more"
            self._log_change(machine, name, line, self.note)
        elif top == "decision" and value:
            self._log_change(machine, name, f"decides {value.split()[0]}")
        elif top == "plan" and value:
            self._planned(machine, value)
        elif name.startswith(("/var/ahead", "/var/split-brain")):
            _, _, mark, vm = name.split("/")
            self.log(machine.name, f"{vm}: {'is' if value is not None else 'no longer'} {mark}")
            if mark == "ahead" and vm in self.mirrors:
                check = self.judge.unmarked if value is None else self.judge.marked
                check(self.mirrors[vm].sides[machine.name])
        elif top == "yields":
            self.log(machine.name, f"{name.split('/')[1]}: {'gives' if value is not None else 'takes back'} its word")

    def _planned(self, machine: Machine, plan: str) -> None:
        """What kc-failover does now, and did not do at its last look."""
        before = machine.logged.get("plan", "").split(",")
        machine.logged["plan"] = plan
        for action in plan.split(","):
            verb, _, vm = action.partition(":")
            if vm and action not in before:
                self.log(machine.name, f"{vm}: kc-failover: {verb}")

    def _log_change(self, machine: Machine, name: str, line: str,
                    log: Callable[[str, str], None] | None = None) -> None:
        if machine.logged.get(name) != line:
            machine.logged[name] = line
            (log or self.log)(machine.name, line)

    def _disk_changed(self, side: Side) -> None:
        drbd = side.drbd()
        if drbd and drbd.primary:
            self.judge.kept.discard((side.mirror.name, side.node))
        self._log_change(self.machines[side.node], f"disk/{side.mirror.name}", f"{side.mirror.name}: disk {drbd}")

    def _handler(self, side: Side, name: str, done: Callable[[int], object]) -> None:
        self.machines[side.node].handler(side, name, done)

    def rechecked(self) -> None:
        """A network or a machine has changed."""
        for mirror in self.mirrors.values():
            mirror.recheck()

    def ended(self, machine: Machine, key: str, status: int | None) -> None:
        """A unit's command ended."""
        if not self.judge.excused:
            self.deadlines.permissions.marks()
        program, _, vm = key.partition(" ")
        done = program == "kc-outdate" and status == 0
        if done and not self.mirrors[vm].sides[machine.name].was_outdated(within=5):
            self.violated(f"{machine.name}: kc-outdate reports that {vm} is outdated, and it is not")
        if status in (Exit.BUG, Exit.USAGE):
            self.violated(f"{machine.name}: {key} ended with {status}")

    def fence(self, machine: Machine, command: str, called: float) -> Completed:
        """The fence command of the peer: its power is cut, unless the command cannot. `called`: on the clock."""
        self.harm.fence_command_begins(machine, self.clock.now - called)
        self.clock.sleep(self.pace.fencing)
        board_is_off = command == "board" and not self.machines[machine.peer].on
        if command == "broken" or board_is_off:
            return Completed(1, "", "no answer from its device")
        self.planned.fenced(self.machines[machine.peer])
        self.harm.fenced(self.machines[machine.peer], self.clock.now - called)
        self.clock.after(0, None, self.machines[machine.peer].off, "is switched off by its peer")
        self.clock.sleep(0.01)
        return Completed(0, "", "")

    # What is true

    def battery_is_low(self) -> bool:
        return False

    def status(self, node: str) -> dict[str, Any]:
        """kc-status --json, as it would answer now."""
        def ask(call: commands.SimCall) -> dict[str, object]:
            local = load_node(call)
            return status_json(local.config, cluster_status.look(local))
        found: dict[str, Any] = self.inside(node, ask)
        return found

    def inside(self, node: str, question: Callable[[commands.SimCall], Any]) -> Any:
        """Ask the commands' own code on that machine, in no time."""
        found: list[Any] = []

        def look() -> None:
            found.append(question(commands.SimCall("kc-status", commands.parse(kc_status.main, ()))))
        kept, self.interrupted = self.interrupted, 0.0
        task = Task(self.clock, self.machines[node].life, look, lambda _: None)
        task.owner = self.machines[node]
        task.resume(None)
        self.interrupted = kept
        return found[0]

    def home(self, vm: str) -> str:
        return self.homes[vm]

    def all_run(self) -> bool:
        """Does every guest run on exactly one node?"""
        return all(sum(vm in machine.guests for machine in self.machines.values() if machine.on) == 1
                   for vm in self.mirrors)

    def boots(self) -> bool:
        return any(machine.is_booting and not machine.life.hung for machine in self.machines.values())

    def is_at_work(self) -> bool:
        """A resync, a migration, a shutdown or a boot is under way."""
        machines = [machine for machine in self.machines.values() if machine.on]
        return self.truth.resyncs.holds or self.boots() or any(
            each.units.target_stopping or each.run.names("local/outgoing") or each.run.names("local/stopping")
            for each in machines)

    def is_split(self) -> bool:
        """The double fault that needs fencing: both run and reach the switch, and neither can hear the other."""
        running = all(machine.on and not machine.life.hung for machine in self.machines.values())
        apart = not any(map(self.networks.hear_each_other, NETWORKS))
        return running and apart and all(self.networks.answered_in_time(node) for node in NODES)

    def mirrored(self) -> bool:
        """Do both nodes report all copies as equal?"""
        states = [side.drbd() for mirror in self.mirrors.values() for side in mirror.sides.values()]
        return all(drbd and drbd.even for drbd in states)

    def healthy(self) -> bool:
        """kc-status is content on both nodes, every disk mirrored, every guest on one node."""
        if not self.mirrored():
            return False
        if any(not machine.on or machine.life.hung or machine.daemon is None for machine in self.machines.values()):
            return False
        return all(self.status(node)["healthy"] for node in NODES)


def _task() -> Task:
    task = getcurrent()
    assert isinstance(task, Task)
    return task
