"""The steps on a node. If a run is interrupted, no guest is defined too early, and the next run completes the work."""

from __future__ import annotations

import errno
from collections.abc import Callable
from pathlib import Path

import pytest

from kisscluster.base.run import Completed
from tests.cli.node import put
from tests.lab.playbook import kind
from tests.unit.configure.model import FRESH, MIB, Died, Node, Pair

Images = dict[str, dict[str, str]]  # by guest and disk


def create(pair: Pair) -> Images:
    pair.define("new", node="node2", tpm=True)
    return {"new": {}}


def import_images(pair: Pair) -> Images:
    images = [pair.image("first"), pair.image("second")]
    pair.define("shop", node="node2", disks=["1M", "1M"], **{"import": images})
    return {"shop": {"/dev/vg0/shop": images[0], "/dev/vg0/shop.1": images[1]}}


def existing(pair: Pair) -> str:
    """The guest `old` has data. Its image has changed since, and must never be copied again."""
    pair.define("old", **{"import": (image := pair.image("data"))})
    pair.apply()
    Path(image).rename(data := pair.base / "saved")
    Path(pair.image("later")).rename(image)
    return str(data)


def change(pair: Pair, name: str, more: str) -> None:
    text = (pair.folder / "vm/old.yml").read_text()
    pair.undefine("old")
    pair.define(name, text + more)


def grow_running(pair: Pair) -> Images:
    data = existing(pair)
    pair.node2.start("old")
    change(pair, "old", "disks: [3M]\n")
    return {"old": {"/dev/vg0/old": data}}


def grow_and_add(pair: Pair) -> Images:
    data = existing(pair)
    change(pair, "old", "disks: [3M, 2M]\n")
    return {"old": {"/dev/vg0/old": data}}


def add_an_image(pair: Pair) -> Images:
    data, image = existing(pair), pair.image("added")
    pair.define("old", disks=["1M", "1M"], **{"import": ["none", image]})
    return {"old": {"/dev/vg0/old": data, "/dev/vg0/old.1": image}}


def rename(pair: Pair) -> Images:
    data = existing(pair)
    for node in pair.nodes:
        node.mark("words/generation/old", "yes 1 the-id")
        node.mark("import.shop")  # of an earlier guest
        put(node.file("/etc/systemd/system/kc-vm@old.service.d/limit.conf"), "IOWriteIOPSMax=/dev/drbd/by-res/old/0 9")
    change(pair, "shop", "was: old\n")
    return {"shop": {"/dev/vg0/old": data}}


def remove(pair: Pair) -> Images:
    existing(pair)
    pair.node1.mark("ahead/old")
    pair.define("old", state="absent", remove_disks=True)
    return {}


def replace_a_disk(pair: Pair) -> Images:
    data = existing(pair)
    pair.node2.detach("old")
    pair.node2.lose("/dev/vg0/old")
    return {"old": {"/dev/vg0/old": data}}


def remove_a_disk(pair: Pair) -> Images:
    images = [pair.image(name) for name in ("first", "second", "third")]
    pair.define("old", disks=["1M"] * 3, **{"import": images})
    pair.apply()
    pair.define("old", disks=["1M", "absent", "1M"], **{"import": images})
    return {"old": dict(zip(("/dev/vg0/old", "/dev/vg0/old.1", "/dev/vg0/old.2"), images, strict=True))}


def result(pair: Pair) -> object:
    """All that a run leaves. Files that begin with a dot are what a killed write leaves."""

    def files(node: Node) -> object:
        found = [
            file
            for part in ("etc", "state", "dev", "run/configure")
            for file in node.file(part).rglob("[!.]*")
            if file.is_file() and file.parent.name != "compare.once"  # it only chooses the wording of an alarm
        ]
        return {str(file.relative_to(node.root)): hash(file.read_bytes()) for file in found}

    return [(files(node), node.up, node.ids, node.tags, node.primary, node.blind, node.guests) for node in pair.nodes]


