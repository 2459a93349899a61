"""A pair in which one node could not hold all guests: kc-status, kc-check and kc-failover."""

from __future__ import annotations

import json
import subprocess

import pytest

from tests.cli.node import DEAD, FakeNode

GIB = 1024
RUNS, MIRRORS = (f"Connected {roles} UpToDate/UpToDate r" for roles in ("Primary/Secondary", "Secondary/Primary"))


def site(node: FakeNode, here: int, there: int | None, *guests: tuple[str, int, int]) -> None:
    """The nodes' MiB. web1, web2 and so on run at home; each has its home, its MiB and its order."""
    (node.base / "meminfo").write_text(f"MemTotal: {here << 10} kB\n")
    node.facts({"peer/local/memory": None if there is None else f"{there} 0"})
    for number, (home, memory, order) in enumerate(guests, 1):
        name, mine = f"web{number}", home == "node1"
        definition = f"node = {home}\nmemory = {memory}\ncpus = 1\nbridge = br0\norder = {order}\n"
        (node.etc / f"vm/{name}.conf").write_text(definition)
        node.drbd(name, RUNS if mine else MIRRORS)
        node.facts({f"local/running/{name}": ""} if mine else {f"peer/local/running/{name}": ""})
        node.facts({f"peer/drbd/{name}": MIRRORS if mine else RUNS})


def call(node: FakeNode, *words: str) -> subprocess.CompletedProcess[str]:
    return node.call(*words, KC_MEMINFO=str(node.base / "meminfo"))


def room(node: FakeNode) -> list[str]:
    problems = json.loads(call(node, "kc-status", "--json").stdout)["problems"]
    return [item["text"] for item in problems if item["topic"] == "room"]


def configure(node: FakeNode, line: str) -> None:
    file = node.etc / "kisscluster.conf"
    file.write_text(f"{line}\n{file.read_text()}")


def test_guests_that_fit_only_apart_are_a_warning_that_can_be_accepted(node: FakeNode) -> None:
    site(node, 64 * GIB, 64 * GIB, ("node1", 40 * GIB, 50), ("node2", 40 * GIB, 50))
    done = call(node, "kc-check")
    assert done.returncode == 1 and done.stdout.startswith("WARNING - node1 cannot hold all guests"), done.stdout
    first, second = room(node)
    assert "web2 would stay down" in first and second.startswith("node2 ") and "web1 would stay down" in second
    assert first.endswith("set accept_overcommit = yes in kisscluster.conf on both nodes")
    configure(node, "accept_overcommit = yes")
    assert (call(node, "kc-check").returncode, call(node, "kc-status").returncode) == (0, 0)
    assert [text.endswith("would stay down; accepted by accept_overcommit") for text in room(node)] == [True, True]


def test_the_smaller_node_is_named_with_the_guests_that_come_last(node: FakeNode) -> None:
    guests = ("node1", 16 * GIB, 90), ("node2", 16 * GIB, 99), ("node1", 16 * GIB, 10), ("node1", 2 * GIB, 95)
    site(node, 128 * GIB, 40 * GIB, *guests)
    (line,) = room(node)
    assert line.startswith("node2 cannot hold all guests") and "after a failover web1 would stay down" in line
    node.facts({"peer/local/memory": None, "memory": f"{40 * GIB} 0"})
    assert room(node) == [line], "also while the peer reboots"
    node.facts({"local/stopped/web1": "yes 1"})
    assert room(node) == []


@pytest.mark.parametrize("line", [None, "", "many", "-5 0", "0 0"])
def test_the_key_is_not_offered_at_once_if_the_peer_may_refuse_it(node: FakeNode, line: str | None) -> None:
    site(node, 64 * GIB, None, ("node1", 40 * GIB, 50), ("node2", 40 * GIB, 50))
    node.facts({"peer/local/memory": line})
    (text,) = room(node)
    assert text.startswith("node1 ") and text.endswith("once both have version 0.4 or later")


def test_tables_and_the_kernel_count_for_the_warning_but_keep_no_guest_down(node: FakeNode) -> None:
    """A node of 256 GiB shows 251.5. These guests leave it 2.5 GiB."""
    site(node, 257536, 512 * GIB, ("node1", 128 * GIB, 50), ("node2", 121 * GIB, 50))
    assert call(node, "kc-check").returncode == 1
    (line,) = room(node)
    assert "a failover starts them all" in line
    node.links(DEAD)
    node.drbd("web1", "WFConnection Primary/Unknown UpToDate/Outdated r")
    node.drbd("web2", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    node.facts({"even/web2": ""})
    call(node, "kc-failover")
    assert "start:web2" in (node.run / "plan").read_text()


def test_drbds_bitmap_counts(node: FakeNode) -> None:
    site(node, 16 * GIB, 16 * GIB, ("node1", 7700, 50), ("node2", 7700, 50))
    assert room(node) == []
    node.facts({"peer/local/memory": f"{16 * GIB} {20 << 20}"})
    (line,) = room(node)
    assert line.startswith(f"node2 cannot hold all guests: they need 15630 MiB, it has {16000 - 20 * 32} for them")


def test_the_rehearsal_reports_memory_and_disks_to_the_peer(node: FakeNode) -> None:
    site(node, 16 * GIB, None)
    node.volumes("web1", {0: 3 << 20, 1: 1 << 20}, 900)
    node.facts({"plan": "start:web1"})  # it then tries no QEMU
    call(node, "kc-rehearse")
    assert (node.run / "local/memory").read_text() == "16384 4\n"
