"""A fault causes one notification from each node, and its end another, however often it comes and goes.

kc-notify runs on both nodes of the simulated pair, and the tests record what it sends.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cache
from typing import Any

import pytest

from kisscluster.base.finding import Finding
from kisscluster.monitoring.notify.wrap import WIDTH
from tests.scenario.language import NODES
from tests.scenario.sim.faults import typed
from tests.scenario.sim.forks import apart
from tests.scenario.sim.notifier import AGAIN, Notifier, Received
from tests.scenario.sim.trial import one
from tests.scenario.sim.world import World

pytestmark = pytest.mark.long

SETTINGS = {"settle": "10", "failback_after": "60"}
TEXT_MESSAGE = 160  # characters


def variant(*values: str):
    """CI has one fault of this kind."""
    return pytest.param(*values, marks=pytest.mark.hours)


class NotifyingPair(Notifier):
    """A pair on which kc-notify runs."""

    def wait(self, seconds: float) -> None:
        end = self.world.now + seconds
        while self.world.now < end - 1e-6:
            self.world.run(min(1.0, end - self.world.now))
            self.tick()

    def do(self, line: str) -> None:
        verb, *words = line.split()
        self.world.planned.note(line)
        if verb == "crash":
            self.restarts[words[0], words[1]] += 1
        elif verb in ("spoil", "mend"):  # what a node has against itself
            run, fact = self.world.machines[words[0]].run, f"local/wrong/{words[1]}"
            run.write(fact, str(Finding(f"/etc/{words[1]}: wrong", "edit"))) if verb == "spoil" else run.remove(fact)
        else:
            one(self.world, line)


@cache
def quiet_pair() -> NotifyingPair:
    """kc-notify has run on both nodes."""
    world = World(SETTINGS)
    world.fast()
    world.begin()
    pair = NotifyingPair(world)
    with pair.listening():
        pair.wait(3 * AGAIN)
    assert not pair.heard
    return pair


def heard(function: Callable[[], Any]) -> Any:
    """What the function hears in a copy of the calm pair."""
    quiet_pair()  # once, before the copies are made
    return apart(function)


def senders(notifications: list[Received], event: str) -> list[str]:
    assert all(one.event == event for one in notifications), notifications
    return sorted(one.node for one in notifications)


def play(begin: str, end: str, times: int, on: float, off: float) -> tuple[list[Received], list[Received]]:
    """The notifications during the fault, and those after it."""
    pair = quiet_pair()
    with pair.listening():
        for _ in range(times):
            pair.do(begin)
            pair.wait(on)
            if times > 1:
                pair.do(end)
                pair.wait(off)
        before = len(pair.heard)
        if times == 1 and end:
            pair.do(end)
        pair.wait(400.0 if times == 1 else 900.0)
    return pair.heard[:before], pair.heard[before:]


@pytest.mark.parametrize(("begin", "end", "subject"), [
    ("power off node1", "power on node1", "node1 is dead; all guests run"),
    variant("unplug node1 storage", "plug node1 storage", "the storage link is down; all guests run"),
    variant("unplug node2 production", "plug node2 production", "node2 has no LAN; all guests run"),
    variant("fail disk node2 web1", "replace disk node2 web1", "web1: its disk on node2 has failed; all guests run"),
    variant("spoil node1 space", "mend node1 space", "node1: /etc/space: wrong; all guests run"),
    variant("power off node2", "power on node2", "node2 is dead; all guests run"),
    variant("unplug node1 production", "plug node1 production", "node1 has no LAN; all guests run"),
    variant("switch off", "switch on", "the ping address .*; all guests run"),
    variant("ping address off", "ping address on", "the ping address .*; all guests run"),
    variant("fail disk node1 web1", "replace disk node1 web1", "web1: its disk on node1 has failed; all guests run"),
    variant("hang node2", "power off node2", "node2 is dead; all guests run"),
    variant("spoil node2 raid", "mend node2 raid", "node2: /etc/raid: wrong; all guests run"),
])
def test_a_fault_and_its_repair_send_one_notification_each(begin: str, end: str, subject: str) -> None:
    wrong, well = heard(lambda: play(begin, end, 1, 200.0, 0.0))
    print(wrong, well, sep="\n")
    alive = [node for node in NODES if not subject.startswith(f"{node} is dead")]
    assert senders(wrong, "wrong") == alive
    assert all(re.search(rf": (critical|warning): {subject}$", one.subject) for one in wrong)
    assert all(len(one.subject) <= TEXT_MESSAGE for one in wrong + well)
    assert senders(well, "well") == ([] if end.startswith("power off") else alive)
    assert len({one.key for one in wrong + well}) == 1
    assert all(len(line) < WIDTH + 2 for one in wrong + well for line in one.text.splitlines())


@pytest.mark.parametrize(("begin", "end", "times", "on", "off", "subject"), [
    ("unplug node1 storage", "plug node1 storage", 12, 3.0, 12.0, "node1: the storage cable lost its signal"),
    ("unplug node2 production", "plug node2 production", 13, 3.0, 12.0, "node2: the LAN's cable lost its signal"),
    ("ping address off", "ping address on", 10, 20.0, 40.0, "node[12]: the ping address had gaps"),
    ("power off node2", "power on node2", 5, 60.0, 120.0, "node2 is dead"),
])
@pytest.mark.hours
def test_a_flapping_fault_sends_one_notification_when_it_begins_and_one_when_it_ends(
        begin: str, end: str, times: int, on: float, off: float, subject: str) -> None:
    wrong, well = heard(lambda: play(begin, end, times, on, off))
    print(wrong, well, sep="\n")
    assert senders(wrong, "wrong") == senders(well, "well") == list(NODES)
    assert re.search(f": critical: {subject}; all guests run$", wrong[0].subject)
    assert not [one for one in well if one.subject.endswith("it was")]


@pytest.mark.parametrize(("delay", "again", "times"), [
    pytest.param(31.0, AGAIN, 10, id="idle"), pytest.param(1.0, 54.0, 10, id="busy"),
    pytest.param(1.0, 45.0, 40, id="lasting")])
@pytest.mark.hours
def test_loose_lan_plug_causes_one_notification(delay: float, again: float, times: int) -> None:
    """A busy node may look only while the plug is out. Nodes that have booted together look at the same time."""
    def loose() -> list[Received]:
        pair = quiet_pair()
        pair.again = again
        if again != AGAIN:
            pair.due = dict.fromkeys(NODES, pair.world.now + 9.0)
        with pair.listening():
            pair.wait(delay)
            for _ in range(times):
                pair.do("unplug node1 production")
                pair.wait(9.0)
                pair.do("plug node1 production")
                pair.wait(9.0)
            pair.wait(4 * again)
        return pair.heard
    wrong = apart(loose)
    assert senders(wrong, "wrong") == list(NODES), wrong
    assert all("node1: the LAN's cable lost its signal" in one.subject for one in wrong), wrong


@pytest.mark.hours
def test_a_rebooted_node_does_not_repeat_its_notification() -> None:
    def days() -> list[Received]:
        pair = quiet_pair()
        with pair.listening():
            for line, lasts in (("fail disk node1 web1", 200.0), ("reboot node2", 300.0), ("spoil node1 space", 200.0)):
                pair.do(line)
                pair.wait(lasts)
        return pair.heard
    assert [one.subject.split(";")[0] for one in heard(days) if one.node == "node2"] == [
        "lab: critical: web1: its disk on node1 has failed", "lab: warning: node1: /etc/space: wrong"]


@pytest.mark.parametrize("line", [
    "reboot node1", "type node2 kc-standby on",
    variant("reboot node2"), "kill node1 kc-heartbeat", "type node1 kc-maintenance on"])
@pytest.mark.hours
def test_planned_work_sends_no_notification(line: str) -> None:
    assert heard(lambda: play(line, "", 1, 200.0, 0.0)) == ([], [])


@pytest.mark.parametrize("seconds", [10, 120])
@pytest.mark.hours
def test_twenty_guests_wait_for_one_command_after_a_node_and_the_switch_lost_power(seconds: int) -> None:
    """After the longer outage the guests already have an alarm, which could not name that command."""
    def outage() -> None:
        homes = {f"vm{number}": NODES[number % 2] for number in range(20)}
        world = World(SETTINGS, tuple(homes), homes=homes)
        for machine in world.machines.values():
            machine.memory = 4096
        world.fast()
        world.begin()
        pair, survivor = NotifyingPair(world), world.machines["node2"]
        with pair.listening():
            for line, lasts in (("switch off", 0), ("power off node1", seconds), ("switch on", 2.5 * AGAIN)):
                pair.do(line)
                pair.wait(lasts)
        print(*(f"{note.subject}\n{note.text}" for note in pair.heard), sep="\n")
        (alarm,) = [note for note in pair.heard if "kc-resolve" in note.text]
        assert alarm.subject == "lab: critical: 20 guests: out of service until you decide"
        assert re.findall(r"(?m)^    (kc-.*)", alarm.text) == ["kc-resolve --keep node2"]
        assert set(alarm.key.split()) == {f"{'down' if homes[vm] == 'node1' else 'frozen'}.{vm}" for vm in homes}
        (length,) = re.findall(r"pings got no answer for ([\d.]+) s", " ".join(alarm.text.split()))
        assert abs(float(length) - seconds) < 2
        for vm in homes:
            world.judge.accepted(vm)
        assert typed(world, survivor, ("kc-resolve", "--keep", "node2", "--yes")) == 0
        world.run(15.0)
        assert [item["topic"] for item in world.status("node2")["problems"]] == ["peer"]
        assert set(survivor.guests) == set(homes)
    apart(outage)


@pytest.mark.parametrize(("begin", "end", "subject"), [
    ("ping address off", "ping address on", "the ping address had gaps"),
    ("stop node2 kc-heartbeat", "continue node2 kc-heartbeat", "node2: kc-heartbeat stalled")])
@pytest.mark.hours
def test_only_gaps_that_would_cancel_a_failover_are_reported(begin: str, end: str, subject: str) -> None:
    assert heard(lambda: play(begin, end, 12, 1.7, 21.0)) == ([], [])
    wrong, well = heard(lambda: play(begin, end, 12, 2.8, 21.0))
    print(*(f"{note.subject}\n{note.text}" for note in wrong + well), sep="\n")
    assert senders(wrong, "wrong") == senders(well, "well") == list(NODES)
    assert all(subject in note.subject and re.search(r"`deadtime\s=\s[56]`", note.text) for note in wrong)
    assert all(" ".join(note.text.split()).count(" times") == 1 for note in wrong)
