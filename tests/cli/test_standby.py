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
    assert "emptying node1 takes about 15 min" in done.stderr and "restart" not in done.stderr
    assert not (node.run / "local/standby").exists()


@pytest.mark.parametrize("command", [("kc-standby", "-n", "on"), ("kc-doctor",)], ids=" ".join)
def test_the_guests_that_a_reboot_would_restart_are_named(node: FakeNode, command) -> None:
    runs(node, web1=128 << 10, web2=64 << 10)
    with node.beating():
        done = node.call(*command)
        emptying = json.loads(node.call("kc-doctor", "--json").stdout)["emptying"]
    assert "about 29 min" in done.stderr and "a reboot leaves only 25 min, and would restart web1;" in done.stderr
    assert emptying == {"seconds": 1761, "restarted": ["web1"]}
