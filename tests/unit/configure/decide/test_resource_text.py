"""DRBD resources: the playbook's own are rewritten, and hand-written ones lose nothing."""

from __future__ import annotations

import pytest

from kisscluster.cluster.decide.drbd_config import may_trim, options
from kisscluster.configure.decide import resource_text
from kisscluster.configure.decide.facts import Resource
from tests.lint.project import ROOT
from tests.unit.configure.model import FRESH, MIB, WRITTEN, Died, Node, Pair
from tests.unit.configure.planned import STORAGE

FILE, DISK = "/etc/drbd.d/web1.res", "/dev/vg0/web1"
BY_HAND = """resource web1 {{
  protocol C;
  disk {{ {more}fencing resource-and-stonith; on-io-error detach; }}
  volume 0 {{ device minor 30; disk /dev/vg0/web1; meta-disk {meta}; }}
  on node1 {{ address 10.0.0.1:7830; }}
  on node2 {{ address 10.0.0.2:7830; }}
}}
"""
PLAIN, TUNED = (BY_HAND.format(more=more, meta="internal") for more in ("", "al-extents 257; "))


def test_resource_file_of_an_earlier_release_is_recognised_as_generated() -> None:
    released = (ROOT / "tests/released/samples/web1.res").read_text()
    assert resource_text.is_ours("web1", Resource(0, [], FILE, f"# a comment\n{released}"))
    assert not resource_text.is_ours(
        "web1", Resource(0, [], FILE, released.replace("disk {", "disk { al-extents 257;"))
    )
    assert not resource_text.is_ours("web1", Resource(0, [], "/etc/drbd.conf", released))


@pytest.mark.parametrize(
    ("text", "lost"),
    [
        (PLAIN, []),
        (
            BY_HAND.format(more="al-extents 257; ", meta="/dev/vg0/meta"),
            ["disk al-extents 257", "meta-disk /dev/vg0/meta"],
        ),
        (PLAIN.replace("volume 0 {", "volume 0 { disk { disk-flushes no; }"), ["disk disk-flushes no"]),
        (PLAIN + PLAIN.replace("web1", "web2"), ["resource web2"]),
        (PLAIN.replace("10.0.0.2", "10.0.1.2"), ["address 10.0.1.2:7830"]),
        ('resource web1 { handlers { fence-peer "/bin/mine; #1"; } }', ["handlers fence-peer /bin/mine; #1"]),
    ],
)
def test_settings_that_rewriting_a_hand_written_drbd_resource_would_lose_are_listed(text: str, lost: list[str]) -> None:
    found = Resource(0, [], FILE, text)
    assert not resource_text.is_ours("web1", found) and resource_text.beyond("web1", found, STORAGE) == lost


def test_both_nodes_get_the_same_drbd_file_which_allows_trim_only_on_thin_volumes(pair: Pair) -> None:
    pair.define("web1", disks=["1M", "1M"])
    pair.apply()
    pair.node2.thin.add(f"{DISK}.1")
    assert pair.apply() == ["web1: DRBD resource rewritten on node1, DRBD resource rewritten on node2"]
    (text,) = {node.file(FILE).read_text() for node in pair.nodes}
    assert [may_trim(options(text), "web1", node, volume) for node in STORAGE for volume in "01"] == [False] * 3 + [
        True
    ]
    assert not pair.run().rounds and not pair.run(nodes=["node1"]).rounds, "a node that is away keeps its thin volumes"


def by_hand(pair: Pair, text: str, identifier: int = WRITTEN) -> None:
    for node in pair.nodes:
        node.volume(DISK, 3 * MIB)
        node.ids[DISK] = identifier
        node.file(FILE).write_text(text)
    for node in pair.nodes:
        node.attach("web1")
    pair.define("web1", disks=["2M"])


@pytest.mark.parametrize("identifier", [WRITTEN, FRESH])
def test_hand_written_drbd_resource_is_adopted_unchanged(pair: Pair, identifier: int) -> None:
    by_hand(pair, TUNED, identifier)
    assert pair.apply() == ["web1: created on its existing disks"] and pair.numbers()["web1"]["port"] == 7830
    assert all(node.file(FILE).read_text() == TUNED and node.ids[DISK] == identifier for node in pair.nodes)


