"""Short faults that recur become one problem. tests/scenario/test_notifications.py has the notifications."""

import os
import time
from argparse import Namespace
from pathlib import Path
from unittest import mock

import pytest

from kisscluster.base.alarm_catalogue import Level
from kisscluster.base.cli import Call
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.monitoring.notify import flapping, link_counters
from kisscluster.monitoring.notify.alarms import Alarm
from kisscluster.monitoring.notify.due_messages import Sent
from kisscluster.monitoring.notify.flap_counter import THRESHOLD
from tests.unit.facts import DEAD, node
from tests.unit.monitoring.local_node import local_node

HEALTHY = node()


class Watcher:
    """A node with the kernel's counter of carrier losses, which a test raises. A counter at 0 is not recorded."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.local, self.losses = local_node(folder), 1
        self.call = Call("kc-notify", Namespace(run_dir="", config="", dry_run=False, verbose=False, timeout=1.0))
        monkeypatch.setattr(link_counters, "losses", lambda _: {"storage": self.losses})

    def run(self, *alarms: Alarm, facts: NodeFacts = HEALTHY) -> str:
        """One run of kc-notify. Returns the problem that it publishes."""
        series = flapping.count(self.local, mock.Mock(node=facts), {one.keys[0]: one for one in alarms})
        flapping.publish(self.call, self.local, series)
        return self.local.run.read(Run.WRONG / "restless") or ""


@pytest.fixture
def watcher(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Watcher:
    return Watcher(tmp_path, monkeypatch)


def test_carrier_losses_count_as_flapping_only_from_the_first_check_on(watcher: Watcher) -> None:
    watcher.losses = 100
    assert watcher.run() == ""
    watcher.losses += THRESHOLD
    assert "the storage cable lost its signal: 5 times" in watcher.run()


@pytest.mark.parametrize("facts", [node(DEAD), node(peer={"leaving": True})])
def test_carrier_losses_while_the_peer_is_dead_or_shutting_down_are_not_counted_as_flapping(
        watcher: Watcher, facts: NodeFacts) -> None:
    watcher.run()
    watcher.losses += THRESHOLD
    assert watcher.run(facts=facts) == "" == watcher.run()


@pytest.mark.parametrize(("age", "flaps"), [(30, False), (300, True), (-7200, True)])
def test_carrier_losses_are_not_counted_as_flapping_just_after_the_peers_boot(
        watcher: Watcher, age: int, flaps: bool) -> None:
    """A negative age: the clock was set back."""
    watcher.run()
    watcher.local.run.write(Run.PEER_BOOT, "new")
    os.utime(watcher.local.run.path(Run.PEER_BOOT), (0, time.time() - age))
    watcher.losses += THRESHOLD
    assert ("the storage cable lost its signal: 5 times" in watcher.run()) is flaps


@pytest.mark.parametrize(("level", "flaps"), [(Level.CRITICAL, True), (Level.WARNING, False)])
def test_alarm_that_comes_and_goes_counts_as_flapping_only_if_it_is_critical(
        watcher: Watcher, level: Level, flaps: bool) -> None:
    for _ in range(THRESHOLD):
        watcher.run(Alarm.of("peer.node2", level, "node2 is dead"))
        watcher.run()
    assert ("node2 is dead: 5 times" in watcher.run()) is flaps


def test_fault_with_an_open_alarm_is_published_as_flapping_but_not_sent_again(watcher: Watcher) -> None:
    watcher.run()
    for _ in range(THRESHOLD):
        watcher.run(Alarm.of("down.web1", Level.CRITICAL, "not running"))
        watcher.run()
    sent = {"down.web1": Sent(1, 0, 1, 1, (), Level.CRITICAL, "not running")}
    assert watcher.run()
    restless = flapping.published(watcher.local, HEALTHY)
    assert flapping.already_sent(restless, sent) == {"restless.node1"} and not flapping.already_sent(restless, {})
    watcher.losses += THRESHOLD
    watcher.run()
    assert not flapping.already_sent(flapping.published(watcher.local, HEALTHY), sent), "the cable is news"


@pytest.mark.parametrize(("gaps", "advice"), [
    ("ping=5:6", "set another `ping` address or `deadtime = 6`, and"), ("ping=5:0", "set another `ping` address, and"),
    ("ping=4:9 stall=5:6", "set `deadtime = 6`, and"), ("ping=500:19 stall=500:6", "19`, and restart kc-heartbeat ["),
    ("stall=5:0", "no `deadtime` is long enough")])
def test_gaps_count_from_the_first_and_until_kc_heartbeat_restarts(watcher: Watcher, gaps: str, advice: str) -> None:
    watcher.local.run.write(Run.GAPS, gaps)
    assert advice in watcher.run() and " [edit " in watcher.run(), "an older peer knows that remedy"
    watcher.local.run.remove(Run.GAPS)
    assert watcher.run() == ""


def test_ping_address_that_comes_and_goes_is_counted_once(watcher: Watcher) -> None:
    for times in range(THRESHOLD):
        assert watcher.run(Alarm.of("ping.pair", Level.CRITICAL, "the ping address does not answer")) == ""
        watcher.local.run.write(Run.GAPS, f"ping={times + 1}:9")
        watcher.run()
    assert watcher.run().count(" times") == 1


def test_peers_report_explains_gaps_in_the_pings_but_no_stalls(watcher: Watcher) -> None:
    watcher.local.run.write(Run.WRONG.peer / "restless", "gaps [edit ping.pair+stall]")
    watcher.local.run.write(Run.GAPS, "ping=5:6 stall=5:6")
    assert watcher.run().endswith("[edit stall]")


def test_gaps_do_not_hide_another_flapping_fault(watcher: Watcher) -> None:
    watcher.run()
    watcher.losses += THRESHOLD
    watcher.local.run.write(Run.GAPS, "ping=5:6")
    assert "restart kc-heartbeat; the storage cable lost its signal: 5 times" in watcher.run()
