"""A new disk avoids a size that DRBD mishandles. An existing one is enlarged, or refused."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from kisscluster.base.state import system_path
from kisscluster.base.state_names import Run
from kisscluster.cluster.observe import kernel
from kisscluster.configure.decide import guest
from kisscluster.configure.decide.facts import OWN_TAG, Data, Disk
from kisscluster.configure.decide.steps import CreateDisk, EnlargeDisk
from kisscluster.hypervisor import qemu
from tests.cli.node import put
from tests.unit.configure import model
from tests.unit.configure.model import MIB, Died, Node, Pair
from tests.unit.configure.planned import WEB, empty_nodes, planned, request_for
from tests.unit.hypervisor.fake_qemu import serving_qmp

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
    """The guest db has such a disk. The list gets each node's writes to the end of its device, and its lvextend."""
    found: list[str] = []
    pwrite = os.pwrite

    def write(fd: int, data: bytes, start: int) -> int:
        if (start, len(data)) == (BAD_DEVICE - END, END) and "/drbd" in os.readlink(f"/proc/self/fd/{fd}"):
            found.append(f"end from {os.environ['KC_NODE']}")
        return pwrite(fd, data, start)

    pair.define("db", disks=["2M"])
    pair.apply()
    monkeypatch.setattr(guest, "BITMAP_SPAN", MIB)
    monkeypatch.setattr(guest, "FIXED_METADATA", 244 << 10)
    monkeypatch.setattr(model, "device_size", guest.without_metadata)
    monkeypatch.setattr(kernel, "device_size", lambda device: os.stat(system_path(f"/dev/{device}")).st_size)
    monkeypatch.setattr(os, "pwrite", write)
    for node in pair.nodes:
        os.truncate(node.device("db", 0), BAD_DEVICE)
    pair.before_change = lambda _, what: found.append("lvextend") if what.startswith("lvextend") else None
    return found


@contextmanager
def running(node: Node, events: list[str], status: str = "running") -> Iterator[None]:
    def answer(command: str) -> object:
        nonlocal status
        if command in ("stop", "cont"):
            events.append(command)
            status = "paused" if command == "stop" else "running"
        return {"status": status}

    node.start("db")
    (node.run / "vm/db").mkdir(parents=True)
    with serving_qmp(node.run / "vm/db/qmp", answer):
        yield


def device_sizes(pair: Pair) -> set[int]:
    return {node.device("db", 0).stat().st_size for node in pair.nodes}


def test_stopped_guest_gets_its_home_nodes_end_on_both_copies_and_then_a_larger_disk(
        pair: Pair, events: list[str]) -> None:
    assert pair.apply() == GROWN and events == ["end from node1", "lvextend", "lvextend"]
    assert device_sizes(pair) == {4 * MIB - (260 << 10)} and not pair.node1.primary
    assert not pair.run().rounds


@pytest.mark.parametrize(("status", "expected"), [
    ("running", ["stop", "end from node2", "cont"]), ("paused", ["end from node2"])])
def test_running_guests_end_is_copied_while_it_is_paused(
        pair: Pair, events: list[str], status: str, expected: list[str]) -> None:
    with running(pair.node2, events, status):
        assert pair.apply() == GROWN
    assert events == [*expected, "lvextend", "lvextend"]
    assert {pair.node2.guests["db"]["disk0"]} == device_sizes(pair) != {BAD_DEVICE}


def test_guest_continues_if_its_monitor_was_lost_during_the_pause(
        pair: Pair, events: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    sessions, connect = [], qemu.connect

    def recorded(run_dir: str, name: str, timeout: float) -> object:
        sessions.append(connect(run_dir, name, timeout))
        return sessions[-1]

    monkeypatch.setattr(qemu, "connect", recorded)
    monkeypatch.setattr(qemu.Process, "gone", lambda *_: False)
    pair.fsync = lambda _: sessions[-1].socket.shutdown(2) if events == ["stop"] else None
    with running(pair.node1, events):
        assert pair.run().errors
    assert events == ["stop", "end from node1", "cont"]


def test_primary_disk_without_a_qemu_that_answers_is_left_as_it_is(pair: Pair, events: list[str]) -> None:
    pair.node1.start("db")
    assert pair.run().errors and not events


def test_end_is_also_copied_if_the_definition_enlarges_the_disk(pair: Pair, events: list[str]) -> None:
    pair.define("db", disks=["6M"])
    assert pair.apply() == ["db: disk 0 grown to 6M"] and events[0] == "end from node1"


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
