"""The disks below DRBD."""

from tests.unit.configure.model import MIB, OLD, Pair


def test_only_the_end_of_new_space_is_zeroed(pair: Pair) -> None:
    pair.define("a", disks=["17M"])
    pair.apply()
    disk = pair.node1.file("/dev/vg0/a")
    assert disk.read_bytes() == OLD * 2 * MIB + bytes(16 * MIB) and pair.node1.tags == {"/dev/vg0/a": "kisscluster"}
    disk.write_bytes(b"x" * 18 * MIB)
    pair.define("a", disks=["18M"])
    pair.cable = False  # DRBD does not use the new space yet
    pair.apply()
    assert disk.read_bytes() == b"x" * 18 * MIB + bytes(MIB)
