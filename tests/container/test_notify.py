"""Notifications about a storage link with a loose plug, whose interruptions the real kernel counts."""

from __future__ import annotations

import time

import pytest

from tests.container.notifications import BACKDATE_DUTY, HOOK, RECEIVED
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

INTERRUPTIONS = 7


def wait_for_next_notify(pair: ContainerPair) -> None:
    """Wait until the timer has run kc-notify once more on each node."""
    last = "/run/kisscluster/last/kc-notify"
    before = {node: pair.read(node, last) for node in NODES}
    pair.wait(lambda: all(pair.read(node, last) != before[node] for node in NODES), 90, "kc-notify has run")


@pytest.mark.hours
def test_flapping_storage_link_sends_one_notification(cluster: ContainerPair) -> None:
    """Each interruption is too short for a notification. Together they cause one, from one node."""
    for node in NODES:
        cluster.write(node, "/etc/kisscluster/notify.d/pager", HOOK, 0o755)
        cluster.run(node, f"touch {RECEIVED}; systemctl start kc-notify.service; {BACKDATE_DUTY}")
    for _ in range(INTERRUPTIONS):
        cluster.cable("node1", "storage", False)
        time.sleep(3)
        cluster.cable("node1", "storage", True)
        time.sleep(5)

    def notifications() -> list[str]:
        return [line for node in NODES for line in cluster.run(node, f"cat {RECEIVED}").stdout.splitlines()]
    cluster.wait(notifications, 180, "a notification arrives")
    for _ in range(2):
        wait_for_next_notify(cluster)
    [line] = notifications()
    assert "the storage cable lost its signal" in line and line.endswith("; all guests run")
