"""`import` fills a disk that an existing guest gains. The guest never sees a part of it, and no used disk is filled."""

from pathlib import Path

import pytest

from kisscluster.base.run import Completed
from tests.lab.playbook import kind
from tests.unit.configure.model import MIB, OLD, Died, Pair

FIRST, ADDED, FLAG = "/dev/vg0/mail", "/dev/vg0/mail.1", "words/unfinished/mail"


@pytest.fixture
def pair(tmp_path: Path) -> Pair:
    """mail has one disk, from an image that is gone."""
    pair = Pair(tmp_path)
    pair.define("mail", **{"import": pair.image("system")})
    pair.apply()
    (tmp_path / "system.raw").rename(tmp_path / "saved")
    return pair


def add(pair: Pair, first: str = "none", **keys: object) -> str:
    image = pair.image("data")
    pair.define("mail", **{"disks": ["1M", "2M"], "import": [first, image], **keys})
    return image


def interrupt(pair: Pair) -> str:
    image = add(pair)
    pair.broken["sh -c"] = Completed(1, "", "interrupted")
    assert pair.run().errors and is_held(pair)
    pair.broken.clear()
    return image


def is_held(pair: Pair) -> bool:
    return any((one.state / FLAG).exists() and (one.state / FLAG).read_text().startswith("yes") for one in pair.nodes)


@pytest.mark.clock(None)
@pytest.mark.parametrize("first", ["none", pytest.param("system.raw", marks=pytest.mark.hours)])
def test_added_disk_is_filled_once_and_the_first_keeps_its_data(pair: Pair, first: str) -> None:
    image = add(pair, first if first == "none" else str(pair.base / first))
    assert pair.apply()[-1] == f"mail: new disk 1 from {image}" and not is_held(pair)
    assert pair.holds(ADDED, image) and pair.holds(FIRST, str(pair.base / "saved"))
    assert pair.run()[:4] == ([], [], [], [])
    pair.define("mail", disks=["1M", "2M"], **{"import": ["none", pair.image("other")]})
    done = pair.run()
    assert not done.rounds and "ignored, because mail already has its disks" in done.notes[0]


@pytest.mark.hours
def test_image_in_the_defaults_does_not_fill_an_added_disk(pair: Pair) -> None:
    with (pair.folder / "defaults.yml").open("a") as defaults:
        defaults.write(f"import: [/srv/system.raw, {pair.image('data')}]\n")
    pair.define("mail", disks=["1M", "2M"])
    assert pair.apply() == ["mail: new empty disk 1"]


@pytest.mark.hours
@pytest.mark.parametrize(("obstacle", "why"), [
    (lambda pair: pair.node2.start("mail"), "kc-vm-stop mail"),
    (lambda pair: pair.node1.mark(FLAG, "yes 1 node1 kc-restore /b"), "while a restore or rollback is unfinished"),
    (lambda pair: setattr(pair, "cable", False), "only while both copies are in sync"),
    (lambda pair: pair.node2.mark("met", "0.10"), "node1 has KISScluster 0.10, which would leave the added disk empty"),
    (lambda pair: pair.image("data", 3 * MIB), "has 3 MiB, but its disk only 2 MiB"),
    (lambda pair: (pair.base / "data.raw").unlink(), "no such file on node1"),
])
def test_disk_is_not_added_if_it_could_not_be_filled(pair: Pair, obstacle, why: str) -> None:
    add(pair)
    obstacle(pair)
    assert why in pair.refusal()


@pytest.mark.parametrize("rest", [[], pytest.param(["none"], marks=pytest.mark.hours)])
def test_disk_is_not_added_empty_while_its_image_has_another_place(pair: Pair, rest: list[str]) -> None:
    pair.define("mail", disks=["1M", "2M"], **{"import": [pair.image("data"), *rest]})
    assert "To fill the new disk 1, write [none, IMAGE]" in pair.refusal()


def test_half_filled_disk_needs_its_image_or_its_removal(pair: Pair) -> None:
    interrupt(pair)
    pair.define("mail", disks=["1M", "2M"])
    assert "disk 1 may hold only part of an image" in pair.refusal()
    assert not pair.run(nodes=["node1"]).rounds and is_held(pair)
    pair.define("mail", disks=["1M", "absent"])
    assert pair.apply() == ["mail: disk 1 removed"] and not is_held(pair)


