"""Ports, minors and paths: their allocation, their adoption, and renames."""

from __future__ import annotations

from typing import Any

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from kisscluster.configure.decide.facts import Resource, Volume
from tests.unit.configure.model import Pair
from tests.unit.configure.planned import WEB, empty_nodes, planned, refusal, request_for


def numbers_of(definitions: dict[str, Any], numbers: dict[str, Any] | None = None) -> Any:
    return yaml.safe_load(planned(definitions, numbers).numbers) or numbers


def test_first_guest_gets_the_first_drbd_port_and_minor() -> None:
    assert numbers_of({"web1": WEB}) == {
        "web1": {"port": 7790, "hardware": 12, "disks": [{"minor": 10, "path": "/dev/vg0/web1"}]}
    }


@settings(deadline=None, max_examples=30)
@given(
    st.lists(st.tuples(st.sampled_from("abcde"), st.integers(0, 4)), max_size=8),
    st.lists(st.integers(0, 8), max_size=3, unique=True),
)
def test_drbd_ports_and_minors_never_change_or_collide_as_guests_come_and_go(
        changes: list[tuple[str, int]], foreign: list[int]) -> None:
    """Guests come, get disks, go (0) and come again, beside foreign resources."""
    files: dict[str, Any] = {}
    numbers: dict[str, Any] = {}
    nodes = empty_nodes(request_for({}))
    nodes[1].resources = {f"x{n}": Resource(7788 + n, [Volume(1, 8 + n, f"/dev/sdb{n}")], "", "") for n in foreign}
    for name, disks in changes:
        had = len(numbers.get(name, {}).get("disks", []))
        files[name] = {**WEB, "disks": ["1G"] * max(disks, had)} if disks else {"state": "absent"}
        before, numbers = numbers, yaml.safe_load(planned(files, numbers, nodes).numbers) or numbers
        for known, record in before.items():
            assert numbers[known]["port"] == record["port"]
            assert numbers[known]["disks"][: len(record["disks"])] == record["disks"]
        ports = [record["port"] for record in numbers.values()] + [7788 + n for n in foreign]
        minors = [disk["minor"] for record in numbers.values() for disk in record["disks"]] + [8 + n for n in foreign]
        assert len(set(ports)) == len(ports) and len(set(minors)) == len(minors)


def test_firmware_and_tpm_have_volumes_of_their_own() -> None:
    files: dict[str, Any] = {"win": {**WEB, "firmware": "secureboot", "tpm": True}}
    first = numbers_of(files)
    assert [first["win"][key] for key in ("firmware", "tpm")] == [
        {"minor": 11, "path": "/dev/vg0/win.firmware"},
        {"minor": 12, "path": "/dev/vg0/win.tpm"},
    ]
    files["win"]["disks"] = ["20G", "1G"]
    assert numbers_of(files, first)["win"] == first["win"] | {
        "disks": [*first["win"]["disks"], {"minor": 13, "path": "/dev/vg0/win.1"}]
    }


def test_guest_with_an_invalid_definition_gets_no_drbd_port_or_minor() -> None:
    assert list(numbers_of({"a": {**WEB, "pool": "vg9"}, "b": WEB})) == ["b"]


def test_lost_file_of_allocated_ports_and_minors_is_rebuilt_from_the_nodes(pair: Pair) -> None:
    pair.define("a", tpm=True)
    pair.node2.qemu = 7
    pair.apply()
    before, pair.node2.qemu = pair.numbers(), 10
    (pair.folder / "numbers.yml").unlink()
    assert not pair.run().rounds and pair.numbers() == before and before["a"]["hardware"] == 11


@pytest.mark.parametrize("lines", ["", "no setting\n", 'extra = """\nhardware = 1\n"""\n'])
def test_lost_record_of_a_guests_virtual_hardware_version_is_rebuilt_from_its_hand_edited_conf_file(
        pair: Pair, lines: str) -> None:
    pair.define("a")
    pair.apply()
    for node in (pair.node1, pair.node2):
        node.file("/etc/kisscluster/vm/a.conf").write_text(f"{lines}  hardware='5'  # older\n")
    (pair.folder / "numbers.yml").unlink()
    pair.apply()
    assert pair.numbers()["a"]["hardware"] == 5


