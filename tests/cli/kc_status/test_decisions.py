"""Guests that wait for the same decision share one line and one command."""

import json

import pytest

from kisscluster.cluster.decide.facts import PING, STALL, START
from tests.cli.node import ISOLATED, SILENCE, FakeNode
from tests.cli.terminal import on_terminal

DOWN, FROZEN = "WFConnection Secondary/Unknown UpToDate/DUnknown r", "WFConnection Primary/Unknown UpToDate/DUnknown s"
SMALL_LOSS = "nothing if it died at once"


def after_gap(node: FakeNode, cause: str = PING, seconds: float = 61.5) -> None:
    node.links(str(SILENCE._replace(unbroken=False, gap=cause, gap_seconds=seconds)))
    node.drbd("web1", FROZEN)
    node.drbd("web2", DOWN)
    node.facts({"local/running/web1": "", "even/web1": "", "even/web2": ""})


def outages(node: FakeNode) -> dict[str, str]:
    """The lines about guests that are out of service, by the command below each."""
    lines = node.call("kc-status").stdout.splitlines()
    return {lines[index + 1].strip(): line for index, line in enumerate(lines) if line.startswith("! web")}


@pytest.mark.parametrize(("cause", "seconds", "text"), [
    (PING, 61.5, "pings got no answer for 61.5 s when node2"), (STALL, 4.0, "node1 stalled for 4.0 s when node2"),
    (PING, 0.0, "pings got no answer when node2"), (START, 0.0, "has started"), ("", 0.0, "out of contact when")])
def test_down_and_frozen_guests_share_a_line_that_names_the_gap(
        node: FakeNode, cause: str, seconds: float, text: str) -> None:
    after_gap(node, cause, seconds)
    line = outages(node)["kc-resolve --keep node1"]
    assert line.startswith("! web1, web2: ") and line.endswith(" [down] [frozen]") and text in line
    assert (SMALL_LOSS in line) is (cause != START)
    assert node.call("kc-resolve").stdout.count(text) == 1
    problems = json.loads(node.call("kc-status", "--json").stdout)["problems"]
    assert {("frozen", "web1"), ("down", "web2")} <= {(item["topic"], item["about"]) for item in problems}


@pytest.mark.parametrize(("facts", "disk"), [
    ({"even/web2": None}, "UpToDate"), ({"yields/web2": ""}, "UpToDate"), ({}, "Outdated"), ({}, "Inconsistent")])
def test_copy_that_is_older_than_the_gap_is_left_out_of_the_command(
        node: FakeNode, facts: dict[str, str | None], disk: str) -> None:
    after_gap(node)
    node.drbd("web2", DOWN.replace("UpToDate", disk))
    node.facts(facts)
    assert {command: SMALL_LOSS in line for command, line in outages(node).items()} == {
        "kc-resolve --keep node1 web1": True, "kc-resolve web2": False}


def test_split_brain_is_left_out_of_the_command(node: FakeNode) -> None:
    after_gap(node)
    (node.lib / "split-brain").mkdir(exist_ok=True)
    (node.lib / "split-brain/web2").touch()
    assert "kc-resolve --keep node1 web1" in outages(node)


def test_no_loss_is_suggested_while_the_switch_is_off(node: FakeNode) -> None:
    after_gap(node)
    node.links(ISOLATED)
    ((command, line),) = outages(node).items()
    assert command == "kc-fence --confirm" and line.startswith("! web1, web2: ")


@pytest.mark.parametrize("maintenance", [False, True])
def test_command_leaves_the_starts_to_kc_failover_also_during_maintenance(node: FakeNode, maintenance: bool) -> None:
    after_gap(node)
    if maintenance:
        node.call("kc-maintenance", "on")
    assert node.call("kc-resolve", "--keep", "node1", "--yes").returncode == 0
    assert node.ahead("web1").exists() and node.ahead("web2").exists()
    calls = node.called()
    assert "systemctl start kc-vm@web2.service" not in calls and "drbdadm primary web2" in calls
    assert ("drbdadm secondary web2" in calls) is not maintenance


def test_terminal_shows_the_cause_and_each_way_out_on_a_line_of_its_own(node: FakeNode) -> None:
    after_gap(node)
    with node.beating(), on_terminal(node.argv("kc-status"), node.environment() | {"NO_COLOR": "1"}, 200) as terminal:
        terminal.expect(r"newer data \[down\] \[frozen\]\s+- reconnect node2 or switch it on, and nothing is lost\r\n"
                        r"  - or, only if you have seen that it is off, continue without it, .*\n"
                        r"    kc-resolve --keep node1")
