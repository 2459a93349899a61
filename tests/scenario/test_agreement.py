"""Five commands on node1 agree about a guest, with each other and with where the simulated guest really writes."""

from __future__ import annotations

from typing import Any, NamedTuple
from unittest import mock

import pytest

from kisscluster.base.cli import Command
from kisscluster.monitoring.notify import due_messages, flapping, kc_notify
from kisscluster.monitoring.notify.message import Message
from kisscluster.monitoring.status import kc_check, kc_list, kc_metrics, kc_status
from tests.scenario.language import Scenario
from tests.scenario.sim import commands
from tests.scenario.sim.forks import apart
from tests.scenario.sim.play import shared_pair
from tests.scenario.sim.trial import one
from tests.scenario.sim.world import World

# Each step is a line of a scenario, and the seconds that pass after it
GUESTS = {
    "running": [],
    "moving": [("type {home} kc-migrate {vm}", 3)],
    "stopped": [("type {home} kc-vm-stop --now {vm}", 3)],
    "off": [("end {home} qemu {vm}", 3)],
    "halted": [("halt", 3)],
    "unmirrored": [("unplug node2 storage", 5)],
}
PEERS = {
    "alive": [],
    "cut off": [("unplug node2 storage", 0), ("unplug node2 production", 7)],
    "dead": [("power off node2", 7)],
    "beyond reach": [("unplug node1 storage", 0), ("unplug node1 production", 7)],  # node1 is the isolated one
}
# For each of PEERS: the state, runs_on, and "?" if it may run on node2. web1 begins on node1, and web2 on node2
TABLE = {
    ("web1", "running"):    ("running node1", "running node1", "running node1", "frozen node1 ?"),
    ("web2", "running"):    ("running node2", "running node1", "running node1", "down - ?"),
    ("web1", "moving"):     ("moving node1",  "running node1", "running node1", "frozen node1 ?"),
    ("web2", "moving"):     ("moving node2",  "running node1", "running node1", "down - ?"),
    ("web1", "stopped"):    ("stopped -",     "stopped -",     "stopped -",     "stopped -"),
    ("web2", "stopped"):    ("stopped -",     "stopped -",     "stopped -",     "stopped -"),
    ("web1", "off"):        ("down -",        "down -",        "down -",        "down - ?"),
    ("web2", "off"):        ("down -",        "running node1", "running node1", "down - ?"),
    ("web1", "halted"):     ("frozen node1",  "frozen node1",  "frozen node1",  "frozen node1 ?"),
    ("web2", "halted"):     ("frozen node2",  "running node1", "running node1", "down - ?"),
    ("web1", "unmirrored"): ("running node1", "running node1", "running node1", "running node1"),
    ("web2", "unmirrored"): ("running node2", "down - ?",      "down - ?",      "down - ?"),
}


class Answers(NamedTuple):
    writes_on: dict[str, set[str]]
    status: Any
    listed: Any
    check: Any
    metrics: Any
    message: Message


def ask(world: World, command: Command) -> Any:
    """The object of --json. No time passes, so all commands see the same moment."""
    def run(_: object) -> object:
        call = commands.SimCall(command.program, commands.parse(command, ("--json",)))
        command.work(call)
        return call.result
    return world.inside("node1", run)


def notification(world: World) -> Message:
    """A message about anything else reports the state of the guests."""
    world.machines["node1"].run.write("local/wrong/space", "/var is nearly full")
    with (mock.patch.object(kc_notify, "send") as send, mock.patch.object(kc_notify, "check_firewall"),
          mock.patch.object(kc_notify.crashes, "record"),
          mock.patch.object(flapping, "count", return_value={}), mock.patch.object(due_messages, "MIN_DURATION", 0)):
        ask(world, kc_notify.main)
    return next(message for message in send.call_args.args[2] if message.cause.topic == "space")


def play(world: World, vm: str, steps: list[tuple[str, int]]) -> Answers:
    home = world.machines[world.home(vm)]
    for line, seconds in steps:
        if line == "halt":
            home.guests[vm].status = "io-error"
            home.program(("kc-housekeeping",), lambda _: None)
        else:
            one(world, line.format(vm=vm, home=home.name))
        world.run(seconds)
    asked = kc_status.main, kc_list.main, Command("kc-check", "", kc_check.work), kc_metrics.main
    # The simulator has no addresses and no load
    with (mock.patch.object(kc_list, "ask_nodes", return_value={}),
          mock.patch.object(kc_metrics.usage, "read", return_value={})):
        answers = [ask(world, command) for command in asked]
    return Answers({name: world.judge.running(name) for name in world.mirrors}, *answers, notification(world))


def assert_agreement(answers: Answers, row: dict[str, Any]) -> None:
    vm, is_up, is_down = row["name"], row["state"] in ("running", "moving"), row["state"] in ("frozen", "down")
    assert answers.metrics["guest_down"][vm] is is_down
    assert answers.metrics["guest_running"][vm] is (row["runs_on"] == "node1")
    assert answers.writes_on[vm] - {row["may_run_on"]} == ({row["runs_on"]} if is_up else set())
    (in_status,) = (other for other in answers.status["vms"] if other["name"] == vm)
    assert all(row[key] == in_status[key] for key in ("state", "runs_on", "may_run_on"))
    if is_down:
        assert answers.check["status"] == "CRITICAL" and vm in answers.check["text"]
    if is_down and answers.writes_on[vm]:
        assert any("may run on node2" in text or "node2 may be running it" in text for text in in_status["wrong"])
    assert (vm in answers.message.guests) is is_down
    places = [part.partition(":")[0] for line in answers.message.more for part in line.split("; ") if vm in part]
    unseen = ["May run on node2"] if row["may_run_on"] else []
    assert [place.removeprefix("Running ") for place in places] == ([f"on {row['runs_on']}"] if is_up else unseen)


@pytest.mark.parametrize(("vm", "guest", "peer", "expected"), [
    (*key, peer, cell) for key, cells in TABLE.items() for peer, cell in zip(PEERS, cells, strict=True)])
def test_five_commands_agree_with_where_the_guest_writes(vm: str, guest: str, peer: str, expected: str) -> None:
    world = shared_pair(Scenario("agreement"))
    answers = apart(lambda: play(world, vm, GUESTS[guest] + PEERS[peer]))
    rows = {row["name"]: row for row in answers.listed["vms"]}
    assert answers.check["running"] == sum(row["state"] in ("running", "moving") for row in rows.values())
    for row in rows.values():
        assert_agreement(answers, row)
    assert f"{rows[vm]['state']} {rows[vm]['runs_on']}{' ?' if rows[vm]['may_run_on'] else ''}" == expected
