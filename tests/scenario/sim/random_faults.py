"""What a search may do to the pair: every kind of fault, with its repair, as lines of the scenario language."""

from __future__ import annotations

import random
import re
from dataclasses import dataclass
from functools import cache
from typing import NamedTuple

from tests.scenario.language import NETWORKS, NODES, load_all


@dataclass(frozen=True)
class Move:
    """A fault and what takes it back ("" where it mends itself)."""

    fault: str
    repair: str = ""


def _both(fault: str, repair: str = "") -> list[Move]:
    return [Move(fault.format(node=node), repair.format(node=node)) for node in NODES]


MOVES: list[Move] = [
    *_both("power off {node}", "power on {node}"),
    *_both("panic {node}"),
    *_both("hang {node}", "wake {node}"),
    Move("unplug node1 storage", "plug node1 storage"),
    *_both("drop {node} storage in", "pass {node} storage"),
    *_both("unplug {node} production", "plug {node} production"),
    *_both("drop {node} production in", "pass {node} production"),
    *_both("drop {node} production out", "pass {node} production"),
    *_both("filter {node} storage in", "pass {node} storage"),
    *_both("filter {node} storage", "pass {node} storage"),
    *_both("filter {node} production", "pass {node} production"),
    *_both("lose address {node} storage", "restore address {node} storage"),
    *_both("lose address {node} production", "restore address {node} production"),
    *_both("delay {node} production 4", "pass {node} production"),
    *_both("delay {node} storage 4", "pass {node} storage"),
    Move("part production", "join production"),
    Move("switch off", "switch on"),
    Move("ping address off", "ping address on"),
    *_both("kill {node} kc-heartbeat"),
    *_both("stop {node} kc-heartbeat", "continue {node} kc-heartbeat"),
    *_both("kill {node} kc-fence-peer web1"),
    *_both("kill {node} kc-promote web1"),
    *_both("kill {node} qemu web1"),
    *_both("end {node} qemu web1", "type {node} kc-vm-start web1"),
    *_both("fail disk {node} web1", "replace disk {node} web1"),
    *_both("hang disk {node}", "wake disk {node}"),
    *_both("hang disk {node} web1", "wake disk {node}"),
    *_both("fill run {node}", "free run {node}"),
    *_both("type {node} kc-standby on", "type {node} kc-standby off"),
    Move("type node1 kc-maintenance on", "type node1 kc-maintenance off"),
    Move("type node2 kc-vm-stop web1", "type node2 kc-vm-start web1"),
    *_both("reboot {node}"),
    *_both("type {node} kc-migrate web1"),
]
PLANNED = [move for move in MOVES if move.fault.startswith(("type", "reboot"))]  # nothing fails
RARE: list[Move] = [
    *_both("clock {node} +3600", "clock {node} -3600"),
    *_both("delay disk {node} 20", "wake disk {node}"),
    *[Move(f"{verb} {node} {net}", f"pass {node} {net}")
      for verb in ("duplicate", "reorder") for node in NODES for net in NETWORKS],
]
# These break nothing, but open other races: a slow disk, late heartbeats and late writes.
SLOW: list[Move] = [
    *_both("slow disk {node} 0.5", "quick disk {node}"),
    *_both("delay {node} production 0.4", "pass {node} production"),
    *_both("delay {node} storage 0.05", "pass {node} storage"),
]
NOISE = [Move(f"pings {kind} {size}", f"pings {kind} 0") for kind, size in (("lost", 10), ("late", 0.5), ("limit", 5))]
# These need three guests with a size, or minutes to show an effect
AT_A_SITE: list[Move] = [
    *_both("stop {node} qemu web1", "continue {node} qemu web1"),
    *_both("kill {node} kc-migrate web1"),
    *_both("narrow {node} storage", "pass {node} storage"),
    *_both("delay disk {node} 5", "wake disk {node}"),
    *_both("card {node} answers", "card {node} sleeps"),
    *_both("old machine {node}"),
    *_both("shut down {node}", "power on {node}"),
    *_both("type {node} kc-standby --wait on", "type {node} kc-standby off"),
    Move("type node1 kc-vm-stop web1", "type node2 kc-vm-start web1"),
    Move("link 300", "link 1000"),
    Move("load web1 600", "load web1 20"),
    Move("variables web1 5", "variables web1 0"),
    *_both("rehearsal {node} web1 times out", "rehearsal {node} web1 passes"),
    *_both("rehearsal {node} web1 fails", "rehearsal {node} web1 passes"),
]
# These show only after a boot
LATE: list[Move] = [*_both("late disk {node}", "show disk {node}"), *_both("late disk {node} web1", "show disk {node}")]
GUESTS = ("web1", "web2", "web3")
EVERY_MOVE = list(dict.fromkeys(Move(move.fault.replace("web1", vm), move.repair.replace("web1", vm))
                                for move in [*MOVES, *RARE, *SLOW, *NOISE, *AT_A_SITE, *LATE] for vm in GUESTS))
