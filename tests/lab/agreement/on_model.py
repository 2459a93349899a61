"""Play a recorded sequence on the simulator's DRBD, and find its first step that differs."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from fnmatch import fnmatchcase
from math import inf
from random import Random
from typing import NamedTuple

from greenlet import getcurrent

from kisscluster.base.run import Completed
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.observe import kernel
from tests.lab.agreement.recording import OOPS, Trace
from tests.lab.agreement.steps import HANDLERS, Node, Pair
from tests.lab.standin.terms import Conn, Refused
from tests.scenario.sim import clock
from tests.scenario.sim.disks import GARBAGE, Mirror, Pace, Side
from tests.scenario.sim.drbdadm import drbdadm

SETTLED = 5.0  # seconds


class ModelNode(Node):
    def __init__(self, side: Side, labels: dict[int, object]) -> None:
        """`labels`: our number of each write, by the simulator's."""
        super().__init__("r")
        self.side, self.labels, self.clock, self.life = side, labels, side.mirror.clock, clock.Life()
        self.waiting: list[Callable[[int], object]] = []
        self.is_failing = False  # a write would now be the first to meet the disk's error

    def do(self, *argv: str) -> Completed:
        results: list[Completed] = []
        self.clock.spawn(self.life, lambda: self._drbdadm(*argv[1:-1]), results.append)
        while not results:
            self.clock.step(inf)
        self.clock.run(self.clock.now + 0.02)
        return results[0]

    def _drbdadm(self, *words: str) -> Completed:
        """Add the calls that no simulated command makes."""
        side = self.side
        try:
            match words:
                case ("role" | "dump",):
                    pass
                case ("down",):
                    if side.need().linked and (ended := drbdadm(side, self.life, "disconnect")).status:
                        return ended
                    self.lose_power()
                case ("detach",):
                    side.fail()
                case (*_, "set-gi"):
                    side.meta.consistent = side.meta.up_to_date = False
                case (*_, "verify"):
                    side.need().verify()
                    side.peer.need().peer_verifies(begins=True)
                case ("net-options", option) if option.startswith("--verify-alg="):
                    name = option.partition("=")[2]
                    for each in (side, side.peer) if name else (side,):
                        each.need().set_verify_alg(name)
                case _:
                    return drbdadm(side, self.life, *words)
        except Refused as refused:
            return Completed(refused.code, "", str(refused))
        return Completed(0, "", "")

    def state(self) -> Drbd | None:
        return self.side.state and kernel.parse(self.side.state.proc_line(0)).get(0)

    def data(self) -> str:
        return f"data={self.labels[self.side.content]}" + (" diverged" if self.side.meta.bitmap else "")

    def write(self, number: int) -> None:
        def done(good: bool) -> None:
            self.written = "done" if good else "failed"
            state.opens -= 1

        def begin() -> None:
            if state.frozen:
                self.side.waiting.append(begin)
                return
            if meets_error and state.epoch != epoch and not state.has_disk and not state.peer_disk:
                return  # the kernel forgets it (docs/dev/drbd.md, "A failed disk")
            self.labels[len(self.side.mirror.history.parents) + 1] = number
            self.side.write(done)
        state = self.side.need()
        state.opens += 1
        meets_error, epoch = self.is_failing, state.epoch
        begin()

    def handle(self, handler: str, done: Callable[[int], object]) -> None:
        self.called.add(handler)
        if handler != "fence-peer":
            done(int(handler == "before-resync-target" and self.ahead))
        elif self.promotion_answer:
            done(self.promotion_answer)
        else:
            self.waiting.append(done)

    def is_asked(self) -> bool:
        return bool(self.waiting)

    def answer(self, code: int) -> None:
        while self.waiting:
            self.waiting.pop(0)(code)

    def lose_power(self) -> None:
        self.side.gone()
        self.waiting.clear()

    def break_disk(self) -> None:
        self.side.broken, state = True, self.side.state
        writes_alone = state is not None and state.has_disk and not (state.frozen or state.replicating)
        is_source = state is not None and state.conn is Conn.SOURCE
        if not (is_source and self.side.mirror.toss()):  # or the resync's target still confirms the next write
            self.notice_broken_disk()
        self.is_failing = writes_alone and self.side.meta.active  # otherwise the activity log meets it

    def notice_broken_disk(self) -> None:
        self.is_failing = False
        with suppress(Refused):
            self.side.fail()

    def mend_disk(self, empty: bool) -> None:
        self.side.broken = False
        if empty:
            self.side.replace_disk()


