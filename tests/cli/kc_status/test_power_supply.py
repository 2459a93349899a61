"""kc-status and kc-metrics on each node's UPS."""

import json
import os
import time

from tests.cli.node import FakeNode
from tests.cli.situations import make_healthy

READY_PEER = "battery primary 1.0 wakes room"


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
