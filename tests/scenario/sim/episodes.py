"""Random faults on the time scale of a real site: they pass after seconds or minutes, come again, or stay."""

from __future__ import annotations

import random
from math import exp, inf, log

from tests.scenario.language import NODES, parse_step
from tests.scenario.sim.planned_work import is_planned
from tests.scenario.sim.random_faults import AFTER, EVERY_MOVE, LOOKS, PROGRAMS, STALLS, Draw, InForce, Move

Timed = list[tuple[float, str]]  # seconds since the run began, and a line

LASTS = (0.4, 2.0, 2.0, 4.0, 10.0, 30.0, 50.0, 75.0, 130.0, inf, inf, inf)  # seconds
APART = (0.0, 0.5, 2.0, 4.0, 8.0, 8.0, 15.0, 15.0, 30.0, 62.0, 125.0)  # seconds from one episode to the next
RESYNCS = (20, 120, 300)  # seconds
LATENESS = (6.0, 10.0, 15.0, 35.0, 65.0, 125.0, 140.0, 200.0, inf)  # seconds from a power-on until the disks appear
BOOTS = (5, 420)  # seconds
# What makes guests leave a node
DEPARTURES = [move for move in EVERY_MOVE if move.fault.startswith(("reboot", "panic", "hang disk"))
              or move.repair.endswith("kc-standby off") or (move.fault.startswith("type") and "migrate" in move.fault)
              or (move.fault.startswith("unplug") and move.fault.endswith("production"))]
# How often a verb or a command is drawn; all others once
WEIGHTS = {"unplug": 14, "stop": 8, "hang disk": 5, "kc-standby": 5, "reboot": 5, "kc-vm-stop": 4, "kill": 4, "hang": 3,
           "drop": 3, "kc-migrate": 3, "power off": 2, "panic": 2, "fail disk": 2, "fill run": 2, "delay disk": 2,
           "pings": 3, "rehearsal": 3, "variables": 2}
REASONS = ("type node1 kc-migrate web1", "type node1 kc-standby on", "reboot node1", "unplug node1 production")
MIGRATION_CHANGES = 75  # moments at which a state changes, from the disk's failure to the end of a short migration
SILENCES = ([Move("hang node1", "wake node1")],
            [Move(f"unplug node1 {network}", f"plug node1 {network}") for network in ("storage", "production")])
ENDS = (["type node2 kc-vm-stop web1"], ["end node2 qemu web1"], ["kill node2 qemu web1"], ["reboot node2"],
        ["power off node2", "power on node2"], ["type node2 kc-vm-stop web1", "reboot node2"])
RECURRING = ("unplug", "drop", "hang", "switch")


def kind_of(move: Move) -> str:
    step = parse_step(move.fault)
    return step.words[2].split()[0] if step.verb == "type" else step.verb


def by_kind(moves: list[Move]) -> list[list[Move]]:
    """So that a verb with many variants is drawn no more often than another. node1 has the largest guest."""
    kinds: dict[str, list[Move]] = {}
    for move in moves:
        kinds.setdefault(kind_of(move), []).extend([move] * (3 if "node1" in move.fault else 1))
    return [same for kind, same in kinds.items() for _ in range(WEIGHTS.get(kind, 1))]


ANY, LEAVING = by_kind(EVERY_MOVE), by_kind(DEPARTURES)
PLANNED = by_kind([move for move in EVERY_MOVE if is_planned(move.fault)])


def about(rng: random.Random, times: tuple[float, ...]) -> float:
    return rng.choice(times) * rng.uniform(0.8, 1.15)