def stop_at(pair: Pair, images: Images, victim: str, number: int, error: BaseException) -> list[str]:
    """The list gets that node's changes. After a kill, no further change happens there."""
    changes: list[str] = []

    def before_change(node: Node, what: str) -> None:
        for vm, disks in images.items():
            if what == f"rename {node.etc}/vm/{vm}.conf":
                assert all(pair.holds(path, image) for path, image in disks.items()), f"{vm} would start too early"
                assert not any(FRESH in one.ids.values() or any(one.state.glob("import.*")) for one in pair.nodes)
        if pair.node1.up.get("old", {}).keys() ^ pair.node2.up.get("old", {}).keys() and "/dev/vg0/old.2" in node.tags:
            assert all((one.state / "words/unfinished/old").read_text().startswith("yes") for one in pair.nodes)
        added = pair.base / "added.raw"
        is_added = added.exists() and 1 in node.up.get("old", {})
        if is_added and not node.device("old", 1).read_bytes().startswith(added.read_bytes()):
            assert all((one.state / "words/unfinished/old").read_text().startswith("yes") for one in pair.nodes)
        if node.name == victim:
            changes.append(what)
            if len(changes) == number or (len(changes) > number > 0 and isinstance(error, Died)):
                raise error

    pair.before_change = before_change
    return changes


@pytest.mark.long
@pytest.mark.parametrize("error", [
    pytest.param(Died(), id="killed"),
    pytest.param(OSError(errno.EROFS, "Read-only file system"), id="fails", marks=pytest.mark.hours),
])
@pytest.mark.parametrize("victim", ["node1", pytest.param("node2", marks=pytest.mark.hours)])
@pytest.mark.parametrize("work", [create, import_images, grow_running, grow_and_add, rename, remove, replace_a_disk,
                                  remove_a_disk, pytest.param(add_an_image, marks=pytest.mark.hours)])
def test_configure_interrupted_at_any_step_is_completed_by_the_next_run(
    tmp_path: Path, work: Callable[[Pair], Images], victim: str, error: BaseException
) -> None:
    whole = Pair(tmp_path / "whole")
    whole.race = True
    changes = stop_at(whole, work(whole), victim, 0, error)
    whole.apply()
    assert not whole.run().rounds
    assert changes or (work, victim) == (replace_a_disk, "node1")
    for number, what in enumerate(changes, 1):
        pair = Pair(tmp_path / str(number))
        pair.race = True
        images = work(pair)
        stop_at(pair, images, victim, number, error)
        assert pair.run().errors, what
        stop_at(pair, images, victim, 0, error)
        pair.apply()
        assert result(pair) == result(whole), what
        assert all(pair.holds(path, image) for disks in images.values() for path, image in disks.items())


def test_disk_is_added_although_the_faster_node_refuses_the_slower_ones_disconnect(pair: Pair) -> None:
    grow_and_add(pair)
    assert not pair.run().errors
    assert [len(node.up["old"]) for node in pair.nodes] == [2, 2]
    assert ["drbdadm disconnect --force old" in node.calls for node in pair.nodes] == [False, True]


def test_guest_that_starts_on_the_peer_during_a_run_is_not_disconnected_by_force(pair: Pair) -> None:
    def start_on_node1(node: Node, what: str) -> None:
        if (node.name, what) == ("node2", "drbdadm down old"):
            pair.node1.start("old")

    grow_and_add(pair)
    pair.before_change = start_on_node1
    assert "refused by peer" in "".join(pair.run().errors)
    assert "drbdadm disconnect --force old" not in pair.node2.calls


def test_import_fails_and_leaves_the_guest_unconfigured_if_the_image_changes_after_its_check(pair: Pair) -> None:
    pair.define("shop", **{"import": pair.image("shop")})

    def cut(node: Node, what: str) -> None:
        if what == "drbdadm primary shop":
            pair.image("shop", 1024)

    pair.before_change = cut
    assert "changed while it was copied" in pair.run().errors[0]
    assert not pair.node1.conf("shop") and not pair.node1.primary