def test_guest_whose_drbd_port_differs_between_the_nodes_is_refused(pair: Pair) -> None:
    pair.define("a")
    pair.apply()
    file = pair.node2.file("/etc/drbd.d/a.res")
    file.write_text(file.read_text().replace("7790", "7901"))
    assert pair.refusal() == (
        "vm/a.yml: node2 has port 7901, minor 10 /dev/vg0/a; "
        "numbers.yml or the other node has port 7790, minor 10 /dev/vg0/a"
    )


@pytest.mark.parametrize(
    ("entry", "why"),
    [
        (None, "expected the name"),
        ({}, "key port, missing"),
        ({"port": 7790}, "key disks, missing"),
        ({"port": "7790", "disks": []}, "key port, value '7790'"),
        ({"port": 7790, "disks": [{"minor": 10}]}, "key disks"),
        ({"port": 7790, "disks": [], "firmware": 5}, "key firmware"),
        ({"port": 7790, "disks": [], "was": []}, "key was"),
    ],
)
def test_damaged_entry_in_the_file_of_allocated_ports_and_minors_stops_the_whole_run(
        pair: Pair, entry: object, why: str) -> None:
    pair.define("web1")
    for name in ("web1", "gone"):
        (pair.folder / "numbers.yml").write_text(yaml.safe_dump({name: entry}))
        line = pair.refusal()
        assert line.startswith(f"numbers.yml: {name}: ") and why in line and "from git" in line


def test_shorter_list_of_disks_is_refused(pair: Pair) -> None:
    pair.define("a", disks=["1M", "1M"])
    pair.apply()
    pair.define("a")
    assert pair.refusal().startswith("vm/a.yml: key disks: the guest has 2 disks, which are known by their place")
    pair.define("a", state="absent", remove_disks=True)
    pair.apply()
    pair.define("a")
    assert pair.refusal().endswith("delete the entry of a in numbers.yml")


def test_drbd_port_recorded_for_two_guests_blocks_only_the_second_guest() -> None:
    both = {**numbers_of({"mail": WEB}), **numbers_of({"shop": WEB})}
    made = planned({"mail": WEB, "shop": WEB}, both)
    assert made.errors == [
        "numbers.yml: mail and shop both have port 7790: delete the entry of shop, which then gets new numbers"
    ]
    assert made.refused == ["vm/shop.yml"] and {step.guest for step in made.rounds[0]} == {"mail"}


def test_new_guest_is_refused_if_its_name_differs_from_another_only_in_case() -> None:
    numbers = numbers_of({"web1": WEB})
    assert refusal({"web1": WEB, "WEB1": WEB}, numbers).startswith("vm/WEB1.yml: there is vm/web1.yml, too")
    both = {**numbers, "WEB1": {"port": 7791, "disks": [{"minor": 11, "path": "/dev/vg0/WEB1"}]}}
    assert not refusal({"web1": WEB, "WEB1": WEB}, both)


def move(pair: Pair, old: str, new: str) -> None:
    pair.undefine(old)
    pair.define(new, was=old)


@pytest.mark.parametrize("numbers_lost", [False, True])
def test_renamed_guest_keeps_its_disks_its_identity_and_the_record_of_its_last_disk_comparison(
        pair: Pair, numbers_lost: bool) -> None:
    pair.define("web1")
    pair.apply()
    before = pair.numbers()["web1"]
    pair.node1.mark("past/compare.once/web1", "1 0:8")
    if numbers_lost:
        (pair.folder / "numbers.yml").unlink()
    move(pair, "web1", "shop")
    assert pair.apply() == ["shop: renamed from web1, stays stopped until: kc-vm-start shop"]
    assert not pair.node1.conf("web1")
    assert pair.numbers() == {"shop": before | {"identity": "web1", "was": "web1"}}
    move(pair, "shop", "Shop-2")
    pair.apply()
    assert "identity = web1\n" in pair.node2.conf("Shop-2") and list(pair.node2.up) == ["Shop-2"]
    assert (pair.node1.state / "past/compare.once/Shop-2").read_text().strip() == "1 0:8"


def is_stopped(pair: Pair, name: str) -> bool:
    flags = [node.state / f"words/stopped/{name}" for node in pair.nodes]
    return all(flag.exists() and flag.read_text().startswith("yes") for flag in flags)


