"""Run a scenario on the virtual pair: real nodes, real faults, and what the design promises about them."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import pytest

from tests.lab import setup
from tests.lab.fence_device import COMMANDS, PowerStrip
from tests.lab.pair import NODES, VMS, longest_pause, start_seconds
from tests.lab.virtual import VirtualPair
from tests.scenario.faults import Faults
from tests.scenario.invariants import Invariants
from tests.scenario.language import Scenario, Step, load_all
from tests.scenario.view import View

ON_ITS_WAY = 0.5  # seconds that a dot may take from a guest to us
READY = 150.0
STARTS = 20  # of commands, one after the other, between a fault and what is awaited; a boot has as many
THAW_STARTS = 2  # the end of a freeze needs only a command on each node
START_COST = 20  # a start on a node takes so many times as long as on this machine


class Late(AssertionError):
    """It did not come true within its bound: the pair is at fault, or too slow; nothing forbidden was seen."""


class Watcher:
    """always and never: looks at the pair beside the steps, from their line to the end."""

    def __init__(self, view: View) -> None:
        self.view = view
        self.steps: list[tuple[Step, float]] = []
        self.broken: list[str] = []
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)
        self._thread.start()

    def add(self, step: Step) -> None:
        """Check this condition from now on."""
        self.steps.append((step, time.monotonic()))

    def _watch(self) -> None:
        while not self._end.wait(self.view.timing.every):
            for step, since in list(self.steps):
                if not exact(step):
                    self._look(step, since)

    def _look(self, step: Step, since: float) -> None:
        assert step.condition
        if self.view.holds(step.condition, cheap=True) != (step.verb == "always"):
            self.broken.append(f"line {step.line}: {step}: broken {time.monotonic() - since:.1f} s later")

    def check(self) -> None:
        """Has everything been as it should be, until now?"""
        assert not self.broken, self.broken[0]
        for step, since in self.steps:
            if exact(step):
                check_dots(self.view, step, since)

    def close(self) -> None:
        """Look no more."""
        self._end.set()
        self._thread.join(30)


def exact(step: Step) -> bool:
    """Do the guests' dots alone decide this condition?"""
    condition = step.condition
    return bool(condition and condition.kind == "runs" and condition.words[1] in NODES and not condition.negated)


def check_dots(view: View, step: Step, since: float) -> None:
    """`always VM runs on NODE`: there alone, without a pause; `never`: not one dot."""
    assert step.condition
    vm, node = step.condition.words
    dots = view.dots(vm, since + ON_ITS_WAY)
    wrong = [dot for dot in dots if (dot.node == node) != (step.verb != "never")]
    assert not wrong, f"line {step.line}: {step}: a dot on {wrong[0].node} {wrong[0].time - since:.1f} s later"
    if step.verb != "never":
        pause = longest_pause(dots, since)
        assert pause <= view.timing.calm, f"line {step.line}: {step}: it paused for {pause:.1f} s"


