"""Servers with fence commands, which boot in minutes. The judges watch for a needless fencing or message."""

from __future__ import annotations

from dataclasses import replace
from functools import cache, partial
from unittest import mock

import pytest

from kisscluster.cluster.commands import kc_fence
from kisscluster.cluster.observe import state_files
from tests.scenario.language import NODES
from tests.scenario.sim import faults, units
from tests.scenario.sim.forks import apart
from tests.scenario.sim.notifier import Notifier
from tests.scenario.sim.site import SIZES
from tests.scenario.sim.trial import await_boots, one, pass_time
from tests.scenario.sim.world import World

pytestmark = pytest.mark.long

AT_HOME = {"web1": {"node1"}, "web2": {"node2"}}
BACK = (await_boots, 100)  # kc-notify has run twice on the booted node


def later(*values):
    return pytest.param(*values, marks=pytest.mark.hours)


def all_on(node: str) -> dict[str, set[str]]:
    return {vm: {node} for vm in AT_HOME}


@cache
def healthy_pair(size: str) -> World:
    world = World(fences=dict.fromkeys(NODES, "works"), loads={"web1": replace(SIZES[size])} if size else {})
    world.fast()
    world.obedient = True
    world.begin()
    return world


def play(*steps, size: str = "") -> tuple[dict[str, set[str]], list[str]]:
    """Return where the guests run, and the messages. A step is a scenario's line, seconds, or a function."""
    world = healthy_pair(size)

    def run():
        notifier = Notifier(world)
        with notifier.listening():
            notifier.keep_ticking()
            for step in ("boot node1 120", "boot node2 120", *steps):
                if callable(step):
                    step(world)
                else:
                    (one if isinstance(step, str) else pass_time)(world, step)
                assert not world.judge.found, f"{world.judge.found}\n{world.story()}"
        return {vm: world.judge.running(vm) for vm in world.mirrors}, [note.subject for note in notifier.heard]
    return apart(run)


def is_healthy(world: World) -> None:
    assert world.healthy()


def is_red(world: World) -> None:
    assert not any(world.status(node)["healthy"] for node in NODES if world.machines[node].units.target)


def has_migrated(world: World) -> None:
    assert not world.harm.boots


def all_run(world: World) -> None:
    assert all(map(world.judge.running, world.mirrors)), world.story()


@pytest.mark.parametrize(("node", "peer", "seconds"), [
    ("node1", "node2", 120), ("node2", "node1", 420), later("node1", "node2", 420), later("node2", "node1", 120)])
def test_reboot_shows_in_the_status_but_sends_no_message(node, peer, seconds):
    assert play(f"boot {node} {seconds}", f"reboot {node}", 60, is_red, *BACK, is_healthy) == (all_on(peer), [])


@pytest.mark.parametrize("delay", [0.0, 0.1, 0.2, 0.3, 0.4])
def test_node_is_not_fenced_in_its_reboot_if_the_peer_cannot_take_its_guest(delay):
    def prepare(world):
        faults.FAULTS["rehearsal"](world, "node2", "web1", "fails")  # the reboot still counts as planned work
        guest = world.machines["node1"].guests["web1"]
        guest.obey = partial(world.clock.after, delay, None, guest.obey)

    def still_boots(world):
        assert world.machines["node1"].is_booting and world.machines["node2"].var.has("ahead/web1")
    play(prepare, 3, "boot node1 20", "reboot node1", 18, still_boots, 20, all_run)


@pytest.mark.parametrize(("node", "peer", "seconds"), [
    ("node2", "node1", 400), later("node2", "node1", 1800), later("node1", "node2", 1800)])
@pytest.mark.hours
def test_guests_restart_and_start_while_the_peer_updates_its_firmware(node, peer, seconds):
    leave = (f"boot {node} {seconds}", f"type {node} kc-vm-stop web2", f"type {node} kc-standby on", 15,
             f"reboot {node}")
    restart = (f"type {peer} kc-vm-stop web1", 5, f"type {peer} kc-vm-start web1", 10,
               f"type {peer} kc-vm-start web2", 5)
    end = (*BACK, f"type {node} kc-standby off", 5, is_healthy)
    assert play(*leave, seconds - 60, *restart, all_run, *end) == (all_on(peer), [])


@pytest.mark.parametrize(("pause", "slow", "seconds"), [
    (30, "node2", 180), (0, "node2", 180), later(30, "node2", 420), later(30, "node1", 420), later(3, "node2", 420)])
