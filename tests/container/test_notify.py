"""Who is told: a plug that is loose for seconds, and the real kernel that counts its interruptions."""

from __future__ import annotations

import time

import pytest

from tests.container.notifications import HEARD, LONG_AGO, PAGER
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

LOOSE = 7


def looks_again(pair: ContainerPair) -> None:
    """The timer has run kc-notify once more on each node."""
    last = "/run/kisscluster/last/kc-notify"
    before = {node: pair.read(node, last) for node in NODES}
    pair.wait(lambda: all(pair.read(node, last) != before[node] for node in NODES), 90, "both nodes look again")


@pytest.mark.hours
def test_a_loose_plug_is_one_message(cluster: ContainerPair) -> None:
    """Each interruption is too short to be told; the timer of both nodes tells them all together, once."""
    for node in NODES:
        cluster.write(node, "/etc/kisscluster/notify.d/pager", PAGER, 0o755)
        cluster.run(node, f"touch {HEARD}; systemctl start kc-notify.service; {LONG_AGO}")
    for _ in range(LOOSE):
        cluster.cable("node1", "storage", False)
        time.sleep(3)
        cluster.cable("node1", "storage", True)
        time.sleep(5)

    def heard() -> list[str]:
        return [line for node in NODES for line in cluster.run(node, f"cat {HEARD}").stdout.splitlines()]
    cluster.wait(heard, 180, "somebody is told")
    for _ in range(2):
        looks_again(cluster)
    [line] = heard()
    assert "the storage cable lost its signal" in line and line.endswith("; all guests run")
