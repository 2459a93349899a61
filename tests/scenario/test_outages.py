"""Guests are out: a message leaves, and the printed steps bring them back."""

from __future__ import annotations

from contextlib import redirect_stdout
from dataclasses import replace
from functools import cache, wraps
from io import StringIO

import pytest

from kisscluster.base.run import Completed
from kisscluster.cluster.for_tools import outages
from kisscluster.monitoring.notify import kc_notify
from tests.scenario.language import NODES
from tests.scenario.search import timed
from tests.scenario.sim import faults, trial
from tests.scenario.sim.forks import apart
from tests.scenario.sim.notifier import Notifier
from tests.scenario.sim.site import SIZES
from tests.scenario.sim.units import Units
from tests.scenario.sim.world import World

pytestmark = pytest.mark.long

DATABASE, BOARD, UNLIKE, FENCED = 6, 9, 10, 11  # of trial.SITES
BREAKER = [(0, "ping address off"), (0, "power off node1")]
DEATH_IN_A_REBOOT = [(0, "reboot node1"), (5, "power off node2")]
healthy = cache(trial.healthy)


class Pair(Notifier):
    def play(self, *steps: str | float) -> None:
        """A step is a scenario's line, or seconds."""
        for step in steps:
            if isinstance(step, str):
                trial.one(self.world, step)
                continue
            for _ in range(round(2 * step)):
                self.world.run(0.5)
                self.world.look()

    def type(self, node: str, line: str) -> tuple[int | None, str]:
        """The exit status, and the output."""
        machine, before = self.world.machines[node], len(self.world.lines)
        with redirect_stdout(StringIO()) as output:
            status = faults.typed(self.world, machine, tuple(line.split()))
        errors = [text for _, _, text in self.world.lines[before:] if text.startswith(f"{line.split()[0]}: ")]
        return status, "\n".join([output.getvalue(), *errors])

    def runs_on(self, node: str) -> set[str]:
        return {vm for vm in self.world.mirrors if node in self.world.judge.running(vm)}

    def subjects(self, event: str) -> str:
        return "\n".join(message.subject for message in self.heard if message.event == event)


@pytest.fixture
def pair() -> None:
    """`on` replaces it."""


def on(base: int):
    """Run the test on a copy of that healthy pair, with kc-notify."""
    def decorate(test):
        def run(world: World, arguments: dict) -> None:
            pair = Pair(world)
            with pair.listening():
                pair.keep_ticking()
                test(**arguments | {"pair": pair})
            assert not world.judge.found, world.judge.found

        @wraps(test)
        def in_a_copy(**arguments) -> None:
            world = healthy(base)
            apart(lambda: run(world, arguments))
        return in_a_copy
    return decorate


def searched(base: int, steps: list[tuple[float, str]]) -> tuple[str, list[str]]:
    """What the search's judges find, and how each outage has ended."""
    world = healthy(base)
    found, ends = apart(lambda: (trial.attempt(world, timed(steps), 1, 0.0, base), world.outages))
    return found.what if found else "", ends


@pytest.mark.parametrize(("base", "steps"), [
    pytest.param(UNLIKE, BREAKER, id="breaker"),
    pytest.param(FENCED, DEATH_IN_A_REBOOT, id="reboot", marks=pytest.mark.hours)])
def test_each_printed_way_out_brings_each_guest_back(base, steps):
    assert searched(base, steps) == ("", 3 * ["ended"])


@pytest.mark.hours
def test_printed_steps_lead_to_the_lan_cable_of_a_node_whose_peer_is_dead():
    steps = [(0, "unplug node2 production"), (1, "power off node1"), (8, "unplug node1 storage")]
    assert searched(UNLIKE, steps) == ("", 3 * ["ended"])


@pytest.mark.hours
def test_printed_steps_discard_no_copy_of_a_confirmed_peer_that_returns_unheard():
    steps = [(0, "unplug node1 storage"), (2.3, "power off node1"), (2, "drop node1 production in")]
    assert searched(FENCED, steps) == ("", 2 * ["ended"])


