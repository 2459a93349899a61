"""A node dies amid ordinary noise: lost, late and rate-limited pings, and short stalls. All guests must then run."""

from __future__ import annotations

import random
from itertools import accumulate
from math import inf

from tests.scenario.language import NODES
from tests.scenario.sim.episodes import Timed, in_order
from tests.scenario.sim.random_faults import NOISE, Draw

SHORT = 1.7  # seconds of a gap that may come at any moment
STALL = 3.4  # seconds of a later stall; systemd's watchdog ends a longer one
DECIDED = 12.0  # seconds after the death from which further gaps may come
LASTING = [move.fault for move in NOISE]
DEATHS = {f"{verb} {node}": peer for verb in ("power off", "hang") for node, peer in (NODES, NODES[::-1])}


def gaps_of(node: str) -> dict[str, tuple[str, float]]:
    """Each kind of gap, the line that ends it, and its longest duration."""
    return {"ping address off": ("ping address on", 20.0),
            f"stop {node} kc-heartbeat": (f"continue {node} kc-heartbeat", STALL)}


def draw(rng: random.Random) -> list[Draw]:
    """Lasting noise or a short gap around the death, and often a longer gap afterwards."""
    death, line = rng.uniform(3, 4), rng.choice(list(DEATHS))

    def gap(begin: float, most: float) -> Timed:
        fault, (repair, longest) = rng.choice(list(gaps_of(DEATHS[line]).items()))
        return [(begin, fault), (begin + min(most, longest) * rng.choice((1, rng.random())), repair)]

    timed = [(0.0, rng.choice(LASTING))] if rng.random() < 0.4 else gap(death + rng.uniform(-2.5, 4), SHORT)
    if rng.random() < 0.5:
        timed += gap(death + DECIDED + rng.uniform(0.1, 20), inf)
    return in_order([(death, line), *timed])


def survivor(played: list[tuple[float, str]]) -> str:
    """The node that must run all guests, if the steps are one death amid such noise."""
    timed = list(zip(accumulate(gap for gap, _ in played), (line for _, line in played), strict=True))
    timed = [step for step in timed if not step[1].startswith("boot")]
    deaths = [(time, DEATHS[line]) for time, line in timed if line in DEATHS]
    if len(deaths) != 1:
        return ""
    (death, node), early = deaths[0], sum(line in LASTING for _, line in timed)
    others = iter(step for step in timed if step[1] not in (*DEATHS, *LASTING))
    for begin, fault in others:
        end, line = next(others, (inf, ""))
        repair, longest = gaps_of(node).get(fault, ("", 0.0))
        is_early = begin < death + DECIDED
        if line != repair or round(end - begin, 1) > (SHORT if is_early else longest):
            return ""
        early += is_early
    return node if early <= 1 else ""


def in_turns(rng: random.Random) -> list[Draw]:
    """Without the storage link, the nodes are isolated or hang in turns. Then the one with a LAN dies."""
    timed, time, (away, other) = [(0.0, "drop node1 storage in"), (0.0, "drop node2 storage in")], 0.0, NODES
    if rng.random() < 0.5:
        away, other = other, away
    for _ in range(rng.choice((1, 2, 3, 4, 8))):
        away, other = other, away
        isolated = f"unplug {away} production", f"plug {away} production"
        fault, repair = rng.choice((isolated, isolated, (f"hang {away}", f"wake {away}")))
        timed.append((time, fault))
        time += rng.uniform(*rng.choice(((0.25, 0.7), (0.5, 2.6), (1.6, 2.5), (2.4, 5.0))))
        timed.append((time + 0.001, repair))
    return in_order([*timed, (time, f"power off {other}"), (time + DECIDED, "pass node1 storage")])