PROGRAMS = ("kc-failover",) * 4 + ("kc-promote",) * 4 + ("kc-fence-peer",) * 3 + ("kc-heartbeat",) * 2 + ("kc-outdate",)
LOOKS = ("links", "wake/failover", *[f"{name}/web1" for name in (
    "drbd", "ahead", "even", "yields", "claim", "peer/drbd", "peer/ahead", "peer/yields", "peer/claim", "split-brain",
    "local/running", "pending")])
STALLS = (0.05, 0.3, 0.7, 1.2)
FROM_OUTSIDE = ("power on", "unplug", "plug", "drop", "pass", "restore", "delay node", "replace", "duplicate",
                "reorder", "late", "show")
MOST_KILLS = 2  # the third failure of a QEMU in ten minutes is left to a person


class InForce:
    """Which faults stand, and so what may come next."""

    def __init__(self) -> None:
        self.moves: list[Move] = []
        self.kills = 0
        self.typed = False
        self.stopped: set[str] = set()  # the guests that a person ever stopped, or that stopped themselves

    def after(self, line: str) -> None:
        """That line was played."""
        self.typed |= line.startswith("type")
        if "kc-vm-stop" in line or line.startswith("end"):
            self.stopped.add(line.split()[-1])
        self.kills += line.startswith("kill") and "qemu" in line
        self.moves = [move for move in self.moves if move.repair != line.replace("mend", "replace")]
        self.moves += [move for move in EVERY_MOVE if move.fault == line and move.repair]

    def possible(self, moves: list[Move]) -> list[str]:
        """Faults that do not stand, repairs of those that do; nothing is done to a machine without power."""
        standing = {move.fault for move in self.moves}
        lines = [move.fault for move in moves if move.fault not in standing]
        lines += [move.repair for move in self.moves]
        return [line for line in dict.fromkeys(lines) if self.makes_sense(line)]

    def makes_sense(self, line: str) -> bool:
        off = [move.fault.split()[-1] for move in self.moves if move.fault.startswith("power off")]
        if "qemu" in line and self.kills >= MOST_KILLS:
            return False
        return line.startswith(FROM_OUTSIDE) or not any(node in line for node in off)

    def repairs(self) -> list[str]:
        """What makes everything good, machines first."""
        disks = ("fail disk", "slow disk")
        last = sorted(self.moves, key=lambda move: (move.fault.startswith(disks), "power" not in move.fault))
        return [move.repair for move in last]


# Most of what goes wrong goes wrong where something has just changed: so many moments of change are waited for.
CHANGES = (1, 1, 2, 3, 4, 5, 7, 10, 14, 20)
AFTER = (0.0, 0.0, 0.0004, 0.02, 0.07, 0.3)
GAPS = (0.0, 0.01, 0.2, 0.6, 1.0, 1.7, 2.3, 3.1, 3.6, 4.5, 6.0, 9.0, 14.0)
HANG_TIMEOUT = 36  # seconds; short, so that a search reaches many resets
# Seconds after a disk begins to hang: DRBD drops the peer, the nodes notice, the node resets, the peer takes over
HANG_GAPS = (0.0, 0.0, 18.0, 28.0, 32.0, 35.0, 40.0)