@pytest.mark.hours
def test_guest_returns_after_a_failover_onto_a_disk_that_hangs():
    """Both faults are repaired, kc-resolve shows the copies, and one is kept."""
    assert searched(8, [(0, "hang disk node1 web2"), (4, "hang node2")]) == ("", ["ended"])


@pytest.mark.hours
@on(8)
def test_copy_that_has_refused_a_resync_survives_the_reboot_of_its_peer(pair):
    pair.play("hang disk node1 web2", 4, "hang node2", 60, "wake node2", 90, "wake disk node1", 200)
    pair.play("type node1 kc-standby on", 60, "reboot node2", 200)
    assert pair.world.mirrors["web2"].sides["node1"].drbd().disk == "Outdated"
    assert "disagree about which copy is newer" in pair.type("node2", "kc-status")[1]


@pytest.mark.hours
def test_no_write_is_lost_if_the_copy_of_a_hung_promotion_is_discarded():
    steps = [(0, "hang disk node2 web1"), (7, "power off node1"), (135, "power on node1"), (12, "wake disk node2")]
    assert searched(0, steps) == ("", [])


@pytest.mark.hours
def test_guests_return_after_a_node_has_hung_in_its_fence_command():
    assert searched(FENCED, [(0, "hang node2"), (3.7, "hang node1")])[0] == ""


@pytest.mark.hours
def test_guests_return_after_a_confirmation_has_let_the_last_node_power_off():
    steps = [(0, "boot node2 115"), (0, "shut down node1"), (25.9, "hang node2")]
    assert searched(DATABASE, steps) == ("", 3 * ["ended"])


@pytest.mark.hours
def test_guest_that_keeps_writing_uefi_variables_leaves_a_node_without_a_lan():
    assert searched(FENCED, [(0, "unplug node1 production"), (0, "variables web3 5")]) == ("", [])


@pytest.mark.hours
def test_shutdown_restarts_a_heartbeat_that_has_died_in_a_long_hang():
    """Without it, the node would not learn that its frozen guest runs on the peer."""
    assert searched(7, [(0, "reboot node1"), (15, "hang node1"), (30, "kill node1 kc-heartbeat")]) == ("", [])


@pytest.mark.hours
@pytest.mark.parametrize(("leaves", "then"), [
    pytest.param("reboot node1", [(145, "mend disk node1 web1")], id="together"),
    pytest.param("shut down node1", [(10, "end node1 qemu web1"), (0, "end node1 qemu web3"),
                                     (60, "mend disk node1 web1"), (40, "power on node1")], id="failed-one-first")])
def test_disk_that_fails_while_both_nodes_shut_down_is_not_the_newer_copy_after_its_repair(leaves, then):
    steps = [(0, "late disk node2"), (15, leaves), (0, "reboot node2"), (26, "fail disk node1 web1"), *then]
    assert searched(7, steps)[0] == ""


@pytest.mark.hours
def test_administrator_objects_to_a_command_that_names_no_next_step(monkeypatch):
    monkeypatch.setattr(outages, "report_outages", lambda *_: None)
    assert "nothing names a next step" in searched(UNLIKE, BREAKER)[0]


@pytest.mark.hours
def test_judge_objects_to_a_shutdown_without_messages(monkeypatch):
    monkeypatch.setattr(Units, "_notify", lambda *_: Completed(0, "", ""))
    assert "no message has left" in searched(FENCED, DEATH_IN_A_REBOOT)[0]


@pytest.mark.hours
def test_guest_that_was_frozen_and_is_now_down_has_not_recovered(monkeypatch):
    steps = [*BREAKER, (100, "panic node2"), (200, "ping address on")]
    assert not searched(UNLIKE, steps)[0]
    monkeypatch.setattr(kc_notify, "unsettled", lambda *_: set())
    assert "reports web2 as recovered" in searched(UNLIKE, steps)[0]


