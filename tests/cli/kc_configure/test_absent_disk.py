"""A disk is removed by the word `absent`. Its volume stays, and the guest never gets its old data by mistake."""


import pytest

from tests.unit.configure.model import OLD, Died, Pair

THREE, TWO = ["1M", "1M", "1M"], ["1M", "absent", "1M"]
MIDDLE = "/dev/vg0/mail.1"


@pytest.fixture
def pair(tmp_path) -> Pair:
    return Pair(tmp_path)


@pytest.fixture
def mail(pair: Pair) -> list[str]:
    """Its images."""
    images = [pair.image(name) for name in ("first", "second", "third")]
    pair.define("mail", disks=THREE, **{"import": images})
    pair.apply()
    return images


def volumes(pair: Pair, name: str = "mail") -> list[list[int]]:
    return [list(node.up[name]) for node in pair.nodes]


def remove(pair: Pair) -> None:
    pair.define("mail", disks=TWO)
    assert pair.apply() == ["mail: disk 1 removed"]


def test_other_disks_keep_their_numbers_and_the_volume_stays_with_its_command(pair, mail):
    numbers = pair.numbers()
    remove(pair)
    numbers["mail"]["import"][1] = "none"  # its image has left the definition
    assert volumes(pair) == [[0, 2], [0, 2]] and pair.numbers() == numbers
    assert pair.holds(MIDDLE, mail[1]) and pair.holds("/dev/vg0/mail.2", mail[2])
    again = pair.run()
    assert not again.rounds and again.notes[0].endswith(f"type on node1 and node2: lvremove {MIDDLE}")
    for node in pair.nodes:
        node.lose(MIDDLE)
    assert not pair.run().notes


@pytest.mark.parametrize(("disks", "why"), [
    (["absent", "1M", "1M"], "the first disk cannot be removed"),
    (["1M", "1M"], "write absent in its place, as in [20G, absent, 100G]"),
    (["1M", "absent"], "write absent in its place"),
])
def test_wrong_list_is_refused(pair, mail, disks, why):
    pair.define("mail", disks=disks)
    assert why in pair.refusal()


@pytest.mark.parametrize(("obstacle", "why"), [
    (lambda node: node.start("mail"), "kc-vm-stop mail"),
    (lambda node: node.mark("words/unfinished/mail", "yes 1 node2 kc-restore mail"), "a restore or rollback"),
    (lambda node: node.mark("../run/snapshot/mail"), "kc-snapshot --delete mail"),
])
def test_guest_in_use_keeps_its_disk(pair, mail, obstacle, why):
    obstacle(pair.node2)
    pair.define("mail", disks=TWO)
    assert why in pair.refusal()


def test_guest_that_starts_during_the_run_keeps_its_disk(pair, mail):
    pair.define("mail", disks=TWO)
    pair.before_change = lambda node, what: pair.node2.start("mail")
    assert "have come into use" in pair.run().errors[-1] and volumes(pair) == [[0, 1, 2]] * 2


def test_removal_waits_for_the_peer(pair, mail):
    pair.define("mail", disks=TWO)
    done = pair.run(nodes=["node1"])
    assert not done.rounds and "wait for its peer" in done.notes[0]
    remove(pair)
    assert not pair.run(nodes=["node1"]).rounds


@pytest.mark.parametrize("meanwhile", ["nothing", "numbers lost", "retired", "deleted on one node"])
def test_size_in_that_place_is_refused_while_the_old_volume_exists(pair, mail, meanwhile):
    remove(pair)
    if meanwhile == "numbers lost":
        (pair.folder / "numbers.yml").unlink()
        pair.apply()
    elif meanwhile == "retired":
        pair.define("mail", state="absent")
        pair.apply()
    elif meanwhile == "deleted on one node":
        pair.node1.lose(MIDDLE)
    pair.define("mail", disks=THREE)
    assert f"node2: lvremove {MIDDLE}" in pair.refusal()


def test_size_in_that_place_gives_a_zeroed_disk_once_the_old_volume_is_gone(pair, mail):
    remove(pair)
    for node in pair.nodes:
        node.lose(MIDDLE)
    pair.define("mail", disks=["1M", "20M", "1M"])
    assert pair.apply() == ["mail: new empty disk 1"]
    assert volumes(pair) == [[0, 1, 2]] * 2 and not pair.run().rounds
    assert all(OLD not in node.file(MIDDLE).read_bytes() for node in pair.nodes)


