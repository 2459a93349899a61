"""A failover happens amid ordinary noise, with the default settings."""

import random
from functools import cache, partial

import pytest

from tests.scenario.language import NODES, parse_step
from tests.scenario.sim import faults, noise, trial
from tests.scenario.sim.forks import apart
from tests.scenario.sim.world import World

DEATH = "power off node1"
GAPS = [(fault, repair) for fault, (repair, _) in noise.gaps_of("node2").items()]


@cache
def pair(stagger, fence="", pause=0):
    """`stagger` shifts node2's ticks against node1's."""
    vms = {"web1": {"order": "1"}, "web2": {}, "web3": {"order": "2"}} if pause else {"web1": {}, "web2": {}}
    world = World({"pause": str(pause)} if pause else {}, tuple(vms), vms, dict.fromkeys(NODES, fence) if fence else {})
    world.fast()
    world.stagger = stagger
    world.begin()
    return world


def failover_seconds(world, steps, seed=0):
    """From the death until node2 runs all guests, or 100. `steps` holds times and lines."""
    def play():
        world.rng.seed(seed)
        for time, line in sorted(steps):
            world.run(max(0.0, time - world.now))
            faults.do(world, parse_step(line))
        (death,) = (time for time, line in steps if line == DEATH)
        while world.now < death + 100 and not trial.runs_all(world, "node2"):
            world.run(0.25)
        assert not world.judge.found, world.story()
        return world.now - death
    return apart(play)


def test_start_is_queued_at_once_after_the_deadtime_although_commands_start_slowly():
    def play():
        world.pace.command = 0.4
        world.run(3)
        faults.do(world, parse_step(DEATH))
        world.run(4)
        lines = ("sees storage=down", "kc-quorum: decision: all", "kc-failover: start web1")
        return [next(time for time, _, text in world.lines if time > 3 and words in text) for words in lines]
    world = pair(0.0)
    silent, decided, queued = apart(play)
    assert silent <= decided <= queued < silent + 0.1


def test_maintenance_that_is_typed_while_the_commands_wait_for_the_deadtime_prevents_the_failover():
    steps = [(3, DEATH), (5.2, "type node2 kc-maintenance on")]
    def play():
        for time, line in steps:
            world.run(time - world.now)
            assert world.machines["node2"].run.has("heartbeat/early") == (line != DEATH)
            faults.do(world, parse_step(line))
        world.run(3)
        return [text for _, _, text in world.lines if "kc-failover: start web1" in text]
    world = pair(0.0)
    assert apart(play) == []


def few_and_many(few, many):
    return [pytest.param(few, marks=pytest.mark.long), pytest.param(many, marks=pytest.mark.rare)]


@pytest.mark.parametrize("count", few_and_many(15, 150))
@pytest.mark.parametrize(("fault", "repair"), GAPS)
def test_short_gap_at_any_moment_only_delays_the_failover(fault, repair, count):
    rng = random.Random(1)
    for number in range(count):
        death = rng.uniform(3, 3.5)
        begin = death - 2 + 6 * number / count
        steps = [(death, DEATH), (begin, fault), (begin + noise.SHORT, repair)]
        assert failover_seconds(pair(rng.choice((0.0, 0.1, 0.4))), steps) < 10, steps


@pytest.mark.long
@pytest.mark.parametrize(("gap", "seconds"), [(GAPS[0], 2), (GAPS[0], 40), (GAPS[1], 2), (GAPS[1], noise.STALL)])
@pytest.mark.parametrize("waits", [{"fence": "board"}, {"pause": 60}], ids=str)
def test_later_gap_changes_nothing_while_guests_wait(waits, gap, seconds):
    steps = [(0, DEATH), (15, gap[0]), (15 + seconds, gap[1])]
    assert 30 < failover_seconds(pair(0.0, **waits), steps) < 90


@pytest.mark.long
@pytest.mark.parametrize("line", ["pings limit 5", "pings late 0.5"])
def test_failover_happens_with_a_slow_ping_address(line):
    for seed in range(5):
        assert failover_seconds(pair(0.1), [(0, line), (3 + seed / 10, DEATH)], seed) < 15


@pytest.mark.parametrize("count", few_and_many(10, 1000))
@pytest.mark.parametrize("fence", ["", "board"])
def test_998_of_1000_failovers_happen_if_a_tenth_of_the_pings_is_lost(fence, count):
    rng = random.Random(1)
    seconds = sorted(failover_seconds(pair(0.1, fence), [(0, "pings lost 10"), (rng.uniform(2, 3), DEATH)], seed)
                     for seed in range(count))
    happened = [each for each in seconds if each < 100]
    print(f"{len(happened)} of {count}; median {seconds[count // 2]:.1f} s, longest {happened[-1]:.1f} s")
    assert len(happened) >= 0.998 * count


def test_search_demands_a_failover_after_each_of_its_noisy_deaths():
    rng = random.Random(1)
    for _ in range(300):
        steps = [(step.gap, step.line) for step in noise.draw(rng)]
        assert noise.survivor(steps), steps
    assert not noise.survivor([(0, DEATH), (1, "ping address off"), (3, "ping address on")])
    assert not noise.survivor([(0, DEATH), (1, "ping address off")])


@pytest.mark.long
@pytest.mark.parametrize("draw", [noise.draw, noise.in_turns])
def test_search_finds_nothing_amid_noise(draw):
    world = trial.healthy(1)
    for seed in range(8):
        found = apart(partial(trial.attempt, world, draw(random.Random(seed)), seed, 0.0, 1))
        assert not found, found.what