@pytest.mark.hours
def test_used_disk_that_has_lost_its_meta_data_on_both_nodes_is_not_filled_again(pair: Pair) -> None:
    add(pair)
    pair.apply()
    for node in pair.nodes:
        node.detach("mail")
        del node.ids[ADDED]
    steps = {kind(step) for steps in pair.run(check=True).rounds for step in steps}
    assert "Attach" in steps and "CopyPiece" not in steps


@pytest.mark.hours
def test_import_continues_after_the_guest_was_retired_meanwhile(pair: Pair) -> None:
    interrupt(pair)
    pair.define("mail", state="absent")
    pair.apply()
    image = add(pair)
    pair.apply()
    assert pair.holds(ADDED, image) and not is_held(pair)


def test_disk_is_not_filled_once_the_guest_may_have_used_it(pair: Pair) -> None:
    """`kc-vm-start --unfinished` was typed on node1, and node2 has not heard of that."""
    image = interrupt(pair)
    copy = next(step for steps in pair.run(check=True).rounds for step in steps if kind(step) == "CopyPiece")
    pair.node1.mark(FLAG, "no 2")
    assert "disk 1 has come into use" in pair.ask("node1", "take", [copy])["errors"][0][1]
    pair.apply()
    assert not pair.holds(ADDED, image) and OLD not in pair.node1.file(ADDED).read_bytes()


@pytest.mark.parametrize("new", ["second", pytest.param("first", marks=pytest.mark.hours)])
def test_retired_guest_gets_no_image_beside_a_used_disk(pair: Pair, new: str) -> None:
    """After a failed copy, the mark of that import would let another image overwrite the used disk."""
    if new == "first":
        add(pair)
        pair.apply()
    pair.define("mail", state="absent")
    pair.apply()
    if new == "first":
        for node in pair.nodes:
            node.lose(FIRST)
        pair.define("mail", disks=["1M", "2M"], **{"import": pair.image("other")})
    else:
        add(pair)
    why = pair.refusal()
    assert "never overwritten" in why and ("first bring the guest back" in why) == (new == "second")


def remove(pair: Pair, entry: str) -> None:
    pair.define("mail", disks=["1M", "absent"], **{"import": ["none", entry]})
    pair.apply()
    for node in pair.nodes:
        node.lose(ADDED)


@pytest.mark.hours
def test_entry_that_is_left_from_a_removed_disk_fills_no_new_one(pair: Pair) -> None:
    image = add(pair)
    pair.apply()
    remove(pair, image)
    add(pair)
    assert pair.apply() == ["mail: new empty disk 1"]
    assert not any(any(node.device("mail", 1).read_bytes()) for node in pair.nodes)


@pytest.mark.hours
def test_image_that_is_named_anew_fills_a_removed_place_also_if_the_run_ends_before_its_first_step(pair: Pair) -> None:
    def die(*_: object) -> None:
        raise Died

    add(pair)
    pair.apply()
    remove(pair, "absent")
    image = add(pair)
    pair.before_change = die
    assert pair.run().errors and not is_held(pair) and pair.numbers()["mail"]["import"][1] == image
    pair.before_change = lambda *_: None
    pair.apply()
    assert pair.holds(ADDED, image)
    remove(pair, image)
    add(pair)
    assert pair.apply() == ["mail: new empty disk 1"]


@pytest.mark.hours
@pytest.mark.parametrize("name", ["mail", "new"])
def test_smaller_image_after_an_interruption_leaves_nothing_of_the_first(pair: Pair, name: str) -> None:
    disk = f"/dev/vg0/{name}.1"

    def die_after_the_copy(*_: object) -> None:
        if all(node.file(disk).exists() for node in pair.nodes) and pair.holds(disk, large):
            raise Died

    large = pair.image("large", 2 * MIB)
    pair.define(name, disks=["1M", "2M"], **{"import": ["none", large]})
    pair.before_change = die_after_the_copy
    assert pair.run().errors and is_held(pair) == (name == "mail") and pair.holds(disk, large)
    pair.before_change = lambda *_: None
    small = pair.image("small", MIB // 2)
    pair.define(name, disks=["1M", "2M"], **{"import": ["none", small]})
    pair.apply()
    assert pair.holds(disk, small) and not is_held(pair)
    assert not any(any(node.device(name, 1).read_bytes()[MIB // 2 :]) for node in pair.nodes)