class ModelPair(Pair):
    def __init__(self, several: bool, toss: Callable[[], bool]) -> None:
        self.clock, self.is_up, labels = clock.Clock(), True, {0: 0, GARBAGE: "?"}
        self.mirror = Mirror("r", self.clock, Random(0), Pace(resync=inf), lambda: self.is_up, getcurrent)
        nodes = {side: ModelNode(side, labels) for side in self.mirror.sides.values()}
        self.mirror.handler, self.mirror.toss = lambda side, name, done: nodes[side].handle(name, done), toss
        super().__init__(list(nodes.values()), several)

    def link(self, up: bool) -> None:
        if up:  # the kernel's link also stays down until both have noticed
            self.clock.run(self.clock.now + SETTLED)
        self.is_up = up
        self.mirror.recheck()

    def settle(self, slowly: bool) -> None:
        self.clock.run(self.clock.now + SETTLED)
        for side in self.mirror.sides.values():
            is_source = side.state is not None and side.state.conn is Conn.SOURCE
            # A node without a disk resets its peer's rate, so not every resync can be held up
            if is_source and (not (slowly and side.meta.dirty) or self.mirror.toss()):
                side.finish_sync(side.meta.bitmap)
            if not slowly and side.state and side.state.conn is Conn.VERIFY_SOURCE:
                side.state.verified()
                side.peer.need().peer_verifies(begins=False)
        self.clock.run(self.clock.now + 1)


class Difference(NamedTuple):
    step: int
    model: list[str]


def _is_alike(seen: str, model: str, had_error: bool, several: bool) -> bool:
    """With several volumes, the kernel calls more handlers, and may remember the peer's disk for only one."""
    if several:
        seen = " ".join(word for word in seen.split() if word not in HANDLERS - {"split-brain", *model.split()})
        if had_error:  # until a resync, a write on only some volumes counts as missing
            seen = re.sub(r"(\d+)\+(\d+)", lambda found: min(found.groups(), key=int), seen)
        model = re.sub(r"(/Unknown \w+)/\w+", r"\1/*", model)
    return fnmatchcase(seen, model)


def _play(pair: ModelPair, trace: Trace) -> Difference | None:
    had_error = [False, False]  # each node's disk, since the copies were last equal
    for index, (step, seen) in enumerate(zip(trace.steps, trace.results, strict=False)):
        model = pair.play(step)
        if any(side.state and side.state.oops for side in pair.mirror.sides.values()):
            model = [OOPS]
        had_error = [(had or step.startswith(f"fail {node}")) and "UpToDate/UpToDate" not in model[0]
                     for node, had in enumerate(had_error)]
        if not all(_is_alike(*line, pair.several) for line in zip(seen, model, [*had_error, False], strict=False)):
            return Difference(index, model)
    return None


def first_difference(trace: Trace, tosses: tuple[bool, ...] = ()) -> Difference | None:
    """None if some outcomes of the model's races match the whole trace. Otherwise the latest first difference."""
    used: list[bool] = []

    def toss() -> bool:
        used.append(len(used) < len(tosses) and tosses[len(used)])
        return used[-1]

    pair = ModelPair(trace.volumes > 1, toss)
    pair.begin()
    found = _play(pair, trace)
    for position in range(len(tosses), len(used)):
        if found:
            other = first_difference(trace, (*used[:position], True))
            found = other and max(found, other, key=lambda one: one.step)
    return found


def report(trace: Trace) -> str:
    """The shortest start of the sequence that differs, or ""."""
    if not (found := first_difference(trace)):
        return ""
    return (f"seed {trace.seed}: --volumes {trace.volumes} '{'; '.join(trace.steps[:found.step + 1])}'\n"
            f"    model:  {' | '.join(found.model)}\n    kernel: {' | '.join(trace.results[found.step])}")
