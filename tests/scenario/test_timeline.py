"""What of a run makes another timeline, and what does not."""

from __future__ import annotations

from types import SimpleNamespace
from typing import cast

import pytest

from tests.scenario.sim.world import World
from tests.scenario.timeline import Event, timeline

FAULT: Event = (1.0, "node1", "== hang node1")
AHEAD: Event = (2.149, "node2", "web1: is ahead")
RUNS: Event = (2.151, "node2", "web1: its QEMU runs")
OTHER: Event = (2.3, "node2", "web2: its QEMU runs")
EVENTS = [FAULT, AHEAD, RUNS, OTHER]


def render(events: list[Event], kept: str = "", pause: float = 3.249) -> str:
    judge = SimpleNamespace(pauses=lambda: [("web1", pause, False), ("web2", 0.4, True)])
    return timeline(cast(World, SimpleNamespace(events=events, now=9.0, judge=judge)), kept)


def test_scenario_timeline_has_a_line_for_each_event_and_one_for_the_longest_guest_pauses() -> None:
    assert render(EVENTS).splitlines() == [
        "   1.0  node1  == hang node1",
        "   2.1  node2  web1: is ahead",
        "   2.2  node2  web1: its QEMU runs",
        "   2.3  node2  web2: its QEMU runs",
        "   9.0  end    longest pause: web1 3.2 s, web2 0.4 s (silent at the end)"]


@pytest.mark.parametrize("shift", [-0.09, -0.001, 0.001, 0.09])
def test_recorded_scenario_timeline_still_matches_after_a_small_time_shift(shift: float) -> None:
    moved = [(time + shift, node, line) for time, node, line in EVENTS]
    assert render(moved, render(EVENTS), 3.249 + shift) == render(EVENTS)


def test_recorded_scenario_timeline_still_matches_if_close_events_of_two_guests_swap_places() -> None:
    assert render([FAULT, (2.1, *OTHER[1:]), AHEAD, RUNS], render(EVENTS)) != render(EVENTS)
    assert render([FAULT, (2.2, *OTHER[1:]), AHEAD, (2.25, *RUNS[1:])], render(EVENTS)) == render(EVENTS)


@pytest.mark.parametrize("events", [
    [FAULT, AHEAD, RUNS], [*EVENTS, OTHER], [FAULT, AHEAD, RUNS, (2.5, *OTHER[1:])],
    [FAULT, (2.149, *RUNS[1:]), (2.151, *AHEAD[1:]), OTHER]], ids=["less", "more", "later", "in another order"])
def test_recorded_scenario_timeline_no_longer_matches_if_the_events_differ(events: list[Event]) -> None:
    assert render(events, render(EVENTS)) != render(EVENTS)


def test_recorded_scenario_timeline_is_updated_if_a_guest_pauses_longer() -> None:
    assert "web1 3.5 s" in render(EVENTS, render(EVENTS), 3.5)
