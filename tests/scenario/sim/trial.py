"""One run of a search: faults and repairs on a healthy pair, then everything is repaired and must heal."""

from __future__ import annotations

import random
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple

from tests.scenario.language import NODES, parse_step
from tests.scenario.sim import faults, noise
from tests.scenario.sim.administrator import Administrator, Stuck, is_cut_off
from tests.scenario.sim.commands import PROGRAMS
from tests.scenario.sim.deadlines import EVERY
from tests.scenario.sim.forks import apart
from tests.scenario.sim.hangs import LATEST
from tests.scenario.sim.messages import REPORTED
from tests.scenario.sim.notifier import Notifier
from tests.scenario.sim.races import Strike, Window
from tests.scenario.sim.random_faults import EVERY_MOVE, GUESTS, HANG_TIMEOUT, Draw, InForce
from tests.scenario.sim.site import DATABASE, LARGE, SMALL, SMALL_DATABASE
from tests.scenario.sim.transfer import Hardware, Load
from tests.scenario.sim.typed import Typed
from tests.scenario.sim.world import World

PATIENCE = 12.0  # seconds; where nothing changes any more, the next fault comes
HEAL = 150.0  # seconds until a repaired pair must be healthy: a boot, a reset, a boot
FLAPPING = 600.0  # seconds more for which kc-notify keeps reporting a fault that came and went
SOON = 8.0  # seconds after the last repair in which most of what breaks has broken
AFTERWARDS = 10.0  # seconds after the last fault in which a run is still watched
CHANGED = 3.0  # seconds in which the quickest person changes a disk that failed
FENCED = 5  # the pair whose nodes have fence commands, with boards on the nodes' own power
MANUAL = 4  # the pair whose guest stays on a failed disk
WORK = 3000.0  # seconds in which all migrations, resyncs and shutdowns have ended
STAYS = 400.0  # seconds for which the last faults stay at a site
QUIET = 70.0  # seconds without an event in which a guest has begun to go home, or has been reported
LULL, SELDOM = 5.0, 1.0  # after so many seconds without an event, the judges of a site look only once in so many
FAILOVER = 60.0  # seconds after the last noise in which all guests run, also if the fence command fails
MOST_FAULTS = 2  # after which the printed steps must end each outage
SETTLED = 25.0  # seconds without a fault after which a guest that could run safely must run


class Site(NamedTuple):
    """A pair with three guests, and with most timeouts at their defaults."""

    loads: tuple[Load, Load, Load]
    obedient: bool
    fence: str = ""
    hardware: Hardware = Hardware()
    is_unlike: bool = False  # node2 has room for two guests, and they start in order


TINY = Load(512, 256, rate=1, hot=10)
SITES = {  # by the number of the pair
    6: Site((DATABASE, LARGE, SMALL), obedient=True, fence="works"),
    7: Site((DATABASE, SMALL, TINY), obedient=False),
    8: Site((SMALL_DATABASE, TINY, SMALL), obedient=True, hardware=Hardware(compression=0, qemu=7)),
    9: Site((LARGE, SMALL, TINY), obedient=False, fence="board"),
    10: Site((TINY, TINY, TINY), obedient=True, is_unlike=True),
    11: Site((SMALL, SMALL, SMALL), obedient=True, fence="works", is_unlike=True),
}


@dataclass
class Found:
    """What went wrong, and how to see it again."""

    what: str
    steps: list[tuple[float, str]]
    base: int
    seed: int
    lag: float
    timeline: str = ""


Watched = tuple[Found | None, list[tuple[float, str]], list[Window]]


def bases(count: int) -> list[World]:
    """Healthy pairs whose programs are in different phases."""
    return [healthy(number) for number in range(count)]


def small_pair(number: int) -> World:
    """One tiny guest and short timeouts: many races fit into a second of search."""
    fences = dict.fromkeys(NODES, "board") if number == FENCED else None
    settings = {"settle": ("30", "2")[number % 2], "fence_timeout": "10", "hang_timeout": str(HANG_TIMEOUT)}
    if number == MANUAL:
        settings["failback"] = "manual"
    return World(settings, ("web1",), {"web1": {"stop_timeout": "1"}}, fences, number)


