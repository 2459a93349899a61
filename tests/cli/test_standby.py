"""kc-standby's forecast, which kc-doctor prints too."""

import json
import re

import pytest

from tests.cli.node import FakeNode

HERE = "Connected Primary/Secondary UpToDate/UpToDate r"


def runs(node: FakeNode, **memory: int) -> None:
    for name, mib in memory.items():
        file = node.etc / f"vm/{name}.conf"
        file.write_text(re.sub(r"memory = \d+", f"memory = {mib}", file.read_text()))
        node.drbd(name, HERE)
        node.facts({f"local/running/{name}": ""})


@pytest.mark.parametrize("command", [("kc-standby", "-n", "on"), ("kc-doctor",)], ids=" ".join)
def test_the_time_to_empty_the_node_is_printed_beforehand(node: FakeNode, command) -> None:
    runs(node, web1=48 << 10, web2=48 << 10)
    with node.beating():
        done = node.call(*command)
    assert "emptying node1 takes about 15 min" in done.stderr and "a reboot restarts no guest" in done.stderr
    assert not (node.run / "local/standby").exists()


@pytest.mark.parametrize("command", [("kc-standby", "-n", "on"), ("kc-doctor",)], ids=" ".join)
def test_the_guests_that_a_reboot_would_restart_are_named(node: FakeNode, command) -> None:
    runs(node, web1=128 << 10, web2=64 << 10)
    with node.beating():
        done = node.call(*command)
        emptying = json.loads(node.call("kc-doctor", "--json").stdout)["emptying"]
    assert "about 29 min" in done.stderr and "a reboot leaves only 25 min, and would restart web1;" in done.stderr
    assert emptying == {"seconds": 1761, "restarted": ["web1"]}


def test_a_guest_for_which_the_peer_has_no_memory_stays(node: FakeNode) -> None:
    runs(node, web1=8192, web2=1024)
    node.facts({"peer/local/memory": "4096 0"})
    with node.beating():
        done = node.call("kc-standby", "on")
        plan = node.call("kc-failover").stdout
        node.facts({"local/unmovable/web1": "it has a USB device"})
        restart = node.call("kc-failover").stdout
    assert "web1 stays here for now: node2 has no memory for it; a reboot would shut it down" in done.stderr
    assert "send:web2" in plan and "web1" not in plan + restart


def test_a_guest_without_a_good_copy_on_the_peer_is_not_in_the_forecast(node: FakeNode) -> None:
    runs(node, web1=48 << 10, web2=10 << 10)
    node.drbd("web1", "SyncSource Primary/Secondary UpToDate/Inconsistent r")
    with node.beating():
        assert json.loads(node.call("kc-doctor", "--json").stdout)["emptying"] == {"seconds": 94, "restarted": ["web1"]}
