"""The open requests below a DRBD device, as /proc/drbd and sysfs show them."""

import pytest

from kisscluster.cluster.observe.disk_requests import outstanding
from tests.unit.facts import PRIMARY
from tests.unit.files_node import FilesNode

WAITING = "dw:4 dr:0 al:0 bm:0 lo:1"


@pytest.fixture(autouse=True)
def volume_on_a_raid(node1: FilesNode) -> None:
    for upper, lower in (("drbd10", "dm-0"), ("dm-0", "md0"), ("md0", "sda3"), ("md0", "sdb3")):
        node1.put(f"sys/class/block/{upper}/slaves/{lower}", "")


def test_open_request_is_traced_through_lvm_and_raid_to_the_busy_disk(node1: FilesNode) -> None:
    node1.put("sys/class/block/sda3/inflight", "0 0\n")
    node1.put("sys/class/block/sdb3/inflight", "0 1\n")
    node1.drbd(PRIMARY)
    assert outstanding() == {}
    node1.drbd(PRIMARY, WAITING)
    assert outstanding()[10].disks == ["sda3", "sdb3"] and list(outstanding()[10].busy) == ["sdb3"]


def test_completed_flush_counts_as_progress_of_a_disk_and_waiting_time_does_not(node1: FilesNode) -> None:
    def progress(waited: int, flushes: int) -> str:
        node1.put("sys/class/block/dm-0/stat", f"9 0 72 4 1 0 8 0 1 {waited} {waited} 0 0 0 0 {flushes} 0\n")
        return outstanding()[10].progress

    node1.drbd(PRIMARY, WAITING)
    assert progress(10, 1) == progress(9000, 1) != progress(9000, 2)
