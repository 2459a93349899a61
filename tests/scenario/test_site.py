"""The reference site with its twenty guests, at 1 Gbit/s."""

from functools import partial

import pytest

from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.migration.scheduling import forecast
from kisscluster.cluster.observe.last_good_config import known_vms
from tests.scenario.language import parse_step
from tests.scenario.sim import faults
from tests.scenario.sim.forks import apart
from tests.scenario.sim.site import reference_site
from tests.scenario.sim.transfer import Hardware
from tests.scenario.sim.world import World

pytestmark = pytest.mark.hours

USUAL = Hardware()
# An older peer takes only plain migrations, and Debian 12's QEMU is the slowest to throttle
SLOWEST = Hardware(compression=0, qemu=7)
OTHERS = [Hardware(compression=0), Hardware(compression=131, qemu=7), Hardware(mbit=10000)]
HARDWARE = [USUAL, SLOWEST, *OTHERS]
on_all_hardware = pytest.mark.parametrize("hardware", HARDWARE, ids=str)


def site(hardware, orders=None, **settings):
    loads, homes = reference_site()
    vm_settings = {vm: {"order": order} for vm, order in (orders or {}).items()}
    world = World({"settle": "3", **settings}, tuple(loads), vm_settings, loads=loads, hardware=hardware, homes=homes)
    world.fast()
    world.begin()
    return world


def guests_of(world, node):
    return [vm for vm, home in world.homes.items() if home == node]


def runs_on(world, vm, node):
    guest = world.machines[node].guests.get(vm)
    return guest is not None and guest.status == "running"


def arrivals(world, vms, node, limit):
    """When each guest first ran on `node`, in seconds from now."""
    begun, out = world.now, {}
    while len(out) < len(vms) and world.now < begun + limit:
        world.run(1)
        world.look()
        out |= {vm: world.now - begun for vm in vms if vm not in out and runs_on(world, vm, node)}
    assert not world.judge.found, world.story()
    assert set(out) == set(vms), world.story()
    return out


def expected(world, node):
    return world.inside(node, lambda call: forecast(load_node(call), known_vms(load_node(call))[0]))


@on_all_hardware
def test_node_reboot_migrates_its_guests_without_a_restart_in_about_the_forecast_time(hardware):
    world = site(hardware)
    before = expected(world, "node1")
    faults.do(world, parse_step("reboot node1"))
    took = max(arrivals(world, guests_of(world, "node1"), "node2", 1800).values())
    print(f"forecast {before.seconds:.0f} s, took {took:.0f} s, pause {max(world.judge.longest.values()):.1f} s")
    assert not world.harm.boots and not before.too_slow
    assert before.seconds == pytest.approx(took, rel=0.25)
    assert max(world.judge.longest.values()) < 4.5


@on_all_hardware
def test_guests_of_a_node_that_loses_its_lan_run_on_the_peer_within_four_minutes(hardware):
    """No guest obeys its power button, so each restart takes the whole stop_timeout."""
    world = site(hardware)
    faults.do(world, parse_step("unplug node1 production"))
    times = arrivals(world, guests_of(world, "node1"), "node2", 240)
    print(f"last guest after {max(times.values()):.0f} s; restarted: {sorted(world.harm.boots)}")
    assert set(world.harm.boots) <= {"web1", "vm10", "vm11"}


@pytest.mark.parametrize("hardware", [USUAL, SLOWEST, *OTHERS], ids=str)
def test_a_failback_slows_no_guest_by_half_for_more_than_a_minute(hardware):
    world = site(hardware, failback_after="20")
    faults.do(world, parse_step("panic node1"))
    vms = guests_of(world, "node1")
    arrivals(world, vms, "node2", 30)
    world.harm.boots.clear()
    longest = 0.0
    for _ in range(1500):
        world.run(1)
        longest = max(longest, *world.judge.slowed.values(), 0.0)
        if runs_on(world, "web1", "node1") or world.machines["node2"].run.peek("local/missed/web1"):
            break
    world.run(5)
    away = [vm for vm in vms if not runs_on(world, vm, "node1")]
    print(f"slowed for {longest:.0f} s; away: {away}")
    assert longest <= 60
    assert away in ([], ["web1"]) and not world.harm.boots
    assert world.healthy() and not world.judge.found


