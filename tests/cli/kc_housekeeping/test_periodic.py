"""The small jobs of kc-housekeeping."""

import fcntl
from pathlib import Path

from tests.cli.node import FakeNode


def test_periodic_check_removes_the_state_file_of_a_killed_kc_compare(node: FakeNode) -> None:
    """It would block the peer's comparisons. `systemctl kill` leaves no process that could remove it."""
    node.facts({"local/comparing": "web1"})
    lock = node.run / "lock/compare"
    lock.parent.mkdir(exist_ok=True)
    with lock.open("w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        node.settle()
        assert (node.run / "local/comparing").exists()
    node.settle()
    assert not (node.run / "local/comparing").exists()


def test_periodic_check_saves_on_disk_that_the_peer_has_been_heard(tmp_path: Path) -> None:
    node = FakeNode(tmp_path)
    node.settle()
    assert (node.lib / "met").exists()


def test_periodic_check_saves_the_peers_mac_address_on_disk(node: FakeNode) -> None:
    node.facts({"peer/card/production": "52:54:00:00:00:01 always"})
    node.call("kc-housekeeping")
    assert (node.lib / "card/production").read_text() == "52:54:00:00:00:01 always\n"
