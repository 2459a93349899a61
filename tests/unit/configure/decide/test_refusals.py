"""What the nodes cannot take is refused before anything is changed."""

from __future__ import annotations

import os
from typing import Any
from unittest import mock

import pytest

from kisscluster.base.config import derived_mac
from kisscluster.base.run import Completed
from kisscluster.configure.decide import reserved
from kisscluster.configure.decide.refusals import lack_of_room
from kisscluster.hypervisor.hardware import identity
from tests.cli.node import put
from tests.unit.configure.model import MIB, WRITTEN, Pair

MAC = derived_mac("web1", 0)


@pytest.fixture
def web(pair: Pair) -> Pair:
    pair.define("web1", disks=["2M"])
    pair.apply()
    return pair


@pytest.mark.parametrize(
    ("keys", "why"),
    [
        ({"mac": MAC}, f"key mac, value '{MAC}': expected an address of its own, not that of web1"),
        (
            {"identity": identity("web1")},
            f"key identity, value '{identity('web1')}': expected a UUID of its own, not that of web1",
        ),
        ({"hardware": 7}, "key hardware, value 7: expected one that node2 has: 1, 2, 4, 6"),
        (
            {"disks": ["98M"]},
            "key disks, value ['98M']: node1: volume group vg0 has 97 MiB left, but 99 MiB are needed",
        ),
        ({"pool": "/dev/vg0/thin"}, "key pool, value '/dev/vg0/thin': node1: no volume group vg0/thin"),
        ({"pool": "/etc/", "disks": ["900T"]}, "key disks, value ['900T']: node1: /etc has "),
        ({"pool": "/none"}, "key pool, value '/none': node1: no directory /none"),
        ({"pool": "/etc", "disks": ["900T"]}, "key disks, value ['900T']: node1: /etc has "),
        ({"iso": "/none.iso"}, "key iso, value '/none.iso': no such file on node1, its home node"),
        (
            {"import": "/none.raw", "node": "node2"},
            "key import, value '/none.raw': no such file on node2, its home node",
        ),
        *(
            ({key: value}, f"key {key}, no value: expected a file's absolute path")
            for key in ("import", "nvram", "tpm_state")
            for value in (None, "")
        ),
    ],
)
def test_new_guest_is_refused_for_a_duplicate_mac_or_uuid_or_for_something_that_a_node_lacks(
        web: Pair, keys: dict[str, Any], why: str) -> None:
    web.node2.qemu = 7
    web.define("shop", **keys)
    assert web.refusal().startswith(f"vm/shop.yml: {why}") and "shop" not in web.numbers()


@pytest.mark.parametrize(("keys", "lacks_room"), [({"disks": ["98M"]}, True), ({"pool": "/dev/vg0/thin"}, True),
                                                  ({"iso": "/none.iso"}, False)])
def test_restore_recognises_a_refusal_for_lack_of_room(web: Pair, keys: dict[str, Any], lacks_room: bool) -> None:
    web.define("shop", **keys)
    line = web.refusal().splitlines()[0]
    assert lack_of_room(line) == (("shop", line[line.index("node1: "):]) if lacks_room else None)


def test_import_of_an_image_larger_than_its_disk_is_refused(pair: Pair) -> None:
    pair.define("shop", **{"import": pair.image("large", 2 * MIB)})
    assert (
        pair.refusal()
        == f"vm/shop.yml: key disks, value ['1M']: {pair.base}/large.raw has 2 MiB, but its disk only 1 MiB"
    )


def test_second_guest_with_the_same_vnc_display_is_refused(pair: Pair) -> None:
    for name, vnc in (("a", "127.0.0.1:1"), ("b", "0.0.0.0:1,password=on"), ("c", "socket"), ("d", "socket")):
        pair.define(name, vnc=vnc)
    assert pair.run().errors == [
        "vm/b.yml: key vnc, value '0.0.0.0:1,password=on': expected a display of its own, not that of a"
    ]


@pytest.mark.parametrize("name", ["compare", "kc-drill"])
def test_name_that_kisscluster_uses_is_refused_only_for_a_guest_that_does_not_have_it_yet(web: Pair, name: str) -> None:
    refusal = f"vm/{name}.yml: expected another name: {name} is reserved by KISScluster"
    web.define(name, disks=["2M"])
    assert web.refusal().endswith(refusal)
    web.undefine("web1")
    web.define(name, was="web1", disks=["2M"])
    assert web.refusal().endswith(refusal)

    with mock.patch.object(reserved, "OWN", frozenset()):  # as an earlier release did
        web.apply()
    web.define(name, disks=["2M"], cpus=2)
    assert web.apply()