@pytest.mark.parametrize(("first", "why"), [("CopyPiece", "the guest was filled"), ("Attach", "has got meta-data")])
def test_step_planned_earlier_does_not_overwrite_disks_that_another_run_has_filled_meanwhile(
        pair: Pair, first: str, why: str) -> None:
    """A playbook on another machine has finished the guest meanwhile."""
    for node in pair.nodes:
        node.volume("/dev/vg0/shop", 2 * MIB, "kisscluster")
    pair.define("shop", **{"import": pair.image("shop")})
    step = next(step for steps in pair.run(check=True).rounds for step in steps if kind(step) == first)
    pair.apply()
    pair.node1.calls.clear()
    assert why in pair.ask("node1", "take", [step])["errors"][0][1]
    assert not [call for call in pair.node1.calls if "create-md" in call or "qemu-img" in call]


def test_enlarging_a_disk_fails_with_an_error_if_its_drbd_resource_does_not_come_up(pair: Pair) -> None:
    existing(pair)
    pair.define("old", disks=["3M"])
    for node in pair.nodes:
        node.detach("old")
    pair.broken["drbdadm adjust"] = Completed(0, "", "")
    assert pair.run().errors[0] == "vm/old.yml: node1: disk 0 cannot grow: its DRBD resource is not up"


def test_new_guest_gets_no_configuration_file_if_its_drbd_disks_do_not_connect(pair: Pair) -> None:
    pair.define("new")
    pair.cable = False
    assert "its disks do not connect" in pair.run().errors[0] and not pair.node1.conf("new")


def test_image_import_prints_an_estimate_then_its_progress_then_the_result(pair: Pair) -> None:
    import_images(pair)
    announcement, progress, line = pair.apply()
    assert announcement == "shop: 2 MiB to copy: about 1 s at 110 MiB/s (1 Gbit/s)"
    assert progress.startswith("shop: 1 MiB of 2 MiB copied, ") and progress.endswith(" left")
    assert line == f"shop: created from {pair.base}/first.raw"


def test_guest_sees_a_disk_enlarged_during_its_backup_only_after_configure_runs_again(pair: Pair) -> None:
    grow_running(pair)
    seen = pair.node2.guests["old"]
    seen["kc-guard0"] = 1
    assert pair.apply() == ["old: the guest sees its larger disk 0 once its backup has ended: run this again"]
    assert seen["disk0"] < 3 * MIB
    del seen["kc-guard0"]
    assert pair.apply() == ["old: disk 0 grown to 3M"] and seen["disk0"] >= 3 * MIB


def test_a_disk_grows_only_when_it_is_in_sync(pair: Pair) -> None:
    grow_running(pair)
    pair.cable = False
    assert "it can grow only when in sync" in pair.apply()[0] and "drbdadm primary old" not in pair.node1.calls
    pair.cable = True
    assert pair.apply() == ["old: disk 0 grown to 3M"]


def test_disk_does_not_grow_below_a_snapshot_that_the_plan_has_not_seen(pair: Pair) -> None:
    grow_running(pair)
    put(pair.node2.run / "peer/local/snapshot/old", "")
    assert "first kc-snapshot --delete old" in pair.run().errors[0]
    assert not [call for call in pair.node2.calls if "resize" in call]


def test_void_snapshot_is_deleted_before_qemu_resizes_its_disk(pair: Pair) -> None:
    grow_running(pair)
    pair.node2.guests["old"]["kc-kept0"] = 1
    assert "old: its void snapshot is deleted" in pair.apply()
    assert pair.node2.calls[-2] == "kc-snapshot --delete old"


def test_new_guest_does_not_inherit_the_stopped_state_of_a_deleted_guest_of_the_same_name(pair: Pair) -> None:
    existing(pair)
    for flag in ("stopped", "unfinished"):
        pair.node1.mark(f"words/{flag}/old", "yes 7")
    pair.define("old", state="absent", remove_disks=True)
    pair.apply()
    pair.define("old")
    pair.apply()
    assert [(pair.node1.state / f"words/{flag}/old").read_text() for flag in ("stopped", "unfinished")] == [
        "no 8\n"
    ] * 2


