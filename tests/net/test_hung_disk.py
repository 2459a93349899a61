"""Two real kc-heartbeats, and a /proc/drbd in which a request never ends."""


from tests.lab.pair import NODES, wait
from tests.net.heartbeat_pair import HeartbeatPair

LINE = " 10: cs:Connected ro:{} ds:UpToDate/UpToDate C r-----\n    ns:0 nr:0 dw:8 dr:4 al:1 bm:0 lo:{} pe:0 oos:0\n"


def test_node_with_a_hung_disk_is_reported_and_resets_itself_once_its_peer_agrees(heartbeats: HeartbeatPair) -> None:
    for node in NODES:
        config = heartbeats.base / node / "etc/kisscluster.conf"
        config.write_text(f"hang_timeout = 30\n{config.read_text()}")
        (heartbeats.base / node / "sysrq").touch()
    heartbeats.drbd("node1", LINE.format("Primary/Secondary", 1))
    heartbeats.drbd("node2", LINE.format("Secondary/Primary", 0))
    heartbeats.path("node1", "local/running").mkdir(parents=True)
    heartbeats.path("node1", "local/running/web1").touch()
    heartbeats.start()
    heartbeats.settled()
    wait(lambda: heartbeats.read("node2", "peer/local/hung/web1"), 60, "node2 hears of the disk")
    for node in NODES:
        status = heartbeats.run(node, "kc-status")
        assert "node1's disk drbd10 hangs; waiting guests: web1; node1 does not reset itself" in status.stdout
        assert status.returncode == 1 and "waits for a disk that hangs" in status.stdout
    wait(lambda: "decision=all" in heartbeats.run("node2", "kc-quorum").stdout, 20, "node2 would take over")
    wait(lambda: (heartbeats.base / "node1/sysrq").read_text().startswith("b"), 20, "node1 resets itself")
    assert not (heartbeats.base / "node2/sysrq").read_text()