def site_pair(number: int) -> World:
    site = SITES[number]
    loads = {vm: replace(load) for vm, load in zip(GUESTS, site.loads, strict=True)}
    settings, keys = {"failback_after": "20"}, {vm: {"firmware": "uefi", "hardware": "9"} for vm in GUESTS}
    if site.is_unlike:
        settings |= {"accept_overcommit": "yes", "pause": "2"}
        keys["web3"]["order"] = "1"
    fences = dict.fromkeys(NODES, site.fence) if site.fence else None
    world = World(settings, GUESTS, keys, fences, number, loads=loads, hardware=replace(site.hardware))
    if site.is_unlike:
        small = world.machines["node2"]
        small.is_small, small.memory = True, small.config.reserve + int(2.5 * loads["web1"].memory)
    world.obedient = site.obedient
    return world


def healthy(number: int) -> World:
    """The same number gives the same pair."""
    world = site_pair(number) if number in SITES else small_pair(number)
    world.fast()
    world.stagger = (number * 0.618) % 1 * 5
    world.begin()
    return world


def disturb(world: World, seed: int, lag: float) -> None:
    """From here on everything takes as long as it likes; `lag` 0 is the nominal pace."""
    rng = world.rng
    rng.seed(seed)
    for name, machine in world.machines.items():
        machine.var.chance = random.Random(f"{seed} {name}")
    for name, mirror in world.mirrors.items():
        mirror.toss = partial(random.Random(f"{seed} {name}").choice, (False, True))
    pace = world.pace
    world.deadlines.strict = world.harm.strict = lag == 0  # Exception "slow machine"
    if lag > 0:
        pace.spread = 1 + rng.choice((0.0, 3.0, 15.0)) * lag
        pace.sync = rng.choice((0.0, 0.01, 0.5, 2.0)) * lag
        for machine in world.machines.values():
            machine.var.sync_seconds = pace.sync
        pace.disks.notice = (0.6, 2.5)
        pace.disks.seek = (0.1, 1.2)
        pace.disks.message = rng.choice((0.0005, 0.0005, 0.3))
        pace.disks.resync = rng.choice((0.1, 1.0, 6.0))
        pace.boot = rng.choice((2.0, 5.0, 9.0))
        world.networks.lag = rng.choice((0.0, 0.005, 0.3)) * lag
        world.interrupted = rng.choice((0.0, 0.0, 0.02)) * lag
    pass_time(world, 0.2 + rng.random() * 5)


class Run:
    """The faults of one run, as far as it has been played."""

    def __init__(self, world: World, seed: int, lag: float, base: int) -> None:
        disturb(world, seed, lag)
        self.world, self.force, self.seed, self.lag, self.base = world, InForce(), seed, lag, base
        self.began = self.before = self.failed = world.now
        self.played: list[tuple[float, str]] = []  # with the seconds that passed before each

    def play(self, steps: list[Draw]) -> None:
        """Stops at the first violation."""
        world = self.world
        for gap, changes, after, line in steps:
            pass_time(world, self.before + gap - world.now if not changes else gap)
            for _ in range(changes):
                until_change(world)
            pass_time(world, after)
            if line.startswith(("replace", "mend")):
                pass_time(world, self.failed + CHANGED - world.now)
            if world.judge.found:
                self.played.append((world.now - self.before + EVERY, line))  # a replay must wait as long
                break
            if hopeless(world, line):
                continue
            self.played.append((world.now - self.before, line))
            self.before = world.now
            if line.startswith("fail disk"):
                self.failed = world.now
            one(world, line)
            self.force.after(line)

    def end(self, soon: bool = False) -> Found | None:
        """Everything is repaired, and must heal."""
        world = self.world
        if (node := noise.survivor(self.played)) and world.deadlines.strict:
            await_failover(world, node)
        if self.base in SITES and not soon:
            stay(world)
            if world.deadlines.strict and _out(world) and (attended := self.attend()):
                return attended
        elif not world.judge.found and random.Random(self.seed).random() < 0.3:
            hangs = any(machine.disk_troubled for machine in world.machines.values())
            pass_time(world, 2 * HANG_TIMEOUT + LATEST + SOON if hangs else SETTLED)
        if not world.judge.found:
            heal(world, self.force, soon)
        found = world.judge.found
        return Found(found[0], self.played, self.base, self.seed, self.lag, world.story()) if found else None

    def attend(self) -> Found | None:
        """The faults last, and a person comes. The pair itself stays as it is."""
        repairs = self.force.repairs()
        ends: list[Stuck | None] = apart(lambda: _attended(self.world, repairs))
        faults_played = {line for _, line in self.played} & {move.fault for move in EVERY_MOVE}
        self.world.outages += [stuck.why.partition(":")[0] if stuck else "ended" for stuck in ends]
        for stuck in filter(None, ends):
            if stuck.is_unsafe or len(faults_played) <= MOST_FAULTS:  # Exception "many faults"
                what = f"{self.world.now:.2f} {stuck.why}"
                return Found(what, self.played, self.base, self.seed, self.lag, stuck.story)
        return None


