"""Two real kc-heartbeats, and a /proc/drbd in which a request never ends."""

import pytest

from tests.lab.pair import NODES, wait
from tests.net.heartbeat_pair import Hearts

LINE = " 10: cs:Connected ro:{} ds:UpToDate/UpToDate C r-----\n    ns:0 nr:0 dw:8 dr:4 al:1 bm:0 lo:{} pe:0 oos:0\n"


@pytest.mark.long(minutes=1)
def test_both_nodes_name_the_disk_and_the_node_resets_itself_once_its_peer_agrees(hearts: Hearts) -> None:
    for node in NODES:
        config = hearts.base / node / "etc/kisscluster.conf"
        config.write_text(f"hang_timeout = 30\n{config.read_text()}")
        (hearts.base / node / "sysrq").touch()
    hearts.drbd("node1", LINE.format("Primary/Secondary", 1))
    hearts.drbd("node2", LINE.format("Secondary/Primary", 0))
    hearts.path("node1", "local/running").mkdir(parents=True)
    hearts.path("node1", "local/running/web1").touch()
    hearts.start()
    hearts.settled()
    wait(lambda: hearts.read("node2", "peer/local/hung/web1"), 60, "node2 hears of the disk")
    for node in NODES:
        status = hearts.run(node, "kc-status")
        assert "node1's disk drbd10 hangs; waiting guests: web1; node1 does not reset itself" in status.stdout
        assert status.returncode == 1 and "waits for a disk that hangs" in status.stdout
    wait(lambda: "decision=all" in hearts.run("node2", "kc-quorum").stdout, 20, "node2 would take over")
    wait(lambda: (hearts.base / "node1/sysrq").read_text().startswith("b"), 20, "node1 resets itself")
    assert not (hearts.base / "node2/sysrq").read_text()
