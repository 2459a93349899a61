"""A guest's row of kc-status: why it is stopped or away from home, and how much is not mirrored."""

import json
import re

import pytest

from tests.cli.drbd_states import BOTH_SECONDARY, DISCONNECTED, PRIMARY, SECONDARY
from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import make_healthy


def test_guest_stopped_by_the_administrator_is_no_problem(node: FakeNode) -> None:
    make_healthy(node)
    node.drbd("web1", BOTH_SECONDARY)
    node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1"})
    done = node.call("kc-status")
    assert done.returncode == 0, done.stdout
    assert "stopped by the administrator" in done.stdout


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


@pytest.mark.parametrize("fault", ["unready/web2", "hung/web1"])
def test_status_promises_no_time_for_a_failback_while_the_home_node_cannot_start_the_guest(
        node: FakeNode, fault: str) -> None:
    node.drbd("web2", PRIMARY)
    node.facts({"local/running/web2": "", f"peer/local/{fault}": ""})
    assert "away from home: goes home once node2 can start it\n" in node.call("kc-status").stdout


def test_status_shows_that_a_guest_on_an_unreachable_peer_returns_home_when_that_peer_is_back(node: FakeNode) -> None:
    """Its home is node1, which is up."""
    node.links(DEAD.replace("trace=down", "trace=up"))
    node.drbd("web1", SECONDARY)
    assert "away from home: goes home when node2 is back\n" in node.call("kc-status").stdout


@pytest.mark.parametrize(("alone", "shown"), [(True, "5 MiB"), (False, "")])
def test_amount_of_unmirrored_data_is_shown_only_on_the_node_with_the_newer_copy(
        node: FakeNode, alone: bool, shown: str) -> None:
    """The other node has not counted these writes."""
    make_healthy(node)
    node.drbd("web1", DISCONNECTED, oos=5000)
    if alone:
        node.ahead("web1").write_text("")
    assert json.loads(node.call("kc-status", "--json").stdout)["vms"][0]["differs"] == shown