def _out(world: World) -> list[str]:
    """The guests that should write and do not, or only on a node that is cut off."""
    if world.judge.found or world.judge.excused:
        return []
    wanted = [vm for vm in world.mirrors if world.service.wanted[vm].holds]
    return [vm for vm in wanted if world.now - world.judge.last[vm] > LULL or is_cut_off(world, vm)]


def _attended(world: World, repairs: list[str]) -> list[Stuck | None]:
    """For each guest that stays out until its message is due."""
    end = world.now + STAYS
    while (out := _out(world)) and world.now < end:
        is_stuck = _since_last_event(world) > PATIENCE or world.now + 2 * LULL > end
        if min(map(world.service.outage, out)) > REPORTED + LULL and is_stuck and not world.boots():
            return [apart(Administrator(world, repairs, vm).attend) for vm in out]
        pass_time(world, LULL)
    return [Stuck(what.partition(" ")[2], world.story(), is_unsafe=True) for what in world.judge.found[:1]]


def runs_all(world: World, node: str) -> bool:
    return all(world.judge.running(vm) == {node} for vm in world.mirrors if world.machines[node].can_start(vm))


def await_failover(world: World, node: str) -> None:
    end = world.now + FAILOVER
    pass_time(world, LULL)  # a guest that has just frozen still counts as running
    while not (runs_all(world, node) or world.judge.found):
        pass_time(world, 1.0)
        if world.now > end:
            world.violated(f"{node} does not run all guests after one death amid ordinary noise")


def stay(world: World) -> None:
    """Nobody repairs anything, until the pair has done what it does by itself."""
    end = world.now + STAYS
    while world.now < end and not world.judge.found:
        pass_time(world, LULL)
        down = any(world.service.outage(vm) > LULL for vm in world.mirrors)
        leaves = any(history.holds for history in (*world.truth.stranded.values(), *world.truth.disk_hangs.values()))
        away = any(world.home(vm) not in world.judge.running(vm) for vm in world.mirrors)
        quiet = _since_last_event(world) > (QUIET if down or away else PATIENCE)
        if quiet and not (leaves and (down or not away)) and not world.is_at_work():
            return


def _since_last_event(world: World) -> float:
    return world.now - (world.events[-1][0] if world.events else 0.0)


def await_boots(world: World) -> None:
    while world.boots() and not world.judge.found:
        pass_time(world, 1.0)


def until_change(world: World) -> None:
    """Until something has just changed in a state file, a decision, a disk or a guest."""
    end, changes = world.now + PATIENCE, world.changes
    while world.changes == changes and world.now < end and not world.judge.found:
        look = world.now + EVERY
        while world.changes == changes and world.now < look - 1e-6:
            world.step(look - world.now)
        world.deadlines.look()


