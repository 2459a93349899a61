"""kc-status on the pair as a whole, and on where each guest runs."""

import json
import os
import re
import subprocess
import time

import pytest

from kisscluster import VERSION
from tests.cli.drbd_states import BOTH_SECONDARY, DISCONNECTED, PRIMARY, PRIMARY_ALONE, SECONDARY
from tests.cli.node import DEAD, ISOLATED, FakeNode
from tests.cli.situations import make_healthy

READY_PEER = "battery primary 1.0 wakes room"


def test_status_of_a_healthy_pair_lists_the_guests_and_exits_with_0(node: FakeNode) -> None:
    make_healthy(node)
    done = node.call("kc-status")
    assert done.returncode == 0, done.stdout
    assert "web1  node1  node1" in done.stdout and "web2  node2  node2" in done.stdout
    assert "\x1b" not in done.stdout
    facts = json.loads(node.call("kc-status", "--json").stdout)
    assert facts["healthy"] is True and facts["problems"] == [] and facts["votes"] == 3
    assert [vm["runs_on"] for vm in facts["vms"]] == ["node1", "node2"]
    assert node.call("kc-status", "-q").stdout == ""


def test_status_offers_kc_resolve_for_an_outdated_copy_with_a_dead_peer(node: FakeNode) -> None:
    make_healthy(node)
    node.links(DEAD)
    node.drbd("web1", PRIMARY_ALONE)
    node.drbd("web2", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    done = node.call("kc-status")
    assert done.returncode == 1
    assert "node2 is dead" in done.stdout
    assert "! web2: not running: its disk on node1 may lack what node2 wrote last; switch node2 on, or" in done.stdout
    assert "kc-resolve web2" in done.stdout


def test_dead_peer_is_one_problem_however_many_guests_it_had(node: FakeNode) -> None:
    make_healthy(node)
    node.links(DEAD)
    node.facts({"local/running/web2": ""})
    for vm in ("web1", "web2"):
        node.drbd(vm, PRIMARY_ALONE)
    done = node.call("kc-status")
    assert done.returncode == 1
    (shown,) = [line for line in done.stdout.splitlines() if line[0] == "!"]
    assert shown.startswith("! pair: ") and shown.endswith(" [peer]")
    facts = json.loads(node.call("kc-status", "--json").stdout)
    assert facts["healthy"] is False
    (follows,) = facts["vms"][0]["wrong"]
    assert follows and follows not in done.stdout


def test_isolated_node_offers_no_command_that_forces_a_start(node: FakeNode) -> None:
    """A tired administrator must not start a guest here that runs well on the peer."""
    node.links(ISOLATED)
    node.drbd("web2", DISCONNECTED)
    done = node.call("kc-status")
    assert done.returncode == 1
    assert "--force" not in done.stdout and "/ahead/" not in done.stdout
    assert "kc-fence --confirm" in done.stdout


def test_guest_stopped_by_the_administrator_is_no_problem(node: FakeNode) -> None:
    make_healthy(node)
    node.drbd("web1", BOTH_SECONDARY)
    node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1"})
    done = node.call("kc-status")
    assert done.returncode == 0, done.stdout
    assert "stopped by the administrator" in done.stdout


def test_status_reports_that_the_heartbeat_is_not_running(node: FakeNode) -> None:
    (node.run / "alive").unlink()
    done = subprocess.run(node.argv("kc-status"), env=node.environment(), text=True, capture_output=True)
    assert done.returncode == 1
    assert "kc-heartbeat is not running" in done.stdout and "systemctl restart kc-heartbeat" in done.stdout


@pytest.mark.parametrize(("peers", "text"), [(VERSION, ""), ("0.1", "0.1 on node2; copy that package"),
                                              (None, "older than 0.2 on node2; copy that package")])
def test_different_versions_on_the_nodes_are_reported_after_an_hour(
        node: FakeNode, peers: str | None, text: str) -> None:
    make_healthy(node)
    node.facts({"peer/local/version": peers} if peers else {})
    assert node.call("kc-status").returncode == 0
    assert node.call("kc-check").returncode == 0
    os.utime(node.run / "peer/boot", (0, time.time() - 3601))
    done = node.call("kc-status")
    assert done.returncode == bool(text) and text in done.stdout
    assert ("apt install ./kisscluster_" in done.stdout) is bool(text)
    assert ("from your repository" in done.stdout) is bool(text)
    assert node.call("kc-check").returncode == bool(text)


def test_status_shows_when_a_guest_will_return_to_its_home_node(node: FakeNode) -> None:
    node.drbd("web2", PRIMARY)
    node.facts({"local/running/web2": ""})
    assert re.search(r"away from home: goes home at \d\d:\d\d if node2 stays healthy; "
                     r"to move it now: kc-migrate web2\n",
                     node.call("kc-status").stdout)
    node.facts({"peer/local/standby": "yes 1"})
    assert "away from home: goes home after kc-standby off on node2\n" in node.call("kc-status").stdout
    node.facts({"peer/local/kept/web2": ""})
    assert "moved by hand; to bring it home: kc-migrate web2" in node.call("kc-status").stdout


def test_guest_away_on_a_silent_peer_is_shown_as_waiting_for_that_peer(node: FakeNode) -> None:
    """Its home is node1, which is up."""
    node.links(DEAD.replace("trace=down", "trace=up"))
    node.drbd("web1", SECONDARY)
    assert "away from home: goes home when node2 is back\n" in node.call("kc-status").stdout


def test_status_and_metrics_show_the_power_state_of_both_nodes(node: FakeNode) -> None:
    make_healthy(node)
    node.facts({"local/ups": "unknown secondary 1.0", "peer/local/ups": "mains primary 1.0"})
    done = node.call("kc-status")
    assert done.returncode == 0 and "\n  power     node1=unknown node2=mains\n" in done.stdout
    os.utime(node.run / "local/ups", (time.time() - 99,) * 2)
    node.facts({"peer/local/ups": READY_PEER})
    done = node.call("kc-status")
    assert done.returncode == 1 and "node1 cannot read its UPS" in done.stdout
    assert "node2 runs on battery [power]" in done.stdout
    assert json.loads(node.call("kc-metrics", "--json").stdout)["on_battery"] == {"node2": True}