def test_hand_written_drbd_resource_is_rewritten_only_if_no_setting_is_lost(pair: Pair) -> None:
    by_hand(pair, TUNED)
    pair.apply()
    pair.define("web1", disks=["2M"], firmware="uefi")
    assert pair.refusal() == (
        f"vm/web1.yml: key firmware, value 'uefi': {FILE} has settings that kc-configure does "
        "not know (disk al-extents 257): add the new volume to that file, on both nodes"
    )
    pair.undefine("web1")
    pair.define("shop", disks=["2M"], was="web1")
    assert pair.refusal().endswith("this guest cannot be renamed")
    for node in pair.nodes:
        node.file(FILE).write_text(PLAIN)
    assert pair.apply() == ["shop: renamed from web1, stays stopped until: kc-vm-start shop"]


def test_volume_that_was_added_to_a_hand_written_drbd_resource_needs_a_stopped_guest(pair: Pair) -> None:
    by_hand(pair, TUNED)
    pair.apply()
    pair.node1.start("web1")
    more = f"volume 1 {{ device minor 31; disk {DISK}.1; meta-disk internal; }} on node1"
    for node in pair.nodes:
        node.volume(f"{DISK}.1", 2 * MIB)
        node.ids[f"{DISK}.1"] = FRESH
        node.file(FILE).write_text(TUNED.replace("on node1", more))
    pair.define("web1", disks=["2M", "1M"])
    assert "web1 runs on node1, and must be stopped for this change" in pair.refusal()
    pair.node1.stop("web1")
    pair.apply()
    assert [len(node.up["web1"]) for node in pair.nodes] == [2, 2]


def test_interrupted_rewrite_of_a_drbd_resource_is_finished_by_the_next_run(pair: Pair) -> None:
    by_hand(pair, PLAIN)
    pair.apply()
    pair.define("web1", disks=["2M", "1M"])
    pair.before_change = die_on_node2
    assert pair.run().errors
    pair.before_change = lambda node, what: None
    assert pair.apply() == ["web1: new empty disk 1"] and FRESH not in pair.node1.ids.values()


def die_on_node2(node: Node, what: str) -> None:
    if node.name == "node2":
        raise Died


@pytest.mark.parametrize("number", [2, 102])
def test_drbd_resource_with_a_gap_in_its_volume_numbers_blocks_only_its_own_guest(pair: Pair, number: int) -> None:
    by_hand(pair, PLAIN)
    more = f"volume {number} {{ device minor 31; disk /dev/vg0/more; meta-disk internal; }} on node1"
    pair.node1.file(FILE).write_text(PLAIN.replace("on node1", more))
    pair.define("other")
    done = pair.run()
    assert done.errors == ["vm/web1.yml: its DRBD resource: expected volumes from 0 on, and `on node1`"]
    assert pair.node1.conf("other")


def test_configure_asks_to_copy_a_hand_written_drbd_resource_that_a_new_node_lacks(pair: Pair) -> None:
    by_hand(pair, TUNED)
    pair.node2.detach("web1")
    pair.node2.lose(DISK)
    pair.node2.file(FILE).unlink()
    assert pair.refusal().startswith(f"vm/web1.yml: {FILE} is missing on node2: copy it from the other node")


def test_configure_refuses_to_import_onto_a_hand_made_disk_or_to_create_its_drbd_metadata(pair: Pair) -> None:
    by_hand(pair, PLAIN, FRESH)
    pair.define("web1", disks=["2M"], **{"import": pair.image("image")})
    assert "its disks exist, and are never overwritten" in pair.refusal()
    pair.define("web1", disks=["2M"])
    pair.node2.detach("web1")
    del pair.node2.ids[DISK]
    assert pair.refusal().endswith(f"node2: DRBD finds no meta-data on {DISK}: drbdadm create-md web1/0")


@pytest.mark.parametrize("text", [PLAIN.replace("internal", "/dev/vg0/meta"), PLAIN], ids=["external", "partition"])
def test_configure_refuses_to_enlarge_or_delete_a_partition_or_to_enlarge_a_disk_with_external_metadata(
        pair: Pair, text: str) -> None:
    by_hand(pair, text)
    for node in pair.nodes if text == PLAIN else ():
        del node.tags[DISK]
    pair.define("web1", disks=["4M"])
    assert pair.refusal().endswith(f"node2: expected at most the 3 MiB of {DISK}: enlarge that device by hand")
    pair.define("web1", state="absent", remove_disks=True)
    assert text != PLAIN or pair.refusal().endswith("is not a logical volume: remove it by hand")


def test_hand_written_drbd_resource_file_is_saved_when_its_guest_is_removed(pair: Pair) -> None:
    by_hand(pair, TUNED)
    pair.define("web1", state="absent")
    pair.apply()
    assert pair.node2.file(f"{FILE}.removed").read_text() == TUNED and not pair.node2.file(FILE).exists()