def test_mac_address_stays_reserved_for_a_guest_whose_change_was_refused(web: Pair) -> None:
    web.define("web1", disks=["1M"], mac="02:00:00:00:00:01")
    web.define("shop", mac=MAC)
    assert web.refusal().splitlines()[1:] == [
        "vm/web1.yml: key disks, value ['1M']: node2: a disk is never made smaller: expected its earlier size; "
        "with DRBD's meta-data it has 3M",
        f"vm/shop.yml: key mac, value '{MAC}': expected an address of its own, not that of web1",
    ]


def test_guest_that_already_shares_a_uuid_with_another_can_still_be_reconfigured(web: Pair) -> None:
    """A licence may need it."""
    web.define("twin", mac="02:00:00:00:00:01")
    web.apply()
    for node in web.nodes:
        (node.etc / "vm/twin.conf").write_text(node.conf("twin") + "identity = web1\n")
    web.define("twin", mac="02:00:00:00:00:01", identity="web1", order=7)
    assert web.apply() == ["twin: order 50 -> 7"]


def test_new_disk_is_refused_if_the_nodes_have_different_sector_sizes(web: Pair) -> None:
    for node, size in zip(web.nodes, (512, 4096), strict=True):
        disk = node.file("/sys/devices/sdb")
        (disk / "queue").mkdir(parents=True)
        (disk / "queue/logical_block_size").write_text(f"{size}\n")
        (disk / "sdb1").mkdir()
        node.file("/sys/class/block").mkdir(parents=True, exist_ok=True)
        node.file("/sys/class/block/sdb1").symlink_to(disk / "sdb1")
    web.define("shop")
    web.define("web1", disks=["2M"], order=7)
    done = web.run()
    assert "same sector size, but /dev/vg0/shop would have 512 bytes on node1 and 4096 bytes on node2" in done.errors[0]
    assert done.lines == ["web1: order 50 -> 7"]


def test_disk_space_of_a_guest_deleted_in_the_same_run_is_available_to_a_new_one(web: Pair) -> None:
    web.node1.free = web.node2.free = 10 * MIB
    web.define("shop", disks=["8M"])
    web.define("web1", state="absent")
    assert "7 MiB left" in web.run().errors[0]
    web.define("web1", state="absent", remove_disks=True)
    assert web.apply() == ["shop: created", "web1: /dev/vg0/web1 deleted"]


def test_refused_guest_does_not_count_against_the_free_disk_space_for_others(pair: Pair) -> None:
    pair.node1.free = pair.node2.free = 10 * MIB
    pair.define("a", disks=["6M"], iso="/none")
    pair.define("b", disks=["6M", "6M"])
    pair.define("c", disks=["6M"])
    assert pair.run().refused == ["vm/a.yml", "vm/b.yml"]


def test_thin_volume_can_grow_although_its_volume_group_is_full(web: Pair) -> None:
    for node in web.nodes:
        node.thin.add("/dev/vg0/web1")
        node.free = 0
    web.define("web1", disks=["9M"])
    assert "disk 0 grown to 9M" in web.apply()[0]


def test_existing_logical_volume_is_used_for_a_new_guest_only_if_it_has_our_lvm_tag(pair: Pair) -> None:
    pair.node2.volume("/dev/vg0/shop", 2 * MIB)
    pair.define("shop", **{"import": (image := pair.image("shop"))})
    assert pair.refusal().endswith("To use it regardless of its content: lvchange --addtag kisscluster /dev/vg0/shop")
    pair.node2.tags["/dev/vg0/shop"] = "kisscluster"
    pair.apply()
    assert pair.holds("/dev/vg0/shop", image)


def test_disk_whose_drbd_metadata_cannot_be_read_is_not_taken_for_an_empty_one(web: Pair) -> None:
    web.node2.detach("web1")
    web.broken["drbdadm get-gi"] = web.broken["drbdadm dump-md"] = Completed(20, "", "Input/output error")
    assert web.refusal().endswith("node2: /dev/vg0/web1: drbdadm: Input/output error")


