"""Which steps a change takes, and the line that reports it."""

from __future__ import annotations

import os
from collections.abc import Callable

import pytest

from kisscluster.base.run import Completed
from tests.lab.playbook import kind
from tests.unit.configure.model import FRESH, Node, Pair


@pytest.fixture
def web(pair: Pair) -> Pair:
    for name in ("web1", "web2"):
        pair.define(name, memory="2G")
    assert pair.apply() == ["web1: created", "web2: created"]
    pair.node1.start("web1")
    return pair


def test_unchanged_guests_cause_no_step_and_the_program_calls_do_not_grow_with_their_number(web: Pair) -> None:
    assert web.run()[:4] == ([], [], [], [])
    few = list(web.node1.calls)
    for number in range(10):
        web.define(f"more{number}")
    web.apply()
    assert not web.run().rounds and web.node1.calls == few


@pytest.mark.parametrize(
    ("name", "keys", "line"),
    [
        ("web1", {"memory": "4G"}, "web1: memory 2G -> 4G (waiting for the next start: memory)"),
        ("web1", {"cpus": 2, "order": 7}, "web1: cpus 1 -> 2, order 50 -> 7 (waiting for the next start: cpus)"),
        ("web2", {"memory": 4096, "cpus": 2}, "web2: memory 2G -> 4G, cpus 1 -> 2"),
        ("web1", {"node": "node2", "stop_timeout": 60}, "web1: home node node1 -> node2, stop_timeout 120 -> 60"),
        (
            "web2",
            {"extra": "-object secret,id=a,data=hidden", "vnc": "socket"},
            "web2: vnc unset -> socket, extra changed",
        ),
        ("web1", {"memory": 2048}, "web1: configuration rewritten"),
    ],
)
def test_changed_setting_only_rewrites_the_guest_configuration_and_is_reported_in_one_line(
        web: Pair, name: str, keys: dict[str, object], line: str) -> None:
    web.define(name, "", **{"memory": "2G", **keys})
    done = web.run()
    assert done.lines == [line] and [list(map(kind, steps)) for steps in done.rounds] == [["Define", "Define"]]


def test_configure_reports_added_and_enlarged_disks_in_the_guests_line(web: Pair) -> None:
    web.define("web2", memory="2G", disks=["2M", "2M"], tpm=True)
    assert web.apply() == ["web2: new empty disk 1, new empty TPM state, disk 0 grown to 2M, tpm no -> yes"]


def test_enlarged_disk_is_reported_even_if_its_drbd_device_was_already_large_enough(web: Pair) -> None:
    for node in web.nodes:
        os.truncate(node.device("web2", 0), 2 << 20)
    web.define("web2", memory="2G", disks=["2M"])
    assert web.apply() == ["web2: disk 0 grown to 2M"]


def test_check_mode_reports_the_changes_and_applies_none(web: Pair) -> None:
    before = web.numbers()
    web.define("web1", memory="4G", disks=["2M"])
    web.define("web3")
    assert web.run(check=True).lines == [
        "web1: disk 0 grown to 2M, memory 2G -> 4G (waiting for the next start: memory) (not applied: only a check)",
        "web3: created (not applied: only a check)",
    ]
    assert web.numbers() == before and "2G" in web.node1.conf("web1") and "web3" not in web.node1.up


def edit(node: Node, path: str, old: str, new: str) -> None:
    node.file(path).write_text(node.file(path).read_text().replace(old, new))


CONF, RESOURCE = "/etc/kisscluster/vm/web2.conf", "/etc/drbd.d/web2.res"


@pytest.mark.parametrize(
    ("spoil", "line"),
    [
        (lambda node: edit(node, CONF, "2G", "1G"), "memory 1G -> 2G on node2"),
        (lambda node: edit(node, CONF, "node =", "nonsense"), "configuration rewritten on node2"),
        (lambda node: node.file(CONF).unlink(), "added to node2"),
        (lambda node: edit(node, RESOURCE, " discard-zeroes-if-aligned no;", ""), "DRBD resource rewritten on node2"),
        (lambda node: node.file(RESOURCE).unlink(), "DRBD resource rewritten on node2"),
        (lambda node: node.detach("web2"), "DRBD resource brought up on node2"),
    ],
    ids=range(6),
)
def test_manual_change_on_one_node_is_noticed_and_repaired(web: Pair, spoil: Callable[[Node], None], line: str) -> None:
    spoil(web.node2)
    assert web.apply() == [f"web2: {line}"] and not web.run().rounds
    assert all(web.node1.file(path).read_text() == web.node2.file(path).read_text() for path in (CONF, RESOURCE))


