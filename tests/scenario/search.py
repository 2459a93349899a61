"""Look for a run that breaks a promise: at random, seeded, shrunk to a scenario file.

    python3 -m tests.scenario.search --seconds 600
"""

from __future__ import annotations

import argparse
import json
import os
import random
import re
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, replace
from itertools import pairwise
from typing import cast

from tests.scenario.sim import episodes, noise, random_faults
from tests.scenario.sim.forks import apart
from tests.scenario.sim.races import Kind, choose, strike
from tests.scenario.sim.trial import FENCED, SITES, Found, attempt, bases, struck, watched

BASES = 6  # pairs with a tiny guest
AT_SITES = 0.7  # of the processor time
RACES = 0.15  # of the runs at a site: quick faults, as on the pairs with a tiny guest
DOUBLE = 0.3  # of the others there: two faults that stay
NOISY = 0.2  # of the runs: a death amid noise, or after isolations in turns
PLANNED = 0.15  # of the other runs: planned work alone
FAILED_DISK = 0.2  # of the rest: a guest leaves its failed disk
OLD_INSTANCE = 0.3  # of those: its node falls silent, and returns when the guest has ended on the peer
LATE_DISKS = 0.2  # of the runs that are left: a boot does not find the guests' disks
PARTED_LAN = 0.1  # of the rest, at a site: the LAN parts the nodes before a second fault
WATCHED = 0.5  # of the random runs
SHRINKING = 5.0  # seconds of processor time for each finding
Steps = list[tuple[float, str]]


