"""What a scenario's file keeps of a run: what happened, and when, but no sentence of ours.

An event that comes a few hundredths earlier or later than the file says is the same event: a tenth has no edge at which
a millisecond would change lines. What happens to one guest on one node keeps its order all the same.
"""

from __future__ import annotations

import re
from collections import defaultdict
from typing import TYPE_CHECKING

from tests.scenario.language import PAUSE, VMS

if TYPE_CHECKING:
    from tests.scenario.sim.world import World

Event = tuple[float, str, str]  # seconds, node, what happened
SAME = 0.15  # seconds: a command that looks every tenth may look once more
LINE = re.compile(r"^ *(\d+\.\d)  (\S+) +(.*)$", re.MULTILINE)
WAITED = re.compile(r"(web\d) (\d+\.\d) s")


def timeline(world: World, kept: str) -> str:
    """The timeline of a finished run. `kept` is the one in the file."""
    known = defaultdict[tuple[str, str], list[float]](list)
    for match in LINE.finditer(kept):
        known[match[2], match[3]].append(float(match[1]))
    last, rows = defaultdict[tuple[str, str], float](float), []
    for time, node, line in world.events:
        guest = line[:4] if line.startswith((*VMS, "web3")) else ""
        last[node, guest] = max(last[node, guest], steady(time, known[node, line]))
        rows.append((last[node, guest], not line.startswith("=="), node, guest, line))
    rows.sort(key=lambda row: row[:4])
    end = f"{PAUSE} {pauses(world, kept)}"
    rows.append((steady(world.now, known["end", end]), True, "end", "", end))
    return "\n".join(f"{time:6.1f}  {node:5}  {line}" for time, _, node, _, line in rows)


def pauses(world: World, kept: str) -> str:
    """How long each guest had to wait for a write, at most."""
    known = {match[1]: [float(match[2])] for match in WAITED.finditer(kept.rpartition(PAUSE)[2])}
    return ", ".join(f"{vm} {steady(seconds, known.get(vm, [])):.1f} s{' (silent at the end)' if silent else ''}"
                     for vm, seconds, silent in world.judge.pauses())


def steady(seconds: float, known: list[float]) -> float:
    """The known one that it still is; each is found once."""
    for old in known:
        if abs(old - seconds) <= SAME:
            known.remove(old)
            return old
    return round(seconds, 1)
