"""The steps of a node's shutdown. tests/scenario plays whole shutdowns."""

import pytest

from kisscluster.base import clock
from kisscluster.cluster.commands import leaving
from tests.unit.facts import PEER_PRIMARY, PRIMARY
from tests.unit.files_node import FilesNode


def test_node_shutdown_leaves_less_time_for_migrations_if_a_running_guest_has_a_long_stop_timeout(
        node1: FilesNode) -> None:
    node1.call.timeout = 3600
    node1.guest("web1", keys="stop_timeout = 900\n")
    idle = leaving.set_deadline(node1.call)
    node1.facts({"local/running/web1": ""})
    seconds = leaving.set_deadline(node1.call)
    assert seconds + 900 < 1800 and seconds < idle, "systemd forces the shutdown after 30 minutes"
    assert float(node1.run.read("deadline/leave") or "") == pytest.approx(clock.boottime() + seconds, abs=1)


@pytest.mark.parametrize(("disk", "disconnected"), [(PEER_PRIMARY, True), (PRIMARY, False)])
def test_node_shutdown_disconnects_a_disk_only_if_its_guest_runs_on_the_peer(
        node1: FilesNode, disk: str, disconnected: bool) -> None:
    node1.drbd(disk)
    node1.facts({"peer/ahead/web1": ""})
    leaving.disconnect_disks(node1.call, node1.local, [node1.guest("web1")])
    assert any("disconnect" in line for line in node1.programs) is disconnected