class Searcher:
    """The healthy pairs of one process; of what the scenario files do, its share."""

    def __init__(self, share: slice, rng: random.Random, at_sites: float) -> None:
        self.worlds = bases(BASES + len(SITES))
        self.known = random_faults.corpus()[share]
        rng.shuffle(self.known)
        self.rng = rng
        self.tried = Counter[Kind]()
        self.runs = 0
        self.outages: list[str] = []
        self.at_sites = at_sites
        self.owed = 0.0  # seconds of processor time that the sites are short of their share

    def attempt(self, steps: list[random_faults.Draw], seed: int, lag: float, base: int) -> Found | None:
        self.runs += 1
        world = self.worlds[base]
        found, outages = apart(lambda: (attempt(world, steps, seed, lag, base), world.outages))
        self.outages += outages
        return cast("Found | None", found)

    def again(self, steps: Steps, seed: int, lag: float, base: int) -> Found | None:
        """At these moments, whatever changes then."""
        return self.attempt(timed(steps), seed, lag, base)

    def watched(self, steps: list[random_faults.Draw], seed: int, lag: float, base: int) -> Found | None:
        """One run; then what becomes of it where one of its commands is kept waiting, at moments not yet tried."""
        found, played, windows = apart(lambda: watched(self.worlds[base], steps, seed, lag, base))
        self.runs += 1
        if found or not windows:
            return cast("Found | None", found)
        strikes = [strike(self.rng, played, window) for window in choose(self.rng, windows, self.tried)]
        left, found = apart(lambda: struck(self.worlds[base], played, strikes, seed, lag, base))
        self.runs += left
        return cast("Found | None", found)

    def next(self) -> Found | None:
        at_site, before = self.at_sites > 0 and self.owed >= 0, spent()
        if self.rng.random() < NOISY:
            found = self.amid_noise(self.rng.choice(list(SITES) if at_site else range(BASES)))
        elif self.rng.random() < PLANNED:
            base = self.rng.choice(list(SITES)) if at_site else FENCED
            found = self.on_servers(episodes.planned_work(self.rng), base)
        elif self.rng.random() < FAILED_DISK:
            found = self.from_a_failed_disk(at_site)
        elif self.rng.random() < LATE_DISKS:
            found = self.with_late_disks(at_site)
        elif at_site and self.rng.random() < PARTED_LAN:
            found = self.on_a_parted_lan()
        else:
            found = self.at_a_site() if at_site else self.on_a_small_pair()
        self.owed += (spent() - before) * (self.at_sites - at_site)
        return found

    def on_servers(self, steps: list[random_faults.Draw], base: int, lag: float = 0.0) -> Found | None:
        return self.attempt(episodes.with_boots(self.rng, steps), self.rng.getrandbits(32), lag, base)

    def amid_noise(self, base: int) -> Found | None:
        draw = self.rng.choice((noise.draw, noise.in_turns))
        return self.on_servers(draw(self.rng), base)

    def from_a_failed_disk(self, at_site: bool) -> Found | None:
        rng = self.rng
        moves = random_faults.EVERY_MOVE if at_site else random_faults.MOVES
        steps = episodes.old_instance(rng) if rng.random() < OLD_INSTANCE else episodes.failed_disk(rng, moves)
        if at_site:
            return self.on_servers(steps, rng.choice(list(SITES)))
        return self.attempt(steps, rng.getrandbits(32), rng.choice((0.0, 0.0, 0.3, 1.0)), rng.randrange(BASES))

    def with_late_disks(self, at_site: bool) -> Found | None:
        rng = self.rng
        steps = episodes.late_disks(rng, random_faults.EVERY_MOVE if at_site else random_faults.MOVES)
        base, lag = (rng.choice(list(SITES)), 0.0) if at_site else (rng.randrange(BASES), rng.choice((0.0, 0.3, 1.0)))
        if rng.random() < 0.3:
            return self.on_servers(steps, base, lag)
        return self.attempt(steps, rng.getrandbits(32), lag, base)

    def on_a_parted_lan(self) -> Found | None:
        return self.on_servers(episodes.parted_lan(self.rng, random_faults.EVERY_MOVE), self.rng.choice(list(SITES)))

    def at_a_site(self) -> Found | None:
        rng = self.rng
        draw = episodes.double_fault if rng.random() < DOUBLE else episodes.draw
        steps = random_faults.aimed(rng, 4) if rng.random() < RACES else draw(rng)
        return self.on_servers(steps, rng.choice(list(SITES)))

    def on_a_small_pair(self) -> Found | None:
        """Some runs: first what each file does, without its conditions, then random ones."""
        rng = self.rng
        seed, base = rng.getrandbits(32), rng.randrange(BASES)
        if self.known:
            return self.watched(timed(self.known.pop(0)), seed, 0.0, base)
        steps = random_faults.aimed(rng, rng.choice((2, 3, 3, 4, 6)))
        if rng.random() < WATCHED:
            return self.watched(steps, seed, rng.choice((0.0, 0.0, 0.3, 1.0)), base)
        return self.on_servers(steps, base, rng.choice((0.0, 0.3, 1.0)))

    def shrink(self, found: Found) -> Found:
        """Fewer and simpler steps that still break a promise of the same kind."""
        best, tried, end = found, set[str](), spent() + SHRINKING
        while spent() < end:
            options = [(steps, lag) for steps in simpler(best.steps) for lag in (0.0, best.lag)]
            if not (new := [option for option in options if repr(option) not in tried]):
                break
            tried.add(repr(new[0]))
            steps, lag = new[0]
            again = self.again(steps, best.seed, lag, best.base)
            if again and kind(again) == kind(found):
                best = replace(again, steps=steps)  # what was played adds the noise of floats
        return best


def timed(steps: Steps) -> list[random_faults.Draw]:
    """As play() takes them."""
    return [random_faults.Draw(gap, 0, 0.0, line) for gap, line in steps]


def kind(found: Found) -> str:
    """Of what sort the violation is, whatever the numbers in it."""
    return re.sub(r"[\d.]+", "", found.what.split(" ", 1)[1].split(": ")[0])


def simpler(steps: Steps) -> list[Steps]:
    """One step less, or a rounder gap."""
    out = [steps[:-1]] if len(steps) > 1 else []
    for i, ((gap, _), (later, line)) in enumerate(pairwise(steps)):
        out.append([*steps[:i], (gap + later, line), *steps[i + 2:]])  # the others keep their moments
    for i, (gap, line) in enumerate(steps):
        for nicer in (0.0, round(gap), round(gap, 1)):
            if nicer < gap or (nicer != gap and len(str(nicer)) < len(str(gap))):
                out.append([*steps[:i], (float(nicer), line), *steps[i + 1:]])
    return out