def test_reboot_with_too_little_time_migrates_guests_by_priority_and_restarts_those_left_over():
    world = site(Hardware(mbit=100, compression=0), orders={"vm10": "1"})
    world.obedient = True
    world.loads["vm10"].used, world.loads["vm10"].rate = 12 * 1024, 1
    for load in world.loads.values():
        load.rate = min(load.rate, 1)
    world.run(15)  # the next tick weighs them again
    before = expected(world, "node1")
    faults.do(world, parse_step("reboot node1"))
    times = arrivals(world, guests_of(world, "node1"), "node2", 1560)
    assert min(times, key=times.get) == "vm10"
    assert set(world.harm.boots) == set(before.too_slow) and len(before.too_slow) == 8
    assert not any("stays" in line for _, _, line in world.lines), "no migration was begun in vain"


# Steps, and the seconds between them. The sender and the receiver take turns as {node}.
PASSING = {
    "LAN cable": ("unplug {node} production", 20, "plug {node} production"),
    "storage cable": ("unplug {node} storage", 5, "plug {node} storage"),
    "switch": ("switch off", 55, "switch on"),
    "stall": ("hang {node}", 2, "wake {node}"),
    "heartbeat": ("kill {node} kc-heartbeat",),
    "resync": ("resync 120", "unplug {node} storage", 5, "plug {node} storage"),
}
# Seconds after the first migration is requested. The small guests move first, and the database last.
MOMENTS = (0, 1, 8, 25, 50, 90, 140, 220, 320, 400)


def play(world, *steps):
    for step in steps:
        if isinstance(step, str):
            faults.do(world, parse_step(step))
        else:
            world.run(step)


def begin_move(move):
    """The site as node1's guests begin to move, and their target."""
    world = site(USUAL, failback_after="20")
    world.obedient = True
    if move == "failback":
        world.loads["web1"].rate = 100  # or the database would wait for a quieter time
        play(world, "panic node1")
        arrivals(world, guests_of(world, "node1"), "node2", 30)
        while not world.machines["node2"].run.names("local/outgoing"):
            assert world.now < 300, world.story()
            world.run(0.5)
        world.harm.boots.clear()
        return world, "node1"
    play(world, "reboot node1" if move == "reboot" else "type node1 kc-standby on")
    return world, "node2"


def wait_until_the_move_continues(world, target):
    """Each guest runs on one of the nodes, all are mirrored, and one migrates unless all have arrived."""
    source, vms = world.machines[world.machines[target].peer], guests_of(world, "node1")
    for _ in range(600):
        waiting = [vm for vm in vms if not runs_on(world, vm, target)]
        is_well = world.mirrored() and all(runs_on(world, vm, source.name) for vm in waiting)
        if not waiting or (is_well and any(source.guests[vm].sending == "active" for vm in waiting)):
            assert not world.judge.found, world.story()
            return
        world.run(1)
    pytest.fail(world.story())


def story_of_restart(world, fault, node, target):
    play(world, *(step.format(node=node) if isinstance(step, str) else step for step in PASSING[fault]))
    world.run(15)
    with pytest.MonkeyPatch.context() as patch:  # the fault is over, and fewer looks save most of the test's time
        patch.setattr("kisscluster.cluster.migration.context.POLL_INTERVAL", 0.5)
        patch.setattr("kisscluster.cluster.commands.kc_failover.LEAVE_LONG_INTERVAL", 5.0)
        patch.setattr("kisscluster.cluster.heartbeat.daemon.MIGRATION_POLL", 0.5)
        if world.machines["node1"].units.leaving:  # the deadline could still restart the last guest
            arrivals(world, guests_of(world, "node1"), target, 1500)
        else:
            wait_until_the_move_continues(world, target)
    return world.story() if world.harm.boots else ""


def test_storage_cable_that_is_pulled_briefly_during_a_reboot_restarts_no_guest():
    world, target = begin_move("reboot")
    assert not story_of_restart(world, "storage cable", "node1", target)


@pytest.mark.rare
@pytest.mark.parametrize("fault", PASSING)
@pytest.mark.parametrize("move", ["reboot", "standby", "failback"])
def test_passing_fault_at_ten_moments_of_a_planned_move_restarts_no_guest(move, fault):
    world, target = begin_move(move)
    begun = world.now
    for index, moment in enumerate(MOMENTS):
        world.run(begun + moment - world.now)
        assert not runs_on(world, "web1", target), "the move has already ended"
        node = ("node1", "node2")[index % 2]
        assert not apart(partial(story_of_restart, world, fault, node, target)), f"on {node} after {moment} s"