@pytest.mark.parametrize(
    ("keys", "why"),
    [
        ({"disks": ["2M", "1M"]}, "web1 runs on node2, and must be stopped for this change: kc-vm-stop web1"),
        (
            {"state": "absent"},
            "key state, value 'absent': web1 runs on node2, and must be stopped for this change: kc-vm-stop web1",
        ),
    ],
)
def test_adding_a_disk_and_removing_a_guest_need_a_stopped_guest(web: Pair, keys: dict[str, Any], why: str) -> None:
    web.node2.start("web1")
    web.define("web1", **keys)
    assert web.refusal().endswith(why)


def test_renaming_only_a_guests_definition_file_is_refused_with_advice_on_how_to_rename_the_guest(web: Pair) -> None:
    web.undefine("web1")
    web.define("shop", disks=["2M"])
    assert web.refusal().endswith("add was: web1 to rename it, or restore vm/web1.yml to have both guests")
    assert not web.run().lines
    web.define("shop", cpus=2, identity="web1")
    assert web.refusal().endswith("web1 has no definition: if you renamed it, add this to its new file: was: web1")
    web.define("shop", cpus=2)
    assert web.apply()[0].startswith("web1 has no definition, and is left as it is")


@pytest.mark.parametrize(
    ("mark", "why"),
    [
        ("ahead/web1", "until both copies of its disks are in sync"),
        ("split-brain/web1", "until both copies"),
        ("words/unfinished/web1", "while its disks are half written"),
        ("", "web1 runs on node2, and must be stopped"),
    ],
)
def test_rename_is_refused_while_the_guest_runs_or_its_disks_are_out_of_sync_or_half_written(
        web: Pair, mark: str, why: str) -> None:
    if mark:
        web.node2.mark(mark, "yes 7")
    else:
        web.node2.start("web1")
    web.undefine("web1")
    web.define("shop", was="web1", disks=["2M"])
    assert why in web.refusal()


@pytest.fixture
def interrupted(pair: Pair) -> Pair:
    """The copy to the guest `shop` has failed."""
    pair.define("shop", **{"import": pair.image("shop")})
    pair.broken["sh"] = Completed(1, "", "Input/output error")
    assert pair.run().errors == ["vm/shop.yml: node1: Input/output error"]
    pair.broken.clear()
    return pair


@pytest.mark.parametrize("retired", [False, True])
def test_guest_with_a_half_imported_image_is_refused_without_that_image_and_cannot_be_renamed(
        interrupted: Pair, retired: bool) -> None:
    if retired:
        interrupted.define("shop", state="absent")
        interrupted.apply()
    interrupted.define("shop")
    assert interrupted.refusal().startswith("vm/shop.yml: its disks may hold only part of an image: name the image")
    assert not interrupted.run(nodes=["node1"]).rounds
    interrupted.undefine("shop")
    interrupted.define("other", was="shop", **{"import": interrupted.image("shop")})
    assert "shop cannot be renamed while its disks are half written" in interrupted.refusal()


def test_interrupted_import_is_not_repeated_onto_a_hand_made_disk(interrupted: Pair) -> None:
    interrupted.node2.tags["/dev/vg0/shop"] = ""
    assert "its disks may hold only part of an image" in interrupted.refusal()


def test_guest_renamed_to_the_name_of_an_interrupted_import_is_not_overwritten(web: Pair) -> None:
    web.define("web1", state="absent")
    web.apply()
    web.undefine("web1")
    web.node2.mark("import.shop")
    web.define("shop", was="web1", disks=["2M"], **{"import": web.image("shop")})
    assert web.refusal().endswith("If they are whole, remove /var/lib/kisscluster/import.shop on both nodes")


def test_interrupted_import_stays_on_record_if_removing_the_guest_does_not_find_its_disks(interrupted: Pair) -> None:
    interrupted.define("shop", state="absent")
    interrupted.apply()
    (interrupted.folder / "numbers.yml").unlink()
    interrupted.define("shop", state="absent", remove_disks=True)
    interrupted.apply()
    interrupted.define("shop")
    assert "only part of an image" in interrupted.refusal()


def test_deleting_a_guests_disks_again_is_refused_if_a_foreign_volume_now_has_the_same_name(web: Pair) -> None:
    web.define("web1", state="absent", remove_disks=True)
    web.apply()
    web.node2.volume("/dev/vg0/web1", MIB)
    assert "nothing is deleted" in web.refusal()
    web.define("web1", state="absent", remove_disks=2)
    assert web.refusal().endswith("/dev/vg0/web1 on node2 is not this guest's disk")


