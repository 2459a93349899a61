"""kc-status reports what must be alike on both nodes, and is not."""

import os
import time
from pathlib import Path

import pytest

from kisscluster import VERSION
from tests.cli.machine_pair import MachinePair
from tests.cli.node import FakeNode, put
from tests.cli.situations import make_healthy

pytestmark = pytest.mark.long


@pytest.fixture
def pair(tmp_path: Path) -> MachinePair:
    return MachinePair(tmp_path)


def test_status_reports_no_difference_between_nodes_whose_time_zones_differ_only_in_name(pair: MachinePair) -> None:
    pair.two.zone("Europe/Vienna")  # the same clock
    assert pair.problems("unlike") == [] == pair.problems("sectors")


@pytest.mark.parametrize("machine", ["one", "two"])
def test_status_offers_to_set_a_node_that_uses_utc_to_its_peers_time_zone(pair: MachinePair, machine: str) -> None:
    getattr(pair, machine).zone("Etc/UTC")
    [(text, typed)] = pair.problems("unlike")
    assert typed == "timedatectl set-timezone Europe/Berlin" and text.endswith("type on node2") == (machine == "two")


def test_status_reports_a_guest_with_clock_localtime_if_both_nodes_use_utc(pair: MachinePair) -> None:
    pair.one.add("vm/web1.conf", "clock = localtime")
    assert pair.problems("clock") == []
    for machine in (pair.one, pair.two):
        machine.zone("Etc/UTC")
    [(text, _)] = pair.problems("clock")
    assert "gives it UTC at every boot" in text


def test_status_reports_a_bridge_whose_mtu_differs_between_the_nodes(pair: MachinePair) -> None:
    put(pair.one.root / "sys/class/net/br0/mtu", "9000")
    [(text, _)] = pair.problems("unlike")
    assert text.startswith("the MTU of br0 is 9000 on node1, and 1500 on node2")


def test_backup_store_that_only_one_node_reaches_is_reported(pair: MachinePair) -> None:
    for machine in (pair.one, pair.two):
        machine.add("kisscluster.conf", f"backup = {machine.base}/store")
    assert pair.problems("unlike") == []  # the overdue backup is the alarm for a store that neither node reaches
    (pair.one.base / "store").mkdir()
    [(text, typed)] = pair.problems("unlike")
    assert text.startswith("node2 cannot reach the backup store of web1, web2: ") and typed == "kc-rehearse"
    (pair.two.base / "store").mkdir()
    assert pair.problems("unlike") == []


@pytest.mark.parametrize(("has", "lacks"), [("one", "node2"), ("two", "node1")])
def test_status_reports_that_one_node_lacks_a_ups_but_not_right_after_a_boot(
        pair: MachinePair, has: str, lacks: str) -> None:
    getattr(pair, has).facts({"local/ups": "mains"})
    assert pair.problems("unlike") == []
    os.utime(pair.one.run / "peer/boot", (0, 0))
    [(text, _)] = pair.problems("unlike")
    assert text.startswith(f"{lacks} has no UPS")


@pytest.mark.parametrize("change", ["zone", "mtu"])
def test_changed_time_zone_or_mtu_makes_the_periodic_check_run_kc_rehearse_again(
        pair: MachinePair, change: str) -> None:
    node = pair.one
    put(node.root / "sys/class/net/br0/bridge/stp_state", "0")
    node.answer("drbdadm", "sh-nop", "exit 1")
    node.settle()
    node.call("kc-rehearse")
    node.called()
    node.tick()
    assert not [line for line in node.called() if "kc-rehearse" in line]
    node.zone("Asia/Tokyo") if change == "zone" else put(node.root / "sys/class/net/br0/mtu", "9000")
    node.tick()
    assert [line for line in node.called() if "kc-rehearse" in line]


@pytest.mark.parametrize(("peers", "text"), [(VERSION, ""), ("0.10", "0.10 on node2; copy that package"), (None, "")])
def test_different_kisscluster_versions_are_reported_an_hour_after_the_peers_boot(
        node: FakeNode, peers: str | None, text: str) -> None:
    make_healthy(node)
    node.facts({"peer/local/version": peers})
    assert node.call("kc-status").returncode == 0
    assert node.call("kc-check").returncode == 0
    os.utime(node.run / "peer/boot", (0, time.time() - 3601))
    done = node.call("kc-status")
    assert done.returncode == bool(text) and text in done.stdout
    assert ("apt install ./kisscluster_" in done.stdout) is bool(text)
    assert ("from your repository" in done.stdout) is bool(text)
    assert node.call("kc-check").returncode == bool(text)