@cache
def corpus() -> list[list[tuple[float, str]]]:
    """The faults of the scenario files, at the moments at which they happened there: people chose them well.

    The shortest first.
    """
    known = {line for move in [*MOVES, *RARE, *SLOW] for line in (move.fault, move.repair) if line}
    out = []
    for scenario in load_all("simulator"):
        steps, before = [], 0.0
        for match in re.finditer(r"^ *(\d+\.\d+)  \w+ +== (.*)$", scenario.timeline, re.MULTILINE):
            if match[2] in known:
                steps.append((round(float(match[1]) - before, 2), match[2]))
                before = float(match[1])
        if steps:
            out.append(steps)
    return sorted(out, key=len)


def vary(rng: random.Random, steps: list[tuple[float, str]]) -> list[tuple[float, str]]:
    """Something else at other moments: what people did not think of is often near what they did."""
    force, out = InForce(), []
    for gap, line in steps:
        if rng.random() < 0.12:
            continue
        if rng.random() < 0.25:
            gap = rng.choice(GAPS)
        elif rng.random() < 0.6:
            gap = max(0.0, gap + rng.uniform(-1, 1) * rng.choice((0.05, 0.5, 2.0)))
        possible = force.possible([*MOVES, *RARE, *SLOW])
        if rng.random() < 0.15:
            line = rng.choice(possible)
        if line in possible:
            out.append((round(gap, 3), line))
            force.after(line)
    if not out or rng.random() < 0.4:
        possible = force.possible(MOVES)
        same = [line for line in map(_mirrored, (line for _, line in out)) if line in possible]
        out.append((round(rng.choice(GAPS), 3), rng.choice(same if same and rng.random() < 0.4 else possible)))
    return out


def _mirrored(line: str) -> str:
    """The same on the other node: whatever happens, may happen to both."""
    one, two = NODES
    return line.replace(one, two) if one in line else line.replace(two, one)


class Draw(NamedTuple):
    """Wait so long, then for so many changes, then so long; then a fault or a repair."""

    gap: float
    changes: int
    after: float
    line: str


def aimed(rng: random.Random, most: int) -> list[Draw]:
    """A random sequence, most of it placed where something has just changed."""
    steps = [Draw(gap, 0, 0.0, line) for gap, line in draw(rng, most)]
    often = rng.choice((0.0, 0.5, 0.8, 1.0))
    for number in range(1, len(steps)):
        if rng.random() < often:
            gap = rng.choice((0.0, 0.0, 0.0, steps[number].gap))
            steps[number] = Draw(gap, rng.choice(CHANGES), rng.choice(AFTER), steps[number].line)
    return hampered(rng, steps)


def hampered(rng: random.Random, steps: list[Draw]) -> list[Draw]:
    """With slow disks from the beginning, or with commands that are kept waiting at one of their looks."""
    out = list(steps)
    for _ in range(rng.choice((0, 0, 1, 2))):
        stall = f"stall {rng.choice(NODES)} {rng.choice(PROGRAMS)} {rng.choice(LOOKS)} {rng.choice(STALLS)}"
        number = rng.randrange(len(out))
        out.insert(number, out[number]._replace(line=stall))
        out[number + 1] = Draw(rng.choice((0.0, 0.0, 0.1, 0.4, 1.0)), 0, 0.0, out[number + 1].line)
    for _ in range(rng.choice((0, 0, 0, 1, 2))):
        out.insert(0, Draw(0.0, 0, 0.0, rng.choice([*SLOW, *NOISE]).fault))
    return out


def draw(rng: random.Random, most: int) -> list[tuple[float, str]]:
    """A random sequence of faults and repairs, with the seconds before each."""
    planned = rng.random() < 0.15
    if not planned and rng.random() < 0.6:
        return vary(rng, rng.choice(corpus()))
    force, out = InForce(), list[tuple[float, str]]()
    for _ in range(rng.randint(1, most)):
        pool = PLANNED if planned else MOVES if rng.random() < 0.95 else RARE
        repairs = [move.repair for move in force.moves]
        line = rng.choice(repairs) if repairs and rng.random() < 0.35 else rng.choice(force.possible(pool))
        gap = rng.choice(GAPS) + rng.random() * rng.choice((0.0, 0.1, 0.5, 2.0))
        if out and out[-1][1].startswith("hang disk"):
            gap += rng.choice(HANG_GAPS)
        out.append((round(gap, 3), line))
        force.after(line)
    return out