def test_a_new_node_gets_the_guests_by_resync_and_needs_no_image(pair: Pair) -> None:
    pair.define("shop", node="node2", **{"import": (image := pair.image("shop"))})
    pair.apply()
    pair.node1.start("shop")
    pair.nodes[1] = pair.node2 = Node("node2", pair.base / "new", pair)
    pair.image("shop", 1024)
    rounds = pair.run(check=True).rounds  # node1 may die after any round, and then waits for node2 to start it
    assert [list(map(kind, steps)) for steps in rounds] == [["CreateDisk"], ["Attach", "Define"]]
    assert pair.apply() == ["shop: new copy on node2, DRBD fills it, added to node2"]
    assert pair.holds("/dev/vg0/shop", pair.image("shop")) and image not in "".join(pair.node2.calls)


def test_lost_disk_is_created_again_and_resynced_while_its_guest_runs(web: Pair) -> None:
    web.node1.lose("/dev/vg0/web1")
    web.node1.diskless.add("web1")
    assert web.apply() == ["web1: new copy on node1, DRBD fills it"] and web.node1.ids["/dev/vg0/web1"] != FRESH


def test_lost_disk_is_recreated_for_a_resync_and_not_as_blank_while_the_peer_is_unreachable(web: Pair) -> None:
    web.cable = False
    web.node1.detach("web2")
    web.node1.lose("/dev/vg0/web2")
    web.node1.mark("past/compare.once/web2", "1 0:8")
    assert web.apply(nodes=["node1"]) == ["web2: new copy on node1, DRBD fills it"]
    assert (web.node1.state / "past/compare.once/web2").read_text() == "1 0:8"


def test_reachable_peer_is_configured_even_if_it_is_marked_as_not_installed(pair: Pair) -> None:
    edit(pair.node1, "/etc/kisscluster/kisscluster.conf", "[nodes]", "missing = node2\n[nodes]")
    pair.define("a")
    pair.apply()
    assert "drbdadm new-current-uuid --clear-bitmap a/0" in pair.node1.calls


def test_changes_that_need_both_nodes_wait_while_one_is_unreachable_but_a_memory_change_is_applied(web: Pair) -> None:
    before = web.numbers()
    web.define("web1", memory="4G", disks=["2M", "1M"], firmware="uefi", tpm=False)
    web.define("web2", state="absent")
    web.define("web3")
    done = web.run(nodes=["node1"])
    assert done.lines == ["web1: memory 2G -> 4G (waiting for the next start: memory)"] and web.numbers() == before
    assert [note.partition(",")[0] for note in done.notes] == [f"web{n}: only node1 is reachable" for n in "123"]
    assert [kind(step) for (step,) in done.rounds] == ["Define"]


def test_volumes_allocated_by_a_failed_run_are_not_created_while_a_node_is_unreachable(web: Pair) -> None:
    """A failed run has allocated them. Created on one node, they would keep the guest from starting."""
    web.define("web2", memory="2G", disks=["1M", "1M"], tpm=True)
    web.broken["lvcreate"] = Completed(5, "", "broken")
    assert web.run().errors and "tpm" in web.numbers()["web2"]
    assert not web.run(nodes=["node1"]).rounds


def test_node_whose_peer_is_not_installed_yet_creates_and_imports_a_guest_alone(pair: Pair) -> None:
    edit(pair.node1, "/etc/kisscluster/kisscluster.conf", "[nodes]", "missing = node2\n[nodes]")
    pair.define("shop", node="node2", **{"import": pair.image("shop")})
    done = pair.run(nodes=["node1"])
    assert not done.errors and not done.notes and "kc-adjust --first-copy shop" in pair.node1.calls
    assert pair.node1.file("/dev/vg0/shop").read_bytes().startswith(b"shop") and pair.node1.conf("shop")
    assert not pair.run(nodes=["node1"]).rounds


def test_other_new_guests_start_before_an_image_is_imported(pair: Pair) -> None:
    pair.define("a", **{"import": pair.image("a")})
    pair.define("b")
    order = [(step["guest"], kind(step)) for steps in pair.run().rounds for step in steps]
    assert order.index(("b", "AwaitStart")) < order.index(("a", "CopyPiece"))


def test_command_to_boot_the_installation_cd_is_shown_only_for_a_guest_with_an_empty_disk(pair: Pair) -> None:
    iso = pair.image("cd")
    pair.define("new", iso=iso)
    assert pair.run().lines == [
        f"new: created, does not run yet: see kc-status; to boot the CD: kc-monitor new boot {iso}"
    ]
    pair.define("new", state="absent")
    pair.apply()
    pair.define("new", iso=iso)
    assert pair.apply() == ["new: created on its existing disks"] and FRESH not in pair.node1.ids.values()


def test_removal_of_a_guest_is_completed_on_the_node_that_still_has_it(web: Pair) -> None:
    web.node1.file(CONF).unlink()
    web.define("web2", state="absent")
    assert web.apply() == ["web2: removed, its disks are kept"] and not web.node2.conf("web2")
    assert not web.run().rounds