def episode(rng: random.Random, move: Move, lasts: float) -> Timed:
    """The fault and its repair. Some come again, like a loose plug."""
    if not move.repair or lasts == inf:
        return [(0.0, move.fault)]
    repair = move.repair.replace("replace", rng.choice(("replace", "mend")))
    if repair.startswith("type") and "standby" not in repair:
        repair = f"type {rng.choice(NODES)} {repair.split(maxsplit=2)[2]}"
        lasts = rng.choice((lasts, rng.random()))  # as in a script
    period = lasts + about(rng, (2.0, 2.0, 9.0, 40.0))
    times = min(10, int(500 / period)) if move.fault.startswith(RECURRING) and rng.random() < 0.25 else 1
    return [step for turn in range(times) for step in ((turn * period, move.fault), (turn * period + lasts, repair))]


def switch_reboot(rng: random.Random) -> Timed:
    """Its ports return one by one. It may also carry the storage link."""
    lasts, node = about(rng, (5.0, 30.0, 60.0)), rng.choice(NODES)
    ports = [(f"unplug {node} production", f"plug {node} production"), ("drop node1 storage in", "pass node1 storage")]
    out = [(0.0, "switch off"), (lasts, "switch on")]
    for fault, repair in ports[:rng.choice((1, 2))]:
        out += [(0.0, fault), (lasts + about(rng, (2.0, 8.0, 35.0, 45.0)), repair)]
    return out


def draw(rng: random.Random) -> list[Draw]:
    """Up to four episodes, which may overlap. Often the first one makes guests leave."""
    timed: Timed = [(0.0, f"resync {rng.choice(RESYNCS)}")] if rng.random() < 0.3 else []
    begin = 0.0
    for number in range(rng.choice((1, 2, 2, 2, 3, 3, 4))):
        if number == 0 and rng.random() < 0.65:
            steps = episode(rng, rng.choice(rng.choice(LEAVING)), about(rng, LASTS[5:]))
        elif rng.random() < (0.1 if number else 0.4):
            steps = switch_reboot(rng)
        elif rng.random() < 0.03:
            steps = [(0.0, f"stall {rng.choice(NODES)} {rng.choice(PROGRAMS)} {rng.choice(LOOKS)} {STALLS[-1]}")]
        else:
            steps = episode(rng, rng.choice(rng.choice(ANY)), about(rng, LASTS))
        timed += [(begin + time, line) for time, line in steps]
        begin += rng.choice((0.0, 0.0, 0.0, steps[-1][0])) + about(rng, APART)
    return in_order(timed)


def double_fault(rng: random.Random) -> list[Draw]:
    """A node goes, shortly before or after another fault. Nobody repairs either, so guests often stay out."""
    lines = [f"{rng.choice(('power off', 'power off', 'hang', 'reboot'))} {rng.choice(NODES)}"]
    lines.insert(rng.choice((0, 0, 1)), rng.choice(rng.choice(ANY)).fault)
    return in_order(list(zip((0.0, about(rng, APART[:-2])), lines, strict=True)))


def parted_lan(rng: random.Random, moves: list[Move]) -> list[Draw]:
    """The LAN parts the nodes, and later the storage link or a node fails. Often a third fault comes on top."""
    node, later = rng.choice(NODES), about(rng, (8.0, 15.0, 62.0))
    second = rng.choice((Move("unplug node1 storage", "plug node1 storage"),) * 3
                        + (Move(f"power off {node}", f"power on {node}"), Move(f"hang {node}", f"wake {node}")))
    timed = episode(rng, Move("part production", "join production"), later + about(rng, LASTS))
    timed += [(later + time, line) for time, line in episode(rng, second, about(rng, LASTS))]
    if rng.random() < 0.4:
        begin, third = rng.uniform(0.0, 2 * later), rng.choice(rng.choice(by_kind(moves)))
        timed += [(begin + time, line) for time, line in episode(rng, third, about(rng, LASTS))]
    return in_order(timed)