def hopeless(world: World, line: str) -> bool:
    """Exception "last copy": no promise holds if it fails. A hung node does not notice its disk."""
    if not line.startswith("fail disk"):
        return False
    node, vm = line.split()[2:]
    mirror = world.mirrors[vm]
    other = mirror.sides[node].peer
    drbd = other.drbd()
    good = drbd is not None and drbd.disk == "UpToDate" and not other.broken
    deaf = world.machines[node].life.hung and other.linked_to is not None
    return deaf or not (good and mirror.sides[node].linked_to is other and mirror.path())


def one(world: World, line: str) -> None:
    """One fault or repair, not waited for."""
    step = parse_step(line)
    if step.verb == "type":
        machine = world.machines[step.words[0]]
        argv = tuple(step.words[2].split())
        assert argv[0] in PROGRAMS
        world.log(machine.name, f"== {line}")
        world.planned.note(line)
        if machine.on and not machine.is_booting:
            Typed(machine, argv, lambda _: None)
    else:
        faults.do(world, step)


def pass_time(world: World, seconds: float) -> None:
    """Time passes, and what must come true in time is looked at."""
    end = world.now + seconds
    while world.now < end - 1e-6 and not world.judge.found:
        world.run(min(EVERY, end - world.now))
        if not (world.loads or world.boots()) or _since_last_event(world) < LULL or world.now % SELDOM < EVERY:
            world.deadlines.look()
    world.run(0)


def heal(world: World, force: InForce, soon: bool = False) -> None:
    """Everything is repaired; the pair must become healthy by itself, or (`soon`) nothing must break at once."""
    pass_time(world, 2.0)
    if world.old:
        world.old.on = False
    for line in force.repairs():
        if not line.startswith("type"):
            if line.startswith("replace"):  # nobody opens a machine whose peer is booting
                await_boots(world)
            pass_time(world, 12.0 if line.startswith("replace") else 0.3)
            one(world, line)
    if soon:
        pass_time(world, SOON)
        return
    if force.typed or force.stopped or not world.all_run():
        _take_back(world, force)
    end, latest, flapping_ends = world.now + HEAL, world.now + WORK, world.now + HEAL + FLAPPING
    has_chosen = False
    while not (world.judge.found or _has_healed(world)):
        pass_time(world, 1.0)
        if world.is_at_work():
            end = min(latest, world.now + HEAL)
        _switch_on(world)
        for mirror in world.mirrors.values():
            for side in mirror.sides.values():
                if not side.broken:
                    side.reattach()  # as `drbdadm adjust` after the disk was changed
        if world.now <= end or _has_healed(world):
            continue
        if world.now < flapping_ends and _topics(world) - {"reset"} == {"restless"}:
            pass_time(world, flapping_ends - world.now)
        elif not has_chosen and _choose_the_copy_that_ran(world):
            end, has_chosen = world.now + HEAL, True
        else:
            if not world.judge.excused and not _only_failback_failed(world):
                world.violated(f"not healthy {HEAL:g} s after the last repair: {problems(world)}")
            return
    for mirror in world.mirrors.values():
        for side in mirror.sides.values():
            if not world.judge.found and not mirror.history.contains(side.content, mirror.history.acknowledged):
                world.violated(f"{mirror.name}: {side.node} lacks an acknowledged write")


def _has_healed(world: World) -> bool:
    return not world.is_at_work() and world.all_run() and world.healthy()


def _choose_the_copy_that_ran(world: World) -> bool:
    """A person discards the copy that has refused its resync. No write may be lost."""
    hung = [machine for node, machine in world.machines.items() if world.truth.has_hung(node)]
    refused = [(machine, vm) for machine in hung for vm, mirror in world.mirrors.items()
               if machine.var.peek(f"ahead/{vm}") is not None
               and (drbd := mirror.sides[machine.name].drbd()) and drbd.disk == "Outdated"]
    for machine, vm in refused:
        for node in (machine.name, machine.peer):
            argv = ("kc-resolve", "--here", "--yes", "--keep", machine.peer, vm)
            faults.typed(world, world.machines[node], argv, accepts_loss=False)
    return bool(refused)