@pytest.mark.parametrize("flag", ["yes 1", "no 2"], ids=["stopped", "powered off"])
def test_renamed_guest_stays_stopped(pair: Pair, flag: str) -> None:
    pair.define("web1")
    pair.apply()
    for node in pair.nodes:
        node.mark("words/stopped/web1", flag)
    move(pair, "web1", "shop")
    pair.apply()
    assert is_stopped(pair, "shop") and not pair.run().rounds


def test_new_guest_starts_under_the_name_of_one_that_was_renamed_and_deleted(pair: Pair) -> None:
    pair.define("web1")
    pair.apply()
    move(pair, "web1", "shop")
    pair.apply()
    for keys in ({"state": "absent", "remove_disks": True}, {}):
        pair.define("shop", **keys)
        pair.apply()
    assert pair.node1.conf("shop") and not is_stopped(pair, "shop")


def test_restoring_the_old_definition_cancels_a_rename_that_has_not_reached_the_nodes(pair: Pair) -> None:
    pair.define("web1")
    pair.apply()
    before = pair.numbers()
    (pair.folder / "numbers.yml").write_text(
        yaml.safe_dump({"shop": before["web1"] | {"identity": "web1", "was": "web1"}})
    )
    assert not pair.run().rounds and pair.numbers() == before


def test_reusing_a_guests_old_name_after_a_rename_never_touches_the_renamed_guests_disks(pair: Pair) -> None:
    pair.define("a")
    pair.apply()
    move(pair, "a", "b")
    pair.apply()
    pair.define("b", state="absent")
    pair.apply()
    pair.undefine("b")
    pair.define("a", state="absent", remove_disks=True)
    assert not pair.apply()
    pair.define("a")
    assert pair.apply() == ["a: created (with another UUID than the earlier a)"]
    assert set(pair.node1.tags) == {"/dev/vg0/a", "/dev/vg0/a_2"}


def test_file_of_allocated_ports_and_minors_is_written_without_yaml_anchors(pair: Pair) -> None:
    """So each entry can be deleted alone."""
    with (pair.folder / "defaults.yml").open("a") as defaults:
        defaults.write(f"import: [{pair.image('image')}]\n")
    for name in "ab":
        pair.define(name)
    pair.apply()
    assert "&" not in (pair.folder / "numbers.yml").read_text()


def test_new_guest_gets_a_numbered_volume_name_if_a_renamed_guest_still_uses_the_default_name(pair: Pair) -> None:
    pair.define("web1", disks=["1M", "1M"])
    pair.apply()
    pair.undefine("web1")
    pair.define("shop", was="web1", disks=["1M", "1M"])
    pair.apply()
    pair.define("web1", identity="another")
    pair.define("web1.1")
    pair.apply()
    assert [pair.numbers()[name]["disks"][0]["path"] for name in ("shop", "web1", "web1.1")] == [
        "/dev/vg0/web1",
        "/dev/vg0/web1_2",
        "/dev/vg0/web1.1_2",
    ]


@pytest.mark.parametrize(
    ("files", "why"),
    [
        ({"shop": "web1", "web1": ""}, "web1.yml still exists"),
        ({"shop": "web9"}, "no guest of that name is known"),
        ({"db": "web1"}, "web1 cannot be renamed to db, because that name is or was in use"),
        ({"a": "db", "db": "a"}, "still exists"),
        ({"shop": "web1", "shop2": "web1"}, "shop2.yml: key was, value 'web1': no guest of that name"),
    ],
)
def test_rename_with_an_unknown_or_conflicting_old_name_is_refused(files: dict[str, str], why: str) -> None:
    wanted = {name: {**WEB, "was": was} if was else WEB for name, was in files.items()}
    assert why in refusal(wanted, numbers_of({"web1": WEB, "db": WEB}))


def test_new_guest_cannot_take_the_name_of_a_guest_that_is_being_renamed_in_the_same_run(pair: Pair) -> None:
    """A new guest would be taken for the old one."""
    pair.define("web1")
    pair.apply()
    pair.define("shop", was="web1")
    pair.define("web1", memory=32)
    for only in ((), ("web1",)):
        assert "vm/web1.yml: this name is in use until the guest is renamed to shop" in pair.refusal(*only)