def failed_disk(rng: random.Random, moves: list[Move]) -> list[Draw]:
    """web1 leaves its failed disk. A second fault comes in any phase of that migration, and may pass."""
    steps = [Draw(0.0, 0, 0.0, "fail disk node1 web1")]
    if rng.random() < 0.3:
        steps.append(Draw(rng.random(), 0, 0.0, rng.choice(REASONS)))
    move = rng.choice(rng.choice(by_kind(moves)))
    steps.append(Draw(0.0, rng.randrange(1, MIGRATION_CHANGES), rng.choice(AFTER), move.fault))
    lasts = about(rng, LASTS)
    return [*steps, Draw(lasts, 0, 0.0, move.repair)] if move.repair and lasts < inf else steps


def old_instance(rng: random.Random) -> list[Draw]:
    """web1 has no good copy when its node falls silent. It boots and ends on the peer, and that node returns."""
    steps = [Draw(0.0, 0, 0.0, f"resync {rng.choice(RESYNCS)}"), Draw(0.0, 0, 0.0, "fail disk node1 web1")]
    if rng.random() < 0.4:
        steps.append(Draw(0.0, 0, 0.0, f"{rng.choice(('replace', 'mend'))} disk node1 web1"))
    (first, *others), ends = rng.choice(SILENCES), rng.choice(ENDS)
    steps.append(Draw(0.0, rng.randrange(1, MIGRATION_CHANGES), rng.choice(AFTER), first.fault))
    steps += [Draw(0.0, 0, 0.0, move.fault) for move in others]
    steps += [Draw(about(rng, (8.0, 20.0, 75.0)), 0, 0.0, line) for line in ends]
    back = about(rng, APART[:-2])
    return steps + [Draw(back if move is first else 0.0, 0, 0.0, move.repair) for move in (first, *others)]


def late_disks(rng: random.Random, moves: list[Move]) -> list[Draw]:
    """One node or both boot without their disks, which come later or never. Often one copy is newer by then."""
    late = rng.choice((NODES, NODES, NODES[:1], NODES[1:]))
    timed = [(0.0, f"late disk {node}{rng.choice(('', '', ' web1'))}") for node in late]
    cut = about(rng, APART[:-2])
    for node in NODES if rng.random() < 0.6 else late:
        off = cut + rng.choice((0.0, 0.0, about(rng, APART[:-2])))
        boots = [(off, f"power off {node}"), (off + about(rng, APART[:-1]), f"power on {node}")]
        timed += boots if rng.random() < 0.75 else [(off, f"reboot {node}")]
    back = max(time for time, _ in timed)
    timed += [(back + lasts, f"show disk {node}") for node in late if (lasts := about(rng, LATENESS)) < inf]
    if rng.random() < 0.6:
        begin = rng.choice((0.0, rng.uniform(0.0, max(time for time, _ in timed))))
        steps = episode(rng, rng.choice(rng.choice(by_kind(moves))), about(rng, LASTS))
        timed += [(begin + time, line) for time, line in steps]
    return in_order(timed)


def planned_work(rng: random.Random) -> list[Draw]:
    """A reboot amid other work. Nothing fails."""
    moves = [Move(f"reboot {rng.choice(NODES)}"), *(rng.choice(rng.choice(PLANNED)) for _ in range(rng.randrange(4)))]
    rng.shuffle(moves)
    timed, begin = [], 0.0
    for move in moves:
        timed += [(begin + time, line) for time, line in episode(rng, move, about(rng, LASTS[5:]))]
        begin += about(rng, APART)
    return in_order(timed)


def with_boots(rng: random.Random, steps: list[Draw]) -> list[Draw]:
    """Each node gets its own time. Each doubling of it is equally likely."""
    return [Draw(0.0, 0, 0.0, f"boot {node} {exp(rng.uniform(*map(log, BOOTS))):.0f}") for node in NODES] + steps


def in_order(timed: Timed) -> list[Draw]:
    force, out, before = InForce(), [], 0.0
    for time, line in sorted(timed, key=lambda step: step[0]):
        if force.makes_sense(line):
            out.append(Draw(round(time - before, 2), 0, 0.0, line))
            force.after(line)
            before = time
    return out