@pytest.mark.parametrize("maintenance", ["off", "on"])
@on(UNLIKE)
def test_commands_lead_from_a_tripped_breaker_to_the_guests_that_fit(pair, maintenance):
    pair.play(f"type node2 kc-maintenance {maintenance}", 2, "ping address off", "power off node1", 10)
    for line, expected in (("kc-resolve", 1), ("kc-vm-start web2", 0), ("kc-resolve --keep node2 --yes", 107)):
        status, output = pair.type("node2", line)
        assert status == expected and "    kc-fence --confirm" in output
    status, output = pair.type("node2", "kc-fence --confirm")
    assert status == 0 and "    kc-resolve --keep node2" in output
    assert "switch it on" not in pair.type("node2", "kc-status")[1]
    assert pair.type("node2", "kc-resolve --keep node2 --yes")[0] == 0
    pair.play(10)
    assert pair.runs_on("node2") == {"web2", "web3"}
    pair.play("type node2 kc-vm-stop web3", 15)
    assert pair.runs_on("node2") == {"web1", "web2"}


@on(UNLIKE)
def test_journal_names_the_gap_for_which_guests_wait(pair):
    pair.play("ping address off", "power off node1", 5, "ping address on", 10)
    lines = [line for line in pair.world.story().splitlines() if "web1: waits for you" in line]
    assert len(lines) == 1 and "pings got no answer for" in lines[0]


@on(FENCED)
def test_death_of_the_peer_during_a_reboot_is_reported_within_two_minutes(pair):
    pair.play("reboot node1", 5, "power off node2", 120)
    assert not pair.runs_on("node1") and "out of service" in pair.subjects("wrong")
    assert not [message for message in pair.heard if "until morning" in message.text or "kc-migrate" in message.text]
    assert "node1 is shutting down" in pair.type("node1", "kc-status")[1]
    assert "frozen" not in pair.type("node1", "kc-fence --confirm")[1]


@on(BOARD)
def test_reboot_does_not_end_a_failing_fencing(pair):
    pair.play("power off node2", 10, "reboot node1", 28)
    assert pair.runs_on("node1") == {"web1", "web3"}


@on(trial.FENCED)
def test_rehearsal_that_timed_out_cancels_no_failover(pair):
    pair.play("rehearsal node2 web1 times out", 3, "power off node1", 30)
    assert pair.runs_on("node2") == {"web1"}


@on(0)
def test_rehearsal_that_timed_out_restarts_no_guest_in_a_reboot(pair):
    pair.play("rehearsal node2 web1 times out", 3, "reboot node1", 15)
    assert pair.runs_on("node2") == {"web1"} and not pair.world.harm.boots


@on(FENCED)
def test_guest_that_keeps_writing_uefi_variables_is_restarted_after_three_attempts(pair):
    pair.play("variables web2 2", "type node2 kc-standby on", 200)
    assert "web2" in pair.runs_on("node1") and pair.world.story().count("stays web2") == 3


@pytest.mark.hours
def test_large_uefi_guest_that_boots_twice_while_its_node_reboots_migrates_live():
    world = World(vms=("web1",), loads={"web1": replace(SIZES["large"])},
                  vm_settings={"web1": {"firmware": "uefi", "hardware": "9"}})
    world.fast()
    world.obedient = True
    world.begin()
    pair, boot = Pair(world), ("variables web1 1", 15, "variables web1 0")
    pair.play("reboot node1", 10, *boot, 95, *boot, 195)
    assert "stays web1" in world.story() and pair.runs_on("node2") == {"web1"} and not world.harm.boots


@pytest.mark.hours
@on(UNLIKE)
def test_failback_is_repeated_until_the_guest_writes_no_more_uefi_variables(pair):
    pair.play("reboot node2", 15, "variables web2 0.5", 180)
    assert pair.world.story().count("stays web2") > 3
    pair.play("variables web2 0", 40)
    assert pair.runs_on("node2") == {"web2"} and not pair.world.harm.boots


