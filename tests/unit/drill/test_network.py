"""The drill's ARP probes, as a switch counts them."""

from collections import Counter
from unittest.mock import MagicMock

import pytest

from kisscluster.base import clock
from kisscluster.cluster.heartbeat import ethernet
from kisscluster.drill import guest, network

SECONDS = 20


@pytest.mark.parametrize("count", [1, 4, 13])
@pytest.mark.parametrize("production", ["br0", "eno1"])
def test_drill_sends_at_most_four_arp_probes_a_second(
        monkeypatch: pytest.MonkeyPatch, count: int, production: str) -> None:
    """All bridges are VLANs of one port. The heartbeat and the real guests send ARP there, too."""
    cards = {f"br{index}": f"52:54:00:00:00:{index:02x}" for index in range(count)}
    monkeypatch.setattr(guest, "cards", lambda _: cards)
    monkeypatch.setattr(ethernet, "interfaces", lambda: {"192.0.2.11": production})
    local, sent = MagicMock(), Counter[str]()
    local.config.ping, local.config.me.production = "192.0.2.1", "192.0.2.11"
    probe = network.Probe(local)
    for bridge in cards:
        sender, listener = MagicMock(), MagicMock()
        sender.send = lambda data, bridge=bridge: sent.update({bridge: data.count(network.ARP + network.ARP_REQUEST)})
        listener.recv.side_effect = BlockingIOError
        probe.links[bridge] = sender, listener
    for step in range(8 * SECONDS):
        monkeypatch.setattr(clock, "monotonic", lambda step=step: 100 + step / 8)
        probe.poll()
    assert sent.total() / SECONDS <= 4
    assert all(sent[bridge] >= SECONDS // probe.round_time for bridge in cards)
    assert production not in cards or sent[production] / SECONDS >= 2, "the failover is timed by these answers"
