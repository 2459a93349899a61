"""kc-status during and after a drill."""

import json
import os
import time
from unittest import mock

import pytest

from kisscluster.backup.pair.guest_list import members
from tests.cli.drbd_states import PRIMARY, PRIMARY_ALONE, SECONDARY
from tests.cli.node import DEAD, SILENCE, FakeNode, put
from tests.cli.situations import call_and_node

FAILED = "yes 4 0 0.0 node2 fencing: the fence command on node1 ended with 1"


@pytest.fixture
def pair(node: FakeNode) -> FakeNode:
    """web1 runs here, web2 on the peer, and the peer's release has kc-drill."""
    node.drbd("web1", PRIMARY)
    node.drbd("web2", SECONDARY)
    node.facts({"local/running/web1": "", "peer/local/running/web2": ""})
    return node


def test_status_and_metrics_show_the_last_successful_drill(pair: FakeNode) -> None:
    assert "drill" not in pair.call("kc-status").stdout + pair.call("kc-metrics").stdout
    passed = int(time.time()) - 12 * 86400 - 5
    pair.facts({"peer/local/drilled": f"no 2 {passed} 4.1"})
    pair.call("kc-quorum")
    pair.facts({"peer/local/drilled": None, "local/drilled": None})  # this node has stored it
    assert "  drill     last failover: 12 days ago, 4.1 s\n" in pair.call("kc-status").stdout
    shown = json.loads(pair.call("kc-status", "--json").stdout)["drill"]
    assert shown == {"passed": passed, "seconds": 4.1, "node": "", "reason": ""}
    metrics = pair.call("kc-metrics").stdout
    for line in ("drill_failover_seconds 4.1\n", "drill_failed 0\n", "drill_age_seconds 10368"):
        assert f"\nkisscluster_{line}" in metrics


def test_failed_drill_is_an_alarm_until_it_is_dismissed(pair: FakeNode) -> None:
    pair.facts({"peer/local/drilled": FAILED})
    done = pair.call("kc-status")
    assert done.returncode == 1 and "the drill of node2 failed: fencing: the fence command on node1" in done.stdout
    assert "type on node2 [drill]\n    kc-drill\n" in done.stdout
    assert pair.call("kc-drill", "--dismiss").stdout == "dismissed=yes\n"
    assert pair.call("kc-status").returncode == 0


def test_drill_hides_its_test_guest_and_raises_no_critical_alarm_for_the_node_it_resets(pair: FakeNode) -> None:
    put(pair.etc / "vm/kc-drill.conf", (pair.etc / "vm/web2.conf").read_text())
    put(pair.lib / "drill", "armed")
    pair.links(DEAD)
    pair.drbd("web2", PRIMARY_ALONE)
    pair.facts({"peer/local/standby": "yes 1", "local/running/web2": ""})
    assert json.loads(pair.call("kc-metrics", "--json").stdout)["problems"]["critical"] == 1
    pair.facts({"local/drill": "0a0b armed"})
    assert json.loads(pair.call("kc-metrics", "--json").stdout)["problems"]["critical"] == 0
    assert "kc-drill" not in pair.call("kc-list").stdout


@pytest.mark.parametrize("links", [DEAD, str(SILENCE._replace(trace=True))], ids=["dead", "booting"])
def test_status_asks_for_no_action_while_a_drill_resets_the_peer(pair: FakeNode, links: str) -> None:
    pair.links(links)
    pair.drbd("web1", PRIMARY_ALONE)
    pair.drbd("web2", PRIMARY_ALONE)
    pair.facts({"peer/local/standby": "yes 1 drill", "local/running/web2": "", "local/drill": "0a0b armed"})
    done = pair.call("kc-status")
    assert not any(text in done.stdout + pair.call("kc-check").stdout for text in ("dead", "switch it on", "fence"))
    first, *others = done.stdout[done.stdout.index("\n! ") + 1:].splitlines()
    assert done.returncode == 1 and first.startswith("! pair: a drill is running")
    assert others == ["    kc-drill --wait", "! pair: the drill has reset node2: it comes back by itself [peer]"]


def test_peer_that_dies_before_the_drills_reset_is_reported_as_dead(pair: FakeNode) -> None:
    pair.links(DEAD)
    for phase in ("ready", "emptying", "resets"):
        pair.facts({"local/drill": f"0a0b {phase}"})
        assert "switch it on" in pair.call("kc-status").stdout


def test_status_offers_only_kc_drill_wait_while_a_drill_runs(pair: FakeNode) -> None:
    pair.drbd("web2", "StandAlone Secondary/Unknown Outdated/DUnknown r")
    put(pair.lib / "words/standby", "yes 1 drill")
    pair.facts({"local/standby": "yes 1 drill"})

    def commands() -> set[str]:
        return {item["command"] for item in json.loads(pair.call("kc-status", "--json").stdout)["problems"]} - {""}

    assert commands() == {"kc-standby off", "kc-adjust -v web2"}
    pair.facts({"local/drill": "0a0b resets"})
    assert commands() == {"kc-drill --wait"}


@pytest.mark.parametrize("in_a_drill", [False, True])
def test_saved_pair_has_a_guest_named_kc_drill_unless_a_drill_made_it(pair: FakeNode, in_a_drill: bool) -> None:
    put(pair.etc / "vm/kc-drill.conf", (pair.etc / "vm/web2.conf").read_text())
    if in_a_drill:
        put(pair.lib / "drill", "armed")
    with mock.patch.dict(os.environ, pair.environment()):
        names = {one.name for one in members(call_and_node(pair)[1])}
    assert names == ({"web1", "web2"} if in_a_drill else {"web1", "web2", "kc-drill"})