def scenario(found: Found) -> str:
    """The finding as lines of a scenario file."""
    lines = [f"# {found.what}", f"pace: base={found.base} seed={found.seed} lag={found.lag:g}", ""]
    for gap, line in found.steps:
        lines += ([f"wait {round(gap, 6)}"] if gap else []) + [line]
    return "\n".join(lines) + "\n"


def parallel(options: argparse.Namespace, report: Callable[[Found], bool]) -> int:
    """Search in several processes for `seconds` of processor time each, or until `report` returns False."""
    read, write = os.pipe()
    pipe = read, write
    children = [_worker(options, number, pipe) for number in range(options.processes)]
    os.close(write)
    runs, outages = 0, Counter[str]()
    try:
        with os.fdopen(read, "rb") as stream:
            for line in stream:
                words = line.decode().split(maxsplit=1)
                if words[0] == "runs":
                    runs += int(words[1])
                elif words[0] == "outage":
                    outages[words[1].strip()] += 1
                elif words[0] == "crashed":
                    raise SystemExit("the search has crashed, and proves nothing")
                elif not report(Found(**json.loads(words[1]))):
                    break
    finally:
        for child in children:
            os.kill(child, signal.SIGTERM)
        for child in children:
            os.waitpid(child, 0)
    for end, count in outages.most_common():
        print(f"{count} of the {outages.total()} outages that the administrator met: {end}")
    return runs


def spent() -> float:
    """Seconds of processor time of this process and of all that it has waited for: an idle machine is not needed."""
    return sum(os.times()[:4])


def _worker(options: argparse.Namespace, number: int, pipe: tuple[int, int]) -> int:
    """First this share of the scenario files, then at random; ends when nobody reads any more what it finds."""
    child = os.fork()
    if child:
        return child
    read, write = pipe
    os.close(read)
    try:
        searcher = Searcher(slice(number, None, options.processes), random.Random(options.seed + number), options.sites)
        start, reported, kinds = spent(), 0, set[str]()
        while spent() - start < options.seconds:
            searcher.outages.clear()  # those of a shrinking do not count
            found = searcher.next()
            os.write(write, "".join(f"outage {end}\n" for end in searcher.outages).encode())
            if found or searcher.runs - reported >= 20:
                os.write(write, f"runs {searcher.runs - reported}\n".encode())
                reported = searcher.runs
            if found:
                found = found if options.raw or kind(found) in kinds else searcher.shrink(found)
                kinds.add(kind(found))
                os.write(write, f"found {json.dumps(asdict(found))}\n".encode())
        os.write(write, f"runs {searcher.runs - reported}\n".encode())
        os._exit(0)
    except BrokenPipeError:
        os._exit(1)
    except BaseException:
        import traceback

        traceback.print_exc()
        with suppress(OSError):
            os.write(write, b"crashed\n")
        os._exit(1)


def main() -> int:
    command_line = argparse.ArgumentParser(description=__doc__)
    command_line.add_argument("--seconds", type=float, default=60)
    command_line.add_argument("--seed", type=int, default=1)
    command_line.add_argument("--processes", type=int, default=2)
    command_line.add_argument("--sites", type=float, default=AT_SITES, help="the share of pairs with three guests")
    command_line.add_argument("--all", action="store_true", help="continue after the first finding")
    command_line.add_argument("--raw", action="store_true", help="do not shorten the findings")
    command_line.add_argument("--timeline", action="store_true")
    options = command_line.parse_args()
    found: list[Found] = []

    def report(one: Found) -> bool:
        found.append(one)
        print(scenario(one), flush=True)
        if options.timeline:
            print(one.timeline, flush=True)
        return bool(options.all)
    started = time.monotonic()
    runs = parallel(options, report)
    seconds = f"{time.monotonic() - started:.0f} s ({spent():.0f} s of processor time)"
    print(f"{runs} runs in {seconds}, {len(found)} findings")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
