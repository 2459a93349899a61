"""Every scenario in the simulator: its promises, the invariants, and the timeline that stands in its file."""

from __future__ import annotations

import random
import traceback
from dataclasses import replace

import pytest

from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.quorum import FACTS, what_if
from tests.scenario.language import FAULTS, FOLDER, Mistake, Scenario, load, load_all, parse, parse_step
from tests.scenario.search import Searcher, Steps
from tests.scenario.sim import episodes
from tests.scenario.sim import world as simulated
from tests.scenario.sim.forks import apart
from tests.scenario.sim.play import Failed, Play, healthy_pair, seen, shared_pair
from tests.scenario.sim.trial import Found
from tests.scenario.timeline import timeline
from tests.scenario.view import View


def case(scenario: Scenario):
    """`make test` plays the main faults."""
    marks = [] if "daily" in scenario.header else [pytest.mark.long]
    return pytest.param(scenario, id=scenario.name, marks=marks)


def played(scenario: Scenario) -> str:
    """The timeline, from a copy of a healthy pair."""
    def play() -> tuple[str, str]:
        run = Play(scenario, world)
        try:
            lines = timeline(run.run(), scenario.timeline)
            run.await_verdicts()
        except Failed:
            return "", traceback.format_exc()
        return lines, run.world.story()

    world = shared_pair(scenario)
    lines, story = apart(play)
    assert lines, story
    print(story)  # pytest shows it if the timelines differ
    return str(lines)


@pytest.mark.parametrize("scenario", [case(scenario) for scenario in load_all("simulator")])
def test_failure_scenario_passes_in_the_simulator_and_matches_its_recorded_timeline(scenario: Scenario) -> None:
    """After an intended change of the timeline, run `make golden`."""
    assert played(scenario) == scenario.timeline.rstrip("\n")


def test_failover_starts_twelve_guests_within_five_simulated_seconds_of_the_power_loss() -> None:
    """Two for each processor start at once; as soon as one has become QEMU the next follows."""
    names = tuple(f"vm{index:02d}" for index in range(12))
    world = simulated.World(vms=names, homes=dict.fromkeys(names, "node1"))
    for machine in world.machines.values():
        machine.memory = 4096
    world.begin()
    world.machines["node1"].off("power loss")
    world.run(5)  # of which kc-heartbeat waits for 3
    assert set(world.machines["node2"].guests) == set(names), world.story()


@pytest.mark.parametrize(("fault", "seconds"), [("power off node1", 4), ("hang disk node1 web1", 75)])
def test_guest_fails_over_while_kc_quorum_is_masked(fault: str, seconds: int) -> None:
    """A node whose disk hangs resets itself only after its peer has published a decision."""
    (scenario,) = (one for one in load_all("simulator") if one.name == "disk-hangs-in-maintenance")
    world = healthy_pair(scenario)
    for machine in world.machines.values():
        machine.units.quorum_masked = True
    steps = [parse_step(fault), parse_step(f"within {seconds} web1 runs on node2")]
    Play(replace(scenario, steps=steps), world).run()


def test_search_draws_every_verb_of_the_language() -> None:
    rng = random.Random(1)
    lines = {step.line for _ in range(1000) for step in episodes.with_boots(rng, episodes.draw(rng))}
    assert {parse_step(line).verb for line in lines} == set(FAULTS)


def test_virtual_pair_can_see_each_condition_of_its_scenarios() -> None:
    unknown = [f"{scenario.name}: {step}" for scenario in load_all("virtual") for step in scenario.steps
               if step.condition and not hasattr(View, f"_{step.condition.kind}")]
    assert not unknown


def test_every_scenario_file_has_steps() -> None:
    assert len(list(FOLDER.glob("*.scenario"))) > 2
    for path in FOLDER.iterdir():
        assert path.suffix == ".scenario", path
        assert load(path).steps, path


@pytest.mark.parametrize("line", [
    "power off node3", "unplug node1 lan", "within 3", "wait 3 healthy", "within x healthy", "for 2 web1 flies",
    "kill node1 qemu", "kill node1 kc-heartbeat web1", "within 3 node1 sees storage=maybe", "drop node1 storage up"])
def test_scenario_parser_refuses_an_invalid_step(line: str) -> None:
    with pytest.raises(Mistake):
        parse_step(line)


def test_scenario_parser_names_the_file_and_line_of_a_syntax_error() -> None:
    text = "title: x\ngroup: x\nhappens: x\nadmin: x\nsurvived: yes\n\npower off node9\n"
    with pytest.raises(Mistake, match="^x.scenario:7: "):
        parse("x", text)


@pytest.mark.parametrize(("name", "value"), [(name, value) for name, values in FACTS.items() for value in values])
def test_each_what_if_fact_can_be_a_condition_of_a_scenario(name: str, value: str) -> None:
    """The facts of `kc-quorum --what-if`, by the same names."""
    others = seen(NodeFacts())
    assert seen(what_if({name: value})) == {**others, name: value}
    assert parse_step(f"within 1 node1 sees {name}={value}").condition


def test_simulator_finishes_shortening_a_failing_fault_sequence_despite_rounding_errors(
        monkeypatch: pytest.MonkeyPatch) -> None:
    """A run returns the times of its steps with the noise of floating point."""
    def again(_searcher: Searcher, steps: Steps, seed: int, lag: float, base: int) -> Found | None:
        played = [(gap + 2e-14, line) for gap, line in steps]
        return Found("1.00 broken", played, base, seed, lag) if "hang node1" in str(steps) and len(steps) > 1 else None

    monkeypatch.setattr(Searcher, "again", again)
    found = Found("7.31 broken", [(5.4123, "reboot node1"), (0.26, "wake node1"), (0.7, "hang node1")], 0, 1, 0.3)
    searcher = Searcher.__new__(Searcher)
    assert searcher.shrink(found).steps == [(0.0, "wake node1"), (0.0, "hang node1")]