@pytest.mark.hours
def test_cold_start_fences_nobody(pause, slow, seconds):
    places, _ = play(f"boot {slow} {seconds}", "shut down node2", pause, "shut down node1", 30,
                     "power on node1", "power on node2", await_boots, 40, is_healthy)
    assert all(places.values())


@pytest.mark.hours
def test_node_that_shuts_down_lets_its_panicked_peer_boot():
    places, _ = play("boot node2 60", "reboot node1", 10, "panic node2", 220, size="large")
    assert all(places.values())


@pytest.mark.hours
def test_node_that_shuts_down_fences_a_dead_peer_after_the_time_of_a_boot():
    def is_frozen(world):
        assert not world.judge.running("web1")

    def has_written(world):
        assert world.judge.last["web1"] > 900
    play("reboot node1", 10, "power off node2", 890, is_frozen, 20, has_written, size="large")


@pytest.mark.hours
def test_node_lets_its_peer_boot_that_panicked_just_before_the_shutdown():
    places, _ = play("boot node2 20", "panic node1", 5, "reboot node2", 200)
    assert all(places.values())


@pytest.mark.hours
def test_shutdown_fences_a_dead_peer_at_its_deadline_so_that_its_guest_returns():
    def hurry(_):
        mock.patch.object(units, "LEAVE", 40).start()  # only in this fork
    places, _ = play(hurry, "boot node2 20", "power off node1", 5, "reboot node2", 100)
    assert places["web2"] == {"node2"}


def test_judge_objects_to_a_message_during_a_reboot():
    def notify(world):
        world.planned.notified("node2", "node1 is dead")
        assert "during planned work" in world.judge.found.pop()
    play("reboot node1", 30, notify)


@pytest.mark.hours
def test_node_that_does_not_return_is_reported_after_the_time_of_a_boot():
    _, (subject,) = play("shut down node1", 960)
    assert "critical: node1 is away" in subject


def test_node_that_dies_in_its_shutdown_fails_over_and_is_reported():
    places, subjects = play("reboot node1", 10, "power off node1", 15, all_run, 70, size="large")
    assert (places, subjects) == (all_on("node2"), ["lab: critical: node1 is dead: it was proven off; all guests run"])


@pytest.mark.parametrize(("fault", "subject"), [
    ("type node2 kc-fence", "node1 is dead: it was proven off"), ("unplug node2 production", "alone")])
@pytest.mark.hours
def test_reboot_hides_neither_a_fencing_nor_a_lost_lan(fault, subject):
    def by_hand(world):
        world.harm.strict = False
        mock.patch.object(kc_fence, "is_typed", lambda _: True).start()  # only in this fork
    _, subjects = play("reboot node1", 20, by_hand, fault, 90)
    assert len(subjects) == 1 and subject in subjects[0]


@pytest.mark.hours
def test_guest_that_is_down_during_a_reboot_is_reported():
    _, subjects = play("boot node1 420", "reboot node1", 20, "end node2 qemu web1", 90)
    assert len(subjects) == 1 and "web1" in subjects[0]


@pytest.mark.hours
def test_guest_that_is_stopped_in_a_reboot_and_takes_minutes_causes_no_message():
    def ignore_the_button(world):
        world.machines["node1"].guests["web1"].quick = False
    assert play(ignore_the_button, "reboot node1", 2, "type node1 kc-vm-stop web1", 115) == (AT_HOME, [])


@pytest.mark.hours
def test_long_shutdown_does_not_count_as_a_failure_of_kc_notify():
    def still_migrates(world):
        assert world.machines["node1"].units.leaving
    assert play(10, "link 400", "reboot node1", 400, still_migrates, size="database") == (AT_HOME, [])


def test_guest_migrates_if_both_configurations_were_edited_just_before_the_reboot():
    def edit(_):
        mock.patch.object(state_files, "digest", lambda _: "edited").start()  # only in this fork
    assert play(70, edit, "reboot node1", 20, has_migrated) == (all_on("node2"), [])


def test_guest_migrates_if_run_is_full_for_a_moment_when_the_reboot_begins():
    assert play("reboot node1", "fill run node1", 0.4, "free run node1", 20, has_migrated) == (all_on("node2"), [])


def test_guest_migrates_if_run_was_full_before_the_reboot_and_has_room_again():
    assert play("fill run node1", 2, "reboot node1", 0.4, "free run node1", 20, has_migrated) == (all_on("node2"), [])