class Runner:
    """One scenario on one pair."""

    def __init__(self, scenario: Scenario, pair: VirtualPair) -> None:
        self.scenario, self.pair, self.view = scenario, pair, View(pair)
        self.timing = self.view.timing
        self.faults = Faults(self.view)
        self.started = time.monotonic()
        self.timeline: list[str] = []

    def note(self, text: str) -> None:
        """Add a line to the timeline, which helps to find a fault or a slow step."""
        self.timeline.append(f"{time.monotonic() - self.started:6.1f} s  {text}")

    def run(self) -> str:
        """Prepare, do every step, check, and put everything back that can be; the timeline."""
        strip = PowerStrip(self.pair.net, self.faults.cut) if self.scenario.fences() else None
        try:
            prepare(self.scenario, self.view)
            self.note("begin")
            self._play()
        finally:
            if strip:
                strip.close()
        return "\n".join([self.scenario.name, *self.timeline])

    def _play(self) -> None:
        watcher, invariants = Watcher(self.view), Invariants(self.scenario, self.view)
        try:
            for step in self.scenario.steps:
                self._step(step, watcher, invariants)
            self._finish(watcher, invariants)
        except AssertionError as error:
            raise type(error)("\n".join([str(error), self.scenario.name, *self.timeline])) from error
        finally:
            watcher.close()
            self.faults.repair()

    def _step(self, step: Step, watcher: Watcher, invariants: Invariants) -> None:
        begun = time.monotonic()
        if step.changes:
            invariants.note(step.verb, step.words)
            self.faults.do(step)
        elif step.verb in ("always", "never"):
            watcher.add(step)
        else:
            getattr(self, f"_{step.verb}")(step)
        watcher.check()
        invariants.check()
        self.note(f"{step}: {time.monotonic() - begun:.2f} s")

    def _finish(self, watcher: Watcher, invariants: Invariants) -> None:
        watcher.check()
        watcher.close()
        only_storage = all("storage" in step.words for step in self.scenario.steps if step.changes)
        invariants.check_end(only_storage and any(step.changes for step in self.scenario.steps))
        self.note("end")

    def _wait(self, step: Step) -> None:
        time.sleep(step.seconds * self.timing.slower)

    def _within(self, step: Step) -> None:
        assert step.condition
        condition, since = step.condition, time.monotonic()

        def holds() -> bool:
            """A guest that has just frozen or died still has recent dots."""
            return self.view.holds(condition) and (not exact(step) or bool(self.view.dots(condition.words[0], since)))
        is_thaw = condition.kind == "frozen" and condition.negated
        starts = THAW_STARTS if is_thaw else STARTS
        self._until(holds, self.timing.bound(step.seconds, is_thaw), f"line {step.line}: {step}", starts)

    def _for(self, step: Step) -> None:
        """It may take a moment until the pair can be seen to be so; from then on it must stay so."""
        assert step.condition
        holds = partial(self.view.holds, step.condition)
        what = f"line {step.line}: {step}"
        self._until(holds, self.timing.bound(0), what)
        since, written = time.monotonic(), self._written(step)
        while time.monotonic() < since + step.seconds * self.timing.slower:
            time.sleep(self.timing.poll)
            if exact(step):
                check_dots(self.view, step, since)
            else:
                assert holds(), f"{what}: no more after {time.monotonic() - since:.1f} s"
                assert self._written(step) == written, f"{what}: something was written below it"

    def _written(self, step: Step) -> int:
        """What a frozen guest has written must not change in the disk below DRBD either."""
        condition = step.condition
        if not condition or condition.kind != "frozen" or condition.negated:
            return 0
        vm, node = condition.words
        return self.pair.counter(node, vm)

    def _until(self, holds: Callable[[], bool], bound: float, what: str, starts: int = STARTS) -> None:
        end, late = time.monotonic() + bound, False
        while not holds():
            if time.monotonic() > end:
                if late:
                    raise Late(f"{what}: not within {bound:.1f} s")
                # on a busy or slow machine
                late, end = True, time.monotonic() + starts * START_COST * start_seconds()
            time.sleep(self.timing.poll)


def run(scenario: Scenario, pair: VirtualPair) -> str:
    """Return the timeline. If a condition fails, the AssertionError holds the timeline."""
    return Runner(scenario, pair).run()


def marked() -> list[Any]:
    """For pytest.mark.parametrize: the scenarios that the virtual pair can play.

    Those with the same configuration follow each other, because a change takes time.
    """
    mark, own = pytest.mark, load_all("virtual")
    return [pytest.param(scenario, id=scenario.name, marks=mark.hours if scenario.is_main else mark.rare)
            for scenario in sorted(own, key=lambda scenario: scenario.setup)]


# Before the first step


def wanted_files(scenario: Scenario, pair: VirtualPair) -> dict[str, str]:
    """The configuration that a scenario asks for, by path."""
    fences = {node: COMMANDS[state].format(node=node) for node, state in scenario.fences().items()}
    changes: dict[str, object] = {**setup.SLOW, **scenario.settings("config")}
    files = {setup.CONFIG: setup.kisscluster_conf(fences, **changes)}
    for vm in VMS:
        settings: dict[str, object] = {**pair.guests, **scenario.settings(f"vm {vm}")}
        settings.pop("obeys", None)  # only the simulator knows it; here a short stop_timeout ends the guest
        files[f"/etc/kisscluster/vm/{vm}.conf"] = setup.vm_conf(vm, **settings)
    return files


def prepare(scenario: Scenario, view: View) -> None:
    """Write what differs from the pair as it is, and wait until both nodes go by it."""
    pair = view.pair
    files = wanted_files(scenario, pair)
    changed = {path for node in NODES for path, text in files.items() if pair.read(node, path) != text}
    for node in NODES:
        for path in changed:
            pair.write(node, path, files[path])
    if setup.CONFIG in changed:
        for node in NODES:
            pair.run(node, "systemctl restart kc-heartbeat.service")
    if changed:
        with ThreadPoolExecutor(len(NODES)) as pool:  # at once, instead of with the tick
            list(pool.map(lambda node: pair.run(node, f"sync {' '.join(changed)}; kc-quorum -q", check=False), NODES))
        _await_config(pair, view)
    view.look_at_both()


def _await_config(pair: VirtualPair, view: View) -> None:
    """Wait until both nodes report the same configuration, and are healthy. It may lack one fence command."""
    def same() -> bool:
        command = "cat /run/kisscluster/local/config /run/kisscluster/peer/local/config"
        found = [pair.run(node, command, check=False).stdout.split() for node in NODES]
        looks = view.look_at_both(status=True)
        return (len(set(sum(found, []))) == 1 and all(len(each) == 2 for each in found) and len(looks) == len(NODES)
                and all(look.sees("steady=yes,unbroken=yes") for look in looks)
                and all(look.code == 0 or look.topics() == {"fences"} for look in looks))

    pair.wait(same, READY * view.timing.slower, "both nodes go by the scenario's configuration")