def test_refusal_names_the_way_to_get_the_old_disk_back(pair, mail):
    remove(pair)
    pair.define("mail", disks=THREE)
    file = pair.refusal().partition("rm /var/lib/kisscluster/")[2].partition(";")[0]
    for node in pair.nodes:
        (node.state / file).unlink()
    pair.apply()
    assert volumes(pair) == [[0, 1, 2]] * 2 and pair.holds(MIDDLE, mail[1])


def test_interrupted_removal_can_be_taken_back(pair, mail):
    def die(node, what):
        if node is pair.node2 and what.endswith("mail.res"):
            raise Died

    pair.define("mail", disks=TWO)
    pair.before_change = die
    assert pair.run().errors and volumes(pair) == [[0, 2], [0, 1, 2]]
    pair.before_change = lambda node, what: None
    assert "wait for its peer" in pair.run(nodes=["node1"]).notes[0]
    pair.define("mail", disks=THREE)
    pair.apply()
    assert volumes(pair) == [[0, 1, 2]] * 2 and pair.holds(MIDDLE, mail[1])
    assert all((node.state / "words/unfinished/mail").read_text().startswith("no") for node in pair.nodes)


def test_last_place_stays_in_the_list_and_does_not_change_under_a_running_guest(pair, mail):
    pair.define("mail", disks=["1M", "1M", "Absent"])
    pair.apply()
    pair.define("mail", disks=["1M", "1M"])
    assert pair.refusal().endswith("as in [20G, absent, 100G]") and volumes(pair) == [[0, 1]] * 2
    pair.node1.start("mail")
    pair.define("mail", disks=["1M", "1M", "absent", "absent"])
    assert "kc-vm-stop mail" in pair.refusal()


def test_disk_of_cloud_init_is_removed(pair):
    image = pair.image("first")
    pair.define("new", disks=["1M", "1M"], **{"import": [image, {"cloud_init": {"ssh_keys": []}}]})
    pair.apply()
    pair.define("new", disks=["1M", "absent"])
    assert pair.apply() == ["new: disk 1 removed"] and volumes(pair, "new") == [[0], [0]]
    assert pair.holds("/dev/vg0/new", image)


def test_disk_is_removed_together_with_a_rename(pair, mail):
    pair.undefine("mail")
    pair.define("post", was="mail", disks=TWO)
    pair.apply()
    assert volumes(pair, "post") == [[0, 2]] * 2 and not pair.run().rounds


def test_deleted_guest_takes_its_absent_disk_along(pair, mail):
    remove(pair)
    pair.define("mail", state="absent", remove_disks=True)
    pair.apply()
    assert not pair.node1.tags and not pair.node2.tags


def test_new_guest_can_have_an_absent_disk_and_its_images_keep_their_places(pair):
    first, third = pair.image("first"), pair.image("third")
    pair.define("new", disks=TWO, **{"import": [first, third]})
    assert "disk 1 is absent: expected absent in its place" in pair.refusal()
    pair.define("new", disks=TWO, **{"import": [first, "absent", third]})
    pair.apply()
    assert pair.holds("/dev/vg0/new.2", third) and "/dev/vg0/new.1" not in pair.node1.tags
    pair.define("new", disks=THREE)
    assert pair.apply() == ["new: new empty disk 1"] and pair.holds("/dev/vg0/new.2", third)


def test_hand_written_resource_with_settings_of_its_own_needs_the_line_for_an_absent_disk(pair, mail):
    files = [node.file("/etc/drbd.d/mail.res") for node in pair.nodes]
    for file in files:
        file.write_text(file.read_text().replace("protocol C;", "protocol C; disk { al-extents 77; }"))
    pair.define("mail", disks=TWO)
    assert "`# volume 1 is absent`" in pair.refusal()
    for file in files:
        (line,) = [line for line in file.read_text().splitlines() if MIDDLE in line]
        file.write_text(file.read_text().replace(line, "# volume 1 is absent"))
    assert pair.apply() == ["mail: disk 1 removed"] and volumes(pair) == [[0, 2]] * 2


def test_changed_pool_gives_one_warning_with_the_recipe(pair, mail):
    pair.define("shop")
    pair.apply()
    with (pair.folder / "defaults.yml").open("a") as file:
        file.write("pool: vg1\n")
    done = pair.run()
    (warning,) = done.notes
    assert not done.rounds and warning.startswith("defaults.yml: key pool, value 'vg1': existing disks stay in vg0")
    assert warning.endswith("/replace.md")
