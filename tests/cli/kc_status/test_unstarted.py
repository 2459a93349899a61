"""kc-status shows why a guest does not start."""

import os

from tests.cli.node import FakeNode
from tests.cli.situations import make_old


def test_status_names_the_file_that_the_home_node_lacks(node: FakeNode) -> None:
    node.facts({"peer/local/config": "other", "peer/local/conffile/all": "0 0"})
    assert f"not running: it belongs on node2, which lacks {node.etc}/vm/web2.conf" in node.call("kc-status").stdout
    node.facts({"peer/local/conffile/web2": "0 0"})
    assert "web2: not running: node2 has not started it yet" in node.call("kc-status").stdout


def test_start_that_systemd_keeps_refusing_is_reported_and_gets_a_new_attempt(node: FakeNode) -> None:
    """kc-vm-failed@ has timed out, so the guest has reached its start limit without being marked as failed."""
    def is_reset() -> bool:
        node.call("kc-failover")
        node.call("kc-housekeeping")
        return "systemctl --no-block reset-failed kc-vm@web1.service" in node.called()
    assert not is_reset() and "not running: it is about to start" in node.call("kc-status").stdout
    for file in node.run.glob("*/web1"):
        make_old(file)
    assert not is_reset() and "web1: not running: systemd does not start it" in node.call("kc-status").stdout
    os.utime(node.run / "unstarted/web1", (0, 0))
    assert is_reset() and not is_reset()