def _only_failback_failed(world: World) -> bool:
    """Exception "unmovable": it is not repeated after a QEMU has hung or died."""
    struck = any(world.harm.kills.values()) or any(history.spans for history in world.truth.qemu_hangs.values())
    return struck and world.all_run() and _topics(world) == {"unmoved"}


def _topics(world: World) -> set[str]:
    """Without the remark on an accepted lack of memory."""
    listed = [item for node in NODES if world.machines[node].on for item in world.status(node)["problems"]]
    return {item["topic"] for item in listed if "accepted by" not in item["text"]}


def _switch_on(world: World) -> bool:
    """Switch on the nodes that were fenced, once the judge has seen whether that helped."""
    while world.now < world.verdicts_until and not world.judge.found:
        pass_time(world, EVERY)
    off = [node for node, machine in world.machines.items() if not machine.on]
    for node in off:
        one(world, f"power on {node}")
    return bool(off)


def _take_back(world: World, force: InForce) -> None:
    """A person takes back what was typed, as often as it takes; a guest that nobody stopped must start by itself."""
    pass_time(world, 15.0)
    is_server = any(machine.boot_time for machine in world.machines.values())
    end = world.now + WORK
    while is_server and world.is_at_work() and world.now < end and not world.judge.found:
        pass_time(world, 1.0)
    if _switch_on(world) or is_server:
        await_boots(world)
        pass_time(world, 15.0)
    commands = [f"{node} kc-standby off" for node in NODES] + ["node1 kc-maintenance off"]
    failed = {vm for machine in world.machines.values() if machine.on for vm in machine.run.names("local/failed")}
    commands += [f"{node} kc-vm-start {vm}" for vm in sorted(force.stopped | failed) for node in NODES]
    for command in commands:
        node, *argv = command.split()
        for _ in range(5):
            if world.judge.found or faults.typed(world, world.machines[node], tuple(argv), 40.0) == 0:
                break
            pass_time(world, 3.0)


def problems(world: World) -> str:
    """The problems that kc-status reports."""
    reported = [f"{node}: {item['text']}" for node in NODES if world.machines[node].on
            for item in world.status(node)["problems"]]
    return "; ".join(reported) or "kc-status is content"


def attempt(world: World, steps: list[Draw], seed: int, lag: float, base: int) -> Found | None:
    """A whole run; the world is used up. kc-notify runs unless the timing is random."""
    run, notifier = Run(world, seed, lag, base), Notifier(world)
    with notifier.listening():
        if not lag:
            notifier.keep_ticking()
        run.play(steps)
        pass_time(world, 0.0)
        return run.end()


def watched(world: World, steps: list[Draw], seed: int, lag: float, base: int) -> Watched:
    """A whole run, and what its commands did until so many seconds after its last fault."""
    run = Run(world, seed, lag, base)
    world.record.on = True
    run.play(steps)
    pass_time(world, AFTERWARDS)
    world.record.on = False
    return run.end(), run.played, world.record.windows(run.began, random.Random(seed))


def struck(world: World, played: list[tuple[float, str]], strikes: list[Strike], seed: int, lag: float, base: int
           ) -> tuple[int, Found | None]:
    """The same run once more, left for another one at each of these moments; how many, and the first that broke."""
    run, rest = Run(world, seed, lag, base), list(played)
    for number, strike in enumerate(sorted(strikes, key=lambda strike: strike.time), 1):
        until = run.began + strike.time
        while rest and run.before + rest[0][0] <= until:
            gap, line = rest.pop(0)
            run.play([Draw(gap, 0, 0.0, line)])
        pass_time(world, until - world.now)
        found: Found | None = apart(partial(_left, run, strike))
        if found:
            return number, found
    return len(strikes), None


def _left(run: Run, strike: Strike) -> Found | None:
    first, *others = strike.steps
    run.play([first._replace(gap=run.world.now - run.before), *others])
    return run.end(not strike.whole)
