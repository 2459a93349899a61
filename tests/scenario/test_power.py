"""Power cuts of random length and time in the simulator."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from functools import cache, partial

import pytest

from kisscluster.power import rules
from tests.scenario.language import NODES
from tests.scenario.sim import faults
from tests.scenario.sim.forks import apart
from tests.scenario.sim.machine import Machine
from tests.scenario.sim.power import DELAY, LOW, OWN_LOAD, TIMER, PoweredWorld, Ups

pytestmark = pytest.mark.long

RECOVERY = 400.0  # seconds from the return of the power until all is well
# the nodes of each UPS; is there a power_on; are there fence commands
ONE, TWO = (NODES,), (("node1",), ("node2",))
SITES = [(ONE, True, False), (TWO, False, False), (ONE, True, True), (TWO, True, True), (ONE, False, False)]


@cache
def site(number: int) -> PoweredWorld:
    """A healthy pair, which only copies of this process use up."""
    upses, power_on, fenced = SITES[number]
    return PoweredWorld([Ups(nodes) for nodes in upses], power_on, fenced, number)


def cut(world: PoweredWorld, seconds: list[float]) -> None:
    """The power of each UPS fails for so long."""
    for ups, length in zip(world.upses, seconds, strict=True):
        if length:
            world.note("ups", f"the power of {' and '.join(ups.nodes)} fails for {length:.1f} s")
            ups.fail()
            world.clock.after(length, None, setattr, ups, "mains", True)
    world.until(lambda: all(ups.mains for ups in world.upses), max(seconds) + 1)


def is_well(world: PoweredWorld) -> bool:
    settled = not any(ups.cuts_at for ups in world.upses) and not any(world.node(name).stopping for name in NODES)
    return settled and all(world.node(name).on for name in NODES) and world.ready() and world.healthy()


def recover(world: PoweredWorld) -> None:
    if not world.until(lambda: is_well(world), RECOVERY):
        off = [name for name in NODES if not world.node(name).on]
        world.violated(f"{' and '.join(off)} stays off" if off else "the guests are not all at home and well")
    for vm, mirror in world.mirrors.items():
        history = mirror.history
        if not all(history.contains(side.content, history.acknowledged) for side in mirror.sides.values()):
            world.violated(f"{vm}: a copy lacks an acknowledged write")


def stops(world: PoweredWorld) -> int:
    """How often a guest was shut down. These guests ignore the power button."""
    return sum("did not shut down" in line for _, _, line in world.lines)


def play(world: PoweredWorld, seed: int) -> tuple[str, list[str]]:
    """One cut, and after one in five a second. Returns what went wrong with its story, and what happened."""
    rng = random.Random(seed)
    world.rng.seed(seed)
    world.pace.boot, world.switch_boot = rng.uniform(3, 15), rng.uniform(1, 40)
    for ups in world.upses:
        ups.capacity = ups.charge = (LOW + rng.uniform(2, 50)) * (OWN_LOAD + len(ups.nodes))
        ups.off_delay, ups.cycles = rng.choice((3, 8, 25)), rng.random() < 0.5
    world.run(rng.uniform(0, TIMER))
    lengths = [rng.uniform(0.5, rng.choice((30, 90, 170)))] * len(world.upses)
    if len(lengths) == 2 and rng.random() < 0.4:  # two circuits
        lengths[rng.randrange(2)] = rng.choice((0.0, rng.uniform(0.5, 90)))
    cut(world, lengths)
    lows, stopped = sum(ups.was_low for ups in world.upses), stops(world)
    if stopped and lows < len(world.upses):
        world.violated("a guest was shut down while a battery lasted")
    if second := rng.random() < 0.2:
        world.run(rng.uniform(1, 50))
        cut(world, [rng.uniform(0.5, 60)] * len(world.upses))
    recover(world)
    seen = {"cuts": True, "second cut": second, "low": lows, "guests stopped": stops(world),
            "switched off": ("node2", "poweroff") in world.ends,
            "outlets cut": any("are off" in line for _, _, line in world.lines),
            "fenced": any("switched off by its peer" in line for _, _, line in world.lines)}
    wrong = f"seed {seed}: {world.judge.found[0]}\n{world.story()}" if world.judge.found else ""
    return wrong, [name for name, happened in seen.items() if happened]


def played(seed: int) -> tuple[str, list[str]]:
    found: tuple[str, list[str]] = apart(partial(play, site(seed % len(SITES)), seed))
    return found


@pytest.mark.parametrize("seed", range(5))
def test_the_pair_recovers_from_a_random_power_cut(seed: int) -> None:
    wrong, _ = played(seed)
    assert not wrong, wrong


@pytest.mark.rare
def test_the_pair_recovers_from_a_thousand_random_power_cuts() -> None:
    seen: Counter[str] = Counter()
    for seed in range(1000):
        wrong, happened = played(seed)
        assert not wrong, wrong
        seen.update(happened)
    print(dict(seen))
    assert min(seen[name] for name in ("second cut", "low", "guests stopped", "switched off", "outlets cut")) >= 100
    assert not seen["fenced"], "a node was fenced, although a copy that is ahead needs no proof"


BROKEN = {
    "nobody is switched on": ("owes_wake", lambda before, me, peer, node: me.cut, 0, "stays off"),
    "the UPS does not wait for the peer": ("must_wait", lambda *_: False, 4, "still ran"),
    "guests boot at once": ("is_back", lambda *_: True, 4, "still ran"),
}


@pytest.mark.hours
@pytest.mark.parametrize("rule", BROKEN)
def test_random_power_cut_tests_detect_a_deliberately_disabled_power_rule(
        rule: str, monkeypatch: pytest.MonkeyPatch) -> None:
    name, broken, number, symptom = BROKEN[rule]
    site(number)
    monkeypatch.setattr(rules, name, broken)
    assert any(symptom in played(seed)[0].partition("\n")[0] for seed in range(number, 500, len(SITES)))


def story(number: int, steps: Callable[[PoweredWorld], None]) -> None:
    """Plays steps on a copy of that pair."""
    def run(world: PoweredWorld) -> str:
        steps(world)
        return f"{world.judge.found[0]}\n{world.story()}" if world.judge.found else ""
    wrong = apart(partial(run, site(number)))
    assert not wrong, wrong


def test_on_battery_one_node_runs_all_guests_and_the_other_powers_off() -> None:
    def steps(world: PoweredWorld) -> None:
        (ups,) = world.upses
        ups.fail()
        assert world.until(lambda: not world.node("node2").on, DELAY + 4 * TIMER + 10), world.story()
        world.run(5)
        assert set(world.node("node1").guests) == set(world.mirrors) and not stops(world)
        assert ups.load == OWN_LOAD + 1
    story(0, steps)


def test_power_cut_neither_ends_a_manual_standby_nor_powers_on_a_node_switched_off_by_hand() -> None:
    def steps(world: PoweredWorld) -> None:
        node2 = world.node("node2")
        assert faults.typed(world, node2, ("kc-standby", "on")) == 0
        cut(world, [45])
        assert not node2.on and world.until(lambda: node2.on and world.mirrored(), 90), world.story()
        world.run(2 * TIMER)
        assert (node2.var.peek("words/standby") or "").startswith("yes")
        node2.execute(("systemctl", "poweroff"), 1)
        assert world.until(lambda: not node2.on, 30)
        world.run(10)
        cut(world, [15])
        assert not world.until(lambda: node2.on, 45), world.story()
    story(0, steps)


@pytest.mark.hours
def test_upsd_that_answers_only_at_times_delays_the_boot_after_a_forced_shutdown_for_a_limited_time() -> None:
    def steps(world: PoweredWorld) -> None:
        node1 = world.node("node1")

        def flap(answers: bool) -> None:
            node1.upsd = answers
            world.clock.after(8 if answers else 2, None, flap, not answers)
        flap(True)
        node1.execute(("upsmon", "-c", "fsd"), 1)
        assert world.until(lambda: node1.stopping, 30), world.story()
        assert world.until(lambda: not node1.stopping, 90), world.story()
        assert not world.until(lambda: node1.units.target, rules.UNKNOWN_LIMIT), world.story()
        assert world.until(lambda: node1.units.target, 60), world.story()
    story(1, steps)


@pytest.mark.hours
@pytest.mark.parametrize("number", range(len(SITES)))
def test_the_pair_recovers_if_upsd_dies_on_battery(number: int) -> None:
    def steps(world: PoweredWorld) -> None:
        world.clock.after(12, None, setattr, world.node("node1"), "upsd", False)
        cut(world, [120.0] * len(world.upses))
        assert ("node1", "reboot") in world.ends
        recover(world)
    story(number, steps)


def test_survivor_stays_on_and_takes_over_while_the_ups_is_in_bypass() -> None:
    def steps(world: PoweredWorld) -> None:
        world.upses[0].more = "BYPASS"
        world.run(TIMER + 1)
        world.truth.disturbed()
        Machine.off(world.node("node1"), "loses its power")
        world.run(50)
        assert not world.ends and set(world.node("node2").guests) == set(world.mirrors), world.story()
    story(0, steps)


def test_forced_shutdown_by_a_ups_primary_that_only_lost_contact_with_its_ups_stops_no_guest() -> None:
    def steps(world: PoweredWorld) -> None:
        world.upses[0].more = "BYPASS"
        world.run(TIMER + 1)
        node1 = world.node("node1")
        node1.upsd = False
        assert world.until(lambda: world.upses[0].was_low, 10)
        node1.upsd = True
        world.run(50)
        assert not (world.ends or node1.forced or node1.killpower), world.story()
        node1.execute(("upsmon", "-c", "fsd"), 1)
        assert world.until(lambda: len(world.ends) == 2, 15), world.story()
    story(0, steps)


def test_node_in_standby_because_its_ups_is_on_battery_takes_over_when_its_peer_loses_the_lan() -> None:
    def steps(world: PoweredWorld) -> None:
        world.upses[0].fail()
        assert world.until(lambda: not world.node("node1").guests, 90)
        world.run(5)
        world.networks.ports["node2", "production"].carrier = False
        assert world.until(lambda: set(world.node("node1").guests) == set(world.mirrors), 40), world.story()
        assert not stops(world)
    story(1, steps)


def test_qemu_that_hangs_does_not_keep_a_healthy_guest_from_its_shutdown_on_battery() -> None:
    def steps(world: PoweredWorld) -> None:
        node1 = world.node("node1")
        assert faults.typed(world, world.node("node2"), ("kc-migrate", "web2")) == 0
        node1.run.write("local/unmovable/web2", "it has a device that cannot migrate")
        node1.guests["web1"].stop()
        world.run(60)
        world.upses[0].fail()
        node1.execute(("upsmon", "-c", "fsd"), 1)
        assert world.until(lambda: not node1.guests, 140), world.story()
    story(1, steps)


def test_ups_primary_with_a_full_var_waits_for_its_peers_guests_before_it_cuts_the_power() -> None:
    def steps(world: PoweredWorld) -> None:
        (ups,) = world.upses
        world.node("node1").var.full = True
        world.run(20)
        ups.charge = 110
        ups.fail()
        assert world.until(lambda: not ups.outlets, 120), world.story()
    story(4, steps)