@pytest.mark.parametrize("lost", [0, 1])
def test_interrupted_import_is_repeated_even_if_only_one_node_has_recorded_it(interrupted: Pair, lost: int) -> None:
    (interrupted.nodes[lost].state / "import.shop").unlink()
    interrupted.apply()
    assert interrupted.holds("/dev/vg0/shop", interrupted.image("shop"))


def test_guest_defined_again_reuses_its_old_disks_and_refuses_to_import_over_them(pair: Pair) -> None:
    pair.define("shop", **{"import": (first := pair.image("first"))})
    pair.apply()
    pair.define("shop", state="absent")
    assert pair.apply() == ["shop: removed, its disks are kept"]
    pair.define("shop", **{"import": pair.image("second")})
    assert "its disks exist, and are never overwritten: remove the key, or first apply state: absent" in pair.refusal()
    pair.define("shop", **{"import": first})
    assert pair.apply() == ["shop: created on its existing disks"] and "qemu-img" not in "".join(pair.node1.calls)
    assert pair.holds("/dev/vg0/shop", first) and pair.node1.ids["/dev/vg0/shop"] == WRITTEN


def test_import_is_refused_and_not_ignored_if_an_interrupted_run_already_made_the_disks(pair: Pair) -> None:
    pair.define("shop")
    pair.apply()
    for node in pair.nodes:
        (node.etc / "vm/shop.conf").unlink()
    pair.define("shop", **{"import": pair.image("shop")})
    assert "its disks exist, and are never overwritten" in pair.refusal()


def test_import_setting_of_an_existing_guest_is_ignored_with_a_warning_in_every_run(web: Pair) -> None:
    web.define("web1", disks=["2M"], **{"import": "/srv/a.img"})
    for _ in range(2):
        (note,) = web.run().notes
        assert note.startswith(
            "vm/web1.yml: key import, value '/srv/a.img': ignored, because web1 already has its disks"
        )
    web.define("web1", disks=["2M"])
    with (web.folder / "defaults.yml").open("a") as defaults:
        defaults.write("import: /srv/newer.img\n")
    assert web.run()[:4] == ([], [], [], []), "an image in the defaults is meant for new guests"


@pytest.mark.parametrize(
    "keys", [{"disks": ["9M"]}, {"disks": ["2M", "1M"]}, {"tpm": True}, {"state": "absent"}, {"was": "web1"}]
)
def test_change_that_would_end_a_snapshot_waits_for_its_deletion(web: Pair, keys: dict[str, Any]) -> None:
    put(snapshot := web.node2.run / "snapshot/web1", "0")
    web.undefine("web1")
    web.define("shop" if "was" in keys else "web1", **{"disks": ["2M"], **keys})
    for check in (True, False):
        run = web.run(check=check)
        assert not run.lines and f"key {next(iter(keys))}, " in run.errors[0]
        assert run.errors[0].endswith("on node2: kc-snapshot --delete web1")
    snapshot.unlink()
    assert web.apply()


def test_snapshot_prevents_no_other_change(web: Pair) -> None:
    put(web.node1.run / "snapshot/web1", "0")
    web.define("web1", disks=["2M"], cpus=3)
    assert "cpus" in web.apply()[0]


@pytest.mark.clock(None)
def test_new_image_at_the_same_path_is_reported_with_the_way_to_import_again(pair: Pair) -> None:
    image = pair.image("shop")
    pair.define("shop", **{"import": image})
    pair.apply()
    assert not pair.run().notes
    pair.image("shop", MIB // 2)
    os.utime(image, (0, 0))  # as tar or rsync leave it
    [note] = pair.run().notes
    assert "disk 0 was imported before, and keeps its data" in note and "`remove_disks: true`" in note


@pytest.mark.parametrize(("disks", "errors"), [("1M 5M 2M", 1), ("1M 2M 2M", 0), ("1M 5M 3M", 0), ("2M 2M", 0)])
def test_only_a_disk_inserted_before_another_is_refused(pair: Pair, disks: str, errors: int) -> None:
    pair.define("db", disks=["1M", "2M"])
    pair.apply()
    pair.define("db", disks=disks.split())
    done = pair.run()
    assert ["disk 1 would grow" in line for line in done.errors] == [True] * errors and bool(done.rounds) != errors