def test_guest_created_for_a_restore_stays_stopped(pair: Pair) -> None:
    for flag in ("stopped", "unfinished"):
        pair.node1.mark(f"words/{flag}/clone", "yes 7")
    pair.define("clone")
    assert pair.run().lines == ["clone: created"]
    assert (pair.node1.state / "words/stopped/clone").read_text() == "yes 7"


@pytest.mark.parametrize(("before", "after"), [
    ("0:2048 1:99999 10:8", "0:2048 1:6056 10:8"), ("0:4008", "0:8104 1:6056")])
def test_zeroed_space_is_recorded_as_equal_unless_space_before_it_was_never_compared(
        pair: Pair, before: str, after: str) -> None:
    grow_and_add(pair)
    pair.node1.mark("past/compare.once/old", f"1700000000 {before}")
    pair.apply()
    assert (pair.node1.state / "past/compare.once/old").read_text().partition(" ")[2] == f"{after}\n"


def test_renamed_guest_remembers_that_its_store_refuses_deletions(pair: Pair) -> None:
    existing(pair)
    pair.node1.mark("past/prune.refused/old", "1700000000 yes")
    pair.undefine("old")
    pair.define("new", was="old")
    pair.apply()
    assert (pair.node1.state / "past/prune.refused/new").read_text() == "1700000000 yes"


def test_new_disk_is_not_attached_under_a_guest_with_several_volumes_and_the_others_continue(pair: Pair) -> None:
    pair.define("old", tpm=True)
    pair.apply()
    pair.node1.start("old")
    pair.node1.diskless.add("old")
    pair.node1.ids["/dev/vg0/old"] = FRESH
    pair.define("new")
    (error,) = pair.run().errors
    assert "first type: kc-migrate old --to node2" in error
    assert "old" in pair.node1.diskless and pair.node1.conf("new")


def test_disk_is_not_connected_to_a_peer_that_may_have_an_old_instance(pair: Pair) -> None:
    pair.define("old")
    pair.apply()
    pair.cable = False
    pair.node1.mark("takeover/old")
    pair.node1.detach("old")
    (error,) = pair.run().errors
    assert "must stay disconnected" in error and "old" not in pair.node1.up


def test_copy_on_a_raid_with_only_its_dropped_member_is_not_attached(pair: Pair) -> None:
    pair.define("old")
    pair.apply()
    pair.node1.detach("old")
    pair.node1.mark("raid/old", "0a1b2c3d/0")
    for name, text in (("uuid", "0a1b2c3d"), ("dev-sdb/state", "in_sync"), ("dev-sdb/slot", "1")):
        put(pair.node1.file(f"/sys/class/block/md0/md/{name}"), text)
    pair.broken["drbdadm sh-ll-dev"] = Completed(0, "/dev/md0\n", "")
    (error,) = pair.run().errors
    assert "its disk on node1 has old data" in error and "old" not in pair.node1.up


def test_members_of_a_raid_are_forgotten_with_the_guests_disks(pair: Pair) -> None:
    remove(pair)
    pair.node1.mark("raid/old", "0a1b2c3d/0")
    pair.apply()
    assert not (pair.node1.state / "raid/old").exists()


def test_members_of_a_raid_follow_a_rename_and_do_not_apply_to_a_new_guest(pair: Pair) -> None:
    pair.node1.mark("raid/old", "0a1b2c3d/0")
    pair.define("old")
    pair.apply()
    assert not (pair.node1.state / "raid/old").exists()
    pair.node1.mark("raid/old", "0a1b2c3d/0")
    pair.undefine("old")
    pair.define("new", was="old")
    pair.broken["drbdadm sh-ll-dev"] = Completed(0, "/dev/vg0/old\n", "")
    pair.apply()
    assert (pair.node1.state / "raid/new").exists() and not (pair.node1.state / "raid/old").exists()