@on(UNLIKE)
def test_commands_name_the_link_and_the_memory_if_only_a_full_node_has_the_newest_copy(pair):
    pair.play("boot node1 40", "reboot node1", 60, "unplug node1 storage", 50)
    assert not pair.world.judge.running("web1")
    typed = [(node, line) for node in NODES for line in ("kc-status", "kc-resolve")]
    for node, line in [*typed, ("node1", "kc-vm-start --timeout 2 web1")]:
        _, output = pair.type(node, line)
        assert "free memory on node2" in output and "repair the storage link" in output, output
    assert pair.type("node1", "kc-resolve --keep node1 --yes web1")[0] == 107


@on(FENCED)
def test_storage_link_that_fails_during_the_peers_reboot_is_named(pair):
    pair.play("reboot node1", 5, "unplug node1 storage", 110)
    assert "[storage]" in pair.type("node2", "kc-status")[1]
    assert {message.node for message in pair.heard if "the storage link is down" in message.subject} == set(NODES)


@pytest.mark.hours
@on(DATABASE)
def test_node_that_shuts_down_sends_no_message_about_a_disk_that_it_has_left(pair):
    """A guest's migration that ends just as the shutdown begins leaves its disk so."""
    node1 = pair.world.machines["node1"]
    pair.play("reboot node1", 5)
    pair.world.clock.spawn(node1.life, lambda: node1.execute(("drbdadm", "disconnect", "web2"), 10))
    pair.play(75)
    assert node1.units.leaving and "web2: disk StandAlone" in pair.world.story() and not pair.heard


@pytest.mark.hours
@on(0)
def test_lost_lan_of_a_node_in_standby_is_an_alarm_of_its_own_with_its_own_end(pair):
    pair.play("type node1 kc-standby on", 90, "unplug node1 production", 15)
    assert not pair.heard, "it has the standby's age"
    pair.play(85, "plug node1 production", 240)
    for event in ("wrong", "well"):
        found = [message for message in pair.heard if message.event == event]
        assert sorted(message.node for message in found) == list(NODES)
        assert all("has no LAN" in message.subject and "standby" not in message.subject for message in found)


@on(0)
def test_migration_that_is_typed_at_the_end_of_a_resync_waits_for_the_marker_to_go(pair):
    node1 = pair.world.machines["node1"]
    pair.play("unplug node1 storage", 10, "plug node1 storage")
    while not pair.world.mirrors["web1"].sides["node1"].drbd().even:
        pair.world.run(0.01)
    assert node1.var.has("ahead/web1")
    assert pair.type("node1", "kc-migrate web1")[0] == 0
    pair.play(15)
    assert pair.runs_on("node2") == {"web1"} and not node1.var.has("ahead/web1")


@on(0)
def test_alarm_that_a_stop_has_ended_reports_no_recovery(pair):
    pair.play("end node1 qemu web1", 70, "type node1 kc-vm-stop web1", 170)
    assert "web1 was stopped after" in pair.subjects("well") and "recovered" not in pair.subjects("well")


@on(0)
def test_node_with_a_full_run_directory_reports_its_frozen_guest(pair):
    pair.play("fill run node1", 5, "power off node2", 90)  # two ticks of kc-notify
    assert "web1: its writes are frozen" in pair.subjects("wrong")


@on(0)
def test_migration_warns_if_its_guest_may_have_booted_on_the_peer(pair):
    """The sender hangs at the last moment, and wakes after the failover."""
    world, node1 = pair.world, pair.world.machines["node1"]
    pair.play("fail disk node1 web1", "type node1 kc-migrate web1")
    while node1.guests["web1"].status == "running":
        world.run(0.01)
    pair.play("hang node1", 7, "wake node1", 10)
    assert "it may have booted there" in world.story() and "was paused for" not in world.story()
