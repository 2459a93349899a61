"""The disks below DRBD, on a device that cannot zero quickly. New volumes of the model are full of old data."""

import re
from collections.abc import Callable

import pytest

from kisscluster.configure import zeroing
from tests.lab import playbook
from tests.unit.configure.model import MIB, OLD, Died, Node, Pair

DISK = "/dev/vg0/a"


def old_bytes(pair: Pair) -> list[int]:
    return [node.file(DISK).read_bytes().count(OLD) for node in pair.nodes]


def assert_finished(pair: Pair) -> None:
    assert old_bytes(pair) == [0, 0] and not pair.run().rounds
    assert pair.node1.tags == pair.node2.tags == {DISK: "kisscluster"}


@pytest.fixture
def zeroed(monkeypatch: pytest.MonkeyPatch) -> list[range]:
    """The MiB of each write to node1's volumes. A node pauses after every 8 of them."""
    found, write = [], zeroing.write_zeroes

    def record(device: str, start: int, end: int) -> None:
        if "/node1/dev/vg0/" in device:
            found.append(range(start // MIB, end // MIB))
        write(device, start, end)

    monkeypatch.setattr(zeroing, "write_zeroes", record)
    monkeypatch.setattr(zeroing, "PIECE", 8 * MIB)
    monkeypatch.setitem(playbook.PLUGIN["ActionModule"].answers.__globals__, "FIRST_PAUSE", 0)
    return found


def each_once(zeroed: list[range]) -> list[int]:
    return sorted(place for piece in zeroed for place in piece)


def die_at(line: str, number: int = 1) -> Callable[[Node, str], None]:
    seen = []

    def before_change(node: Node, what: str) -> None:
        if node.name == "node1" and what.startswith(line):
            seen.append(what)
            if len(seen) == number:
                raise Died

    return before_change


def test_new_disk_reads_as_zeroes_on_both_nodes(pair: Pair) -> None:
    pair.define("a", disks=["40M"])
    lines = pair.apply()
    assert_finished(pair)
    assert lines == ["a: created"]


def test_enlarged_disk_keeps_its_data_and_gains_only_zeroes(pair: Pair) -> None:
    pair.define("a", disks=["2M"], **{"import": (image := pair.image("a"))})
    pair.apply()
    pair.define("a", disks=["40M"])
    pair.apply()
    pair.node1.flush("a", 0)  # what was written through DRBD
    assert pair.holds(DISK, image)
    assert_finished(pair)


def test_disk_is_never_larger_than_its_zeroed_space_so_drbd_may_grow_at_any_time(
        pair: Pair, zeroed: list[range]) -> None:
    pair.define("a", disks=["2M"])
    pair.apply()
    pair.define("a", disks=["40M"])
    pair.cable, seen = False, list[int]()
    pair.before_change = lambda *_: seen.extend(old_bytes(pair))
    pair.apply()
    assert len(seen) > 20 and not any(seen) and pair.node2.file(DISK).stat().st_size == 41 * MIB


def test_only_the_rest_behind_an_image_is_zeroed(pair: Pair, zeroed: list[range]) -> None:
    pair.define("a", disks=["40M"], **{"import": (image := pair.image("a", 10 * MIB + 512))})
    pair.apply()
    assert each_once(zeroed) == list(range(10, 41)) and pair.holds(DISK, image)
    assert_finished(pair)


@pytest.mark.parametrize(("line", "size"), [("drbdadm new-current-uuid", 0), ("drbdadm primary", 2 * MIB)])
def test_space_of_an_image_is_zeroed_if_the_run_after_an_interruption_has_a_smaller_image_or_none(
        pair: Pair, line: str, size: int) -> None:
    pair.define("a", disks=["40M"], **{"import": pair.image("a", 20 * MIB)})
    pair.before_change = die_at(line)
    assert pair.run().errors and old_bytes(pair) == [20 * MIB] * 2
    for node in pair.nodes:
        node.detach("a")  # the model's device is a copy of its disk
    pair.define("a", disks=["40M"], **({"import": pair.image("b", size)} if size else {}))
    pair.apply()
    assert_finished(pair)


def test_replaced_disk_is_zeroed_only_at_its_end_because_the_resync_overwrites_the_rest(
        pair: Pair, zeroed: list[range]) -> None:
    pair.define("a", disks=["40M"])
    pair.apply()
    pair.node1.detach("a")
    pair.node1.lose(DISK)
    zeroed.clear()
    assert pair.apply()[-1] == "a: new copy on node1, DRBD fills it" and each_once(zeroed) == list(range(25, 41))
    assert_finished(pair)


@pytest.mark.parametrize("exists", [False, True])
def test_zeroing_shows_its_progress_and_continues_after_an_interruption(
        pair: Pair, zeroed: list[range], exists: bool) -> None:
    """The volume group has no room to spare."""
    pair.node1.free = (42 if exists else 40) * MIB
    if exists:
        pair.define("a", disks=["1M"])
        pair.apply()
        zeroed.clear()
    pair.define("a", disks=["41M" if exists else "39M"])
    pair.before_change = die_at("lvchange", 3)
    done = pair.run()
    assert done.errors and bool(pair.node1.conf("a")) == exists
    assert re.fullmatch(rf"a: {DISK} on node1: 16 MiB of 40 MiB zeroed, \d+ MiB/s, about .* left", done.lines[1])
    pair.apply()
    assert [piece.start for piece in zeroed] == [32, 24, 16, 16, 8, 0]
    pair.node1.flush("a", 0)
    assert_finished(pair)


@pytest.mark.parametrize(("keys", "volumes"), [
    ({"disks": ["1M"]}, [DISK]), ({"disks": ["50M"]}, [DISK]), ({"disks": ["9M"]}, [DISK]),
    ({"state": "absent", "remove_disks": True}, [])])
def test_definition_may_change_after_an_interrupted_enlargement(
        pair: Pair, zeroed: list[range], keys: dict[str, object], volumes: list[str]) -> None:
    pair.define("a", disks=["1M"])
    pair.apply()
    pair.define("a", disks=["30M"])
    pair.before_change = die_at("lvchange", 2)
    assert pair.run().errors
    pair.define("a", **keys)
    pair.apply()
    assert list(pair.node1.tags) == list(pair.node2.tags) == volumes and not pair.run().rounds
    assert not volumes or OLD not in pair.node2.file(DISK).read_bytes()[2 * MIB:]


def test_definition_may_ask_for_more_after_an_interrupted_creation(pair: Pair, zeroed: list[range]) -> None:
    pair.define("a", disks=["20M"])
    pair.before_change = die_at("lvchange", 2)
    assert pair.run().errors
    pair.define("a", disks=["30M"])
    pair.apply()
    assert pair.node1.device("a", 0).stat().st_size > 30 * MIB
    pair.node1.flush("a", 0)
    assert_finished(pair)


def test_mistyped_size_can_be_corrected_after_an_interrupted_creation(pair: Pair, zeroed: list[range]) -> None:
    pair.define("a", disks=["1M"])
    pair.apply()
    pair.define("a", disks=["1M", "40M"])
    pair.before_change = die_at("lvchange", 2)
    assert pair.run().errors
    pair.define("a", disks=["1M", "4M"])
    assert any(error.endswith(f"delete it on both nodes with lvremove {DISK}.1") for error in pair.run().errors)
    for node in pair.nodes:
        node.lose(f"{DISK}.1")
    assert "new empty disk 1" in pair.apply()[-1]


def test_step_of_an_old_plan_does_not_zero_a_disk_that_another_run_has_finished(pair: Pair) -> None:
    pair.node1.volume(DISK, 41 * MIB, "kisscluster_new")
    pair.define("a", disks=["40M"], **{"import": (image := pair.image("a", 30 * MIB))})
    step = next(step for steps in pair.run(check=True).rounds for step in steps if playbook.kind(step) == "CreateDisk")
    pair.apply()
    assert not pair.ask("node1", "take", [step])["errors"] and pair.holds(DISK, image)


def test_steps_that_0_10_plans_zero_everything_without_a_pause(pair: Pair, zeroed: list[range]) -> None:
    step = {"guest": "a", "node": "node1", "words": "", "path": DISK}
    create = step | {"//class": "CreateDisk", "size": 20 * MIB, "resynced": False, "must_be_zeroed": False}
    answer = pair.ask("node1", "take", [create, step | {"//class": "EnlargeDisk", "size": 40 * MIB, "thin": False}])
    assert not answer["errors"] and answer["paused"] is None and pair.node1.tags == {DISK: "kisscluster"}
    assert pair.node1.file(DISK).read_bytes() == bytes(40 * MIB)


def test_disk_is_zeroed_while_the_peer_is_not_installed(pair: Pair) -> None:
    conf = pair.node1.etc / "kisscluster.conf"
    conf.write_text(f"missing = node2\n{conf.read_text()}")
    pair.define("a", disks=["40M"])
    pair.apply(nodes=["node1"])
    assert pair.node1.conf("a") and pair.node1.file(DISK).read_bytes() == bytes(41 * MIB)


def test_thin_volume_is_enlarged_without_zeroing_and_a_raid_of_lvm_is_refused(pair: Pair, zeroed: list[range]) -> None:
    pair.define("a", disks=["1M"])
    pair.apply()
    zeroed.clear()
    pair.node1.thin.add(DISK)
    pair.node2.layouts[DISK] = "raid,raid1"
    pair.define("a", disks=["30M"])
    assert re.search("node2: expected a linear or thin volume.* to 31M .* from within the guest", pair.refusal())
    pair.node2.layouts.clear()
    assert pair.apply()[-1].endswith("disk 0 grown to 30M") and not zeroed


def test_disk_is_not_added_to_a_guest_that_was_started_during_the_zeroing(pair: Pair) -> None:
    pair.define("a", disks=["1M"])
    pair.apply()
    pair.define("a", disks=["1M", "30M"])
    pair.before_change = lambda node, what: pair.node1.start("a") if what.startswith("lvchange") else None
    assert all("have come into use" in error for error in pair.run().errors)
    assert [len(node.volumes("a")) for node in pair.nodes] == [1, 1]
