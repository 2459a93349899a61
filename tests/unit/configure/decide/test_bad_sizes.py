"""A new disk avoids a size that DRBD mishandles. An existing one is enlarged, or refused."""

from __future__ import annotations

import os

import pytest

from kisscluster.base.state import system_path
from kisscluster.base.state_names import Run
from kisscluster.cluster.observe import kernel
from kisscluster.configure.decide import guest
from kisscluster.configure.decide.facts import OWN_TAG, Data, Disk
from kisscluster.configure.decide.steps import CreateDisk, EnlargeDisk
from tests.cli.node import put
from tests.unit.configure import model
from tests.unit.configure.model import MIB, Died, Node, Pair
from tests.unit.configure.planned import WEB, empty_nodes, planned, request_for

DISK, END = "/dev/vg0/db", 256 << 10
BAD_DEVICE = 3 * MIB - END  # the fixture gives the model larger meta-data
GROWN = ["db: disk 0 grown to 3M"]


def db_plan(size: int, existing: int = 0):
    """Both in MiB. `existing`: the volume on node1."""
    nodes = empty_nodes(request_for({}))
    if existing:
        nodes[0].disks["/dev/vg0/db"] = Disk(existing << 20, 4 << 20, [OWN_TAG], data=Data.NEVER_WRITTEN)
    return planned({"db": WEB | {"disks": [f"{size}M"]}}, nodes=nodes)


def new_sizes(made) -> list[int]:
    assert not made.errors
    return [step.size >> 20 for one in made.rounds for step in one if isinstance(step, CreateDisk | EnlargeDisk)]


@pytest.mark.parametrize("existing", [0, 1028])
@pytest.mark.parametrize(("size", "volume"), [(6911, 6912), (6912, 7041), (7000, 7041), (7039, 7041), (7168, 7169)])
def test_new_or_enlarged_volume_avoids_a_size_at_which_drbd_forgets_changes(size, volume, existing) -> None:
    made = db_plan(size, existing)
    assert new_sizes(made) == [volume, volume] and not made.notes
    assert new_sizes(db_plan(size, -(-volume // 4) * 4)) == [volume]  # only node2 lacks it


def test_new_volume_avoids_such_a_size_if_lvm_would_round_it_up_to_one() -> None:
    nodes = empty_nodes(request_for({}))
    for node in nodes:
        node.extents["vg0"] = 100 << 20
    assert new_sizes(planned({"db": WEB | {"disks": ["6900M"]}}, nodes=nodes)) == [7041, 7041]


def test_new_copy_of_a_volume_of_such_a_size_gets_the_same_size() -> None:
    assert new_sizes(db_plan(7000, 7004)) == [7001]


@pytest.fixture
def events(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The guest db has such a disk. The list gets each node's lvextend."""
    found: list[str] = []
    pair.define("db", disks=["2M"])
    pair.apply()
    monkeypatch.setattr(guest, "BITMAP_SPAN", MIB)
    monkeypatch.setattr(guest, "FIXED_METADATA", 244 << 10)
    monkeypatch.setattr(model, "device_size", guest.without_metadata)
    monkeypatch.setattr(kernel, "device_size", lambda device: os.stat(system_path(f"/dev/{device}")).st_size)
    for node in pair.nodes:
        os.truncate(node.device("db", 0), BAD_DEVICE)
    pair.before_change = lambda _, what: found.append("lvextend") if what.startswith("lvextend") else None
    return found


def device_sizes(pair: Pair) -> set[int]:
    return {node.device("db", 0).stat().st_size for node in pair.nodes}


def write_end(node: Node, data: bytes) -> None:
    with open(node.file(DISK), "r+b") as disk:
        os.pwrite(disk.fileno(), data, BAD_DEVICE - END)


def test_disk_with_equal_ends_is_enlarged(pair: Pair, events: list[str]) -> None:
    assert pair.apply() == GROWN and events == ["lvextend", "lvextend"]
    assert device_sizes(pair) == {4 * MIB - (260 << 10)} and not pair.run().rounds


@pytest.mark.parametrize("size", ["2M", "6M"])
def test_disk_whose_ends_differ_is_refused_until_they_are_equal(pair: Pair, events: list[str], size: str) -> None:
    write_end(pair.node2, b"only here")
    pair.define("db", disks=[size])
    assert "its copies differ there" in pair.refusal() and not events
    write_end(pair.node1, b"only here")
    assert "grown" in pair.apply()[0]


@pytest.mark.parametrize("program", ["lvextend", "drbdadm -- --assume-clean"])
def test_interrupted_enlargement_is_finished_by_the_next_run(pair: Pair, events: list[str], program: str) -> None:
    def die(node: Node, what: str) -> None:
        if what.startswith(program) and node is pair.node1:
            raise Died

    pair.before_change = die
    assert pair.run().errors and device_sizes(pair) == {BAD_DEVICE}
    pair.before_change = lambda *_: None
    assert pair.apply() == GROWN and BAD_DEVICE not in device_sizes(pair)


def test_disconnected_disk_keeps_its_size_and_may_not_grow(pair: Pair, events: list[str]) -> None:
    pair.cable = False
    pair.define("db", disks=["2M"], memory=128)
    assert pair.apply() and not events
    pair.define("db", disks=["6M"], memory=128)
    assert "wait for the resync" in pair.refusal()


def test_lost_copy_is_replaced_even_without_room_for_a_larger_disk(pair: Pair, events: list[str]) -> None:
    pair.node1.free = 3 * MIB
    pair.node2.detach("db")
    pair.node2.lose(DISK)
    assert pair.apply() == ["db: new copy on node2, DRBD fills it"] and not events
    assert "volume group vg0 has 0 MiB left" in pair.refusal()


def test_disk_that_cannot_be_enlarged_is_refused_unless_a_node_lacks_its_guest(pair: Pair, events: list[str]) -> None:
    for node in pair.nodes:
        del node.tags[DISK]  # a partition
    assert "kc-configure cannot enlarge it" in pair.refusal()
    (pair.node2.etc / "vm/db.conf").unlink()
    assert pair.apply() == ["db: added to node2"] and not events


@pytest.mark.parametrize(("is_partition", "why"), [(True, "cannot enlarge it"), (False, "wait for the resync")])
def test_new_guest_is_not_defined_on_such_a_disk(pair: Pair, events: list[str], is_partition: bool, why: str) -> None:
    pair.cable = False
    for node in pair.nodes:
        (node.etc / "vm/db.conf").unlink()
        if is_partition:
            del node.tags[DISK]
    assert why in pair.refusal()


def test_disk_with_a_snapshot_is_refused(pair: Pair, events: list[str]) -> None:
    put(pair.node1.run / (Run.SNAPSHOT / "db"), "")
    assert "this would end the snapshot" in pair.refusal()
