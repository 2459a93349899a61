"""The disks below DRBD."""

from tests.unit.configure.model import MIB, OLD, Pair


def test_new_or_enlarged_volume_is_zeroed_only_at_its_end_where_drbd_keeps_metadata(pair: Pair) -> None:
    pair.define("a", disks=["17M"])
    pair.apply()
    disk = pair.node1.file("/dev/vg0/a")
    assert disk.read_bytes() == OLD * 2 * MIB + bytes(16 * MIB) and pair.node1.tags == {"/dev/vg0/a": "kisscluster"}
    disk.write_bytes(b"x" * 18 * MIB)
    pair.define("a", disks=["18M"])
    pair.cable = False  # DRBD does not use the new space yet
    pair.apply()
    assert disk.read_bytes() == b"x" * 18 * MIB + bytes(MIB)


def test_space_that_keeps_old_data_is_announced_for_each_node_unless_it_is_thin(pair: Pair) -> None:
    effect = "quickly, so the guest may read old data there: see kc-configure(8)"
    pair.define("a", disks=["17M", "1M"])
    assert pair.apply()[:-1] == [f"a: {node} cannot zero /dev/vg0/a {effect}" for node in ("node1", "node2")]
    pair.node1.thin.add("/dev/vg0/a")
    pair.define("a", disks=["35M", "1M"])
    assert pair.apply()[:-1] == [f"a: node2 cannot zero the new space of /dev/vg0/a {effect}"]


def test_replaced_disk_is_not_announced_because_the_resync_overwrites_its_old_data(pair: Pair) -> None:
    pair.define("a", disks=["17M"])
    pair.apply()
    pair.node1.lose("/dev/vg0/a")
    pair.node1.diskless.add("a")
    assert pair.apply() == ["a: new copy on node1, DRBD fills it"]
