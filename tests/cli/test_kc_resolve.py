"""kc-resolve chooses a copy after a split brain, or accepts an outdated one."""

import json
import os
import subprocess

from tests.cli.node import DEAD, HEALTHY, FakeNode
from tests.cli.situations import make_healthy

STANDALONE = "StandAlone Secondary/Unknown UpToDate/DUnknown r"


def split_brain(node: FakeNode) -> None:
    node.links(HEALTHY)
    for vm in ("web1", "web2"):
        node.drbd(vm, STANDALONE, oos=2048)
        node.ahead(vm).write_text("")
        (node.lib / "split-brain").mkdir(exist_ok=True)
        (node.lib / "split-brain" / vm).write_text("")


def test_nothing_waits_only_if_all_guests_run(node: FakeNode) -> None:
    assert "web1: not running" in node.call("kc-resolve").stdout
    make_healthy(node)
    assert node.call("kc-resolve").stdout == "Nothing waits for a decision.\n"


def test_resolve_without_options_lists_split_brains_and_changes_nothing(node: FakeNode) -> None:
    split_brain(node)
    before = node.snapshot()
    done = node.call("kc-resolve")
    assert done.returncode == 1 and node.snapshot() == before
    assert "node1: has 2 MiB" in done.stdout and "node2: not reached" in done.stdout
    assert done.stdout.count("kc-resolve web1 --keep") == 2 and "kc-resolve web2 --keep node2" in done.stdout
    found = json.loads(node.call("kc-resolve", "--json", "--here", "web1").stdout)
    assert found["web1"]["mib"] == 2 and found["web1"]["running"] is False


def test_resolve_refuses_without_yes_or_with_an_unknown_node_or_guest(node: FakeNode) -> None:
    split_brain(node)
    before = node.snapshot()
    done = node.call("kc-resolve", "--keep", "node1", "web1")
    assert done.returncode == 107 and "--yes" in done.stderr and node.snapshot() == before
    assert node.call("kc-resolve", "--keep", "node3", "web1").returncode == 2
    assert node.call("kc-resolve", "web3").returncode == 2


def test_resolve_that_keeps_the_peers_copy_stops_the_guest_and_discards_local_data(node: FakeNode) -> None:
    split_brain(node)
    done = node.call("kc-resolve", "--keep", "node2", "--yes", "web1")
    assert done.returncode == 75 and "type on node2: kc-resolve --here --yes --keep node2 web1" in done.stderr
    found = [line for line in node.called() if "web1" in line]
    assert [line for line in found if line.startswith(("systemctl stop", "drbdadm"))] == [
        "systemctl stop kc-vm@web1.service", "systemctl stop kc-promote@web1.service",
        "drbdadm disconnect web1", "drbdadm connect --discard-my-data web1"]
    assert not node.ahead("web1").exists() and not (node.lib / "split-brain/web1").exists()
    assert node.ahead("web2").exists() and (node.lib / "split-brain/web2").exists()
    assert node.call("kc-resolve", "--keep", "node2", "--yes", "--here", "web1").returncode == 0  # a second run


def test_resolve_that_keeps_this_nodes_copy_reconnects_without_stopping_the_guest(node: FakeNode) -> None:
    split_brain(node)
    assert node.call("kc-resolve", "--keep", "node1", "--yes", "--here", "web1", "web2").returncode == 0
    assert node.ahead("web1").exists() and not (node.lib / "split-brain/web1").exists()
    calls = node.called()
    assert "drbdadm connect web1" in calls and "drbdadm connect web2" in calls
    assert not [line for line in calls if "discard" in line or "stop" in line]


def test_resolve_does_not_discard_a_disk_that_is_still_primary(node: FakeNode) -> None:
    split_brain(node)
    node.drbd("web1", STANDALONE.replace("Secondary", "Primary"))
    done = node.call("kc-resolve", "--keep", "node2", "--yes", "--here", "web1")
    assert done.returncode == 75 and "still in use" in done.stderr
    assert node.ahead("web1").exists() and "discard" not in "".join(node.called())


def test_resolve_accepts_a_disk_that_drbd_shows_as_outdated_after_confirmation(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    shown = node.call("kc-resolve", "web1")
    assert shown.returncode == 1 and "or switch it on, and nothing is lost" in shown.stdout
    assert "kc-resolve web1 --keep node1" in shown.stdout and "--keep node2" not in shown.stdout
    assert node.call("kc-resolve", "web1", "--keep", "node2", "--yes").returncode == 107
    assert node.call("kc-resolve", "web1", "--keep", "node1", "--yes").returncode == 0
    assert node.ahead("web1").exists()
    calls = node.called()
    assert calls.index("drbdadm primary --force web1") < calls.index("drbdadm secondary web1")
    assert (node.run / "wake/failover").exists()


def test_resolve_does_not_leave_the_disk_marked_as_newer_if_drbd_refuses_to_promote_it(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    node.answer("drbdadm", "primary", "echo no >&2; exit 17")
    assert node.call("kc-resolve", "web1", "--keep", "node1", "--yes").returncode == 69
    assert not node.ahead("web1").exists()


def test_resolve_changes_nothing_if_the_peer_returns_before_the_confirmation(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    keyboard, terminal = os.openpty()
    argv = node.argv("kc-resolve", "--keep", "node1")
    with node.beating(), subprocess.Popen(argv, env=node.environment(), stdin=terminal, stderr=subprocess.PIPE) as run:
        assert run.stderr and run.stderr.read(1)  # the question
        node.links(HEALTHY)
        os.write(keyboard, b"yes\n")
        assert b"changed meanwhile" in run.stderr.read()
    os.close(keyboard)
    os.close(terminal)
    assert run.returncode == 75 and not node.ahead("web1").exists()


def test_resolve_names_the_snapshot_of_the_copy_that_it_discards(node: FakeNode) -> None:
    split_brain(node)
    node.facts({"snapshot/web1": "0", "peer/local/snapshot/web2": ""})
    for options, vm, loser in ((["--keep=node2", "-n"], "web1", "node1"), (["--keep=node1"], "web2", "node2")):
        text = node.call("kc-resolve", *options).stderr
        assert f"{vm}: this choice ends its snapshot on {loser}" in text and text.count("its snapshot") == 1
