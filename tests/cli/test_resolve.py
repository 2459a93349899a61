"""kc-resolve on a node whose peer is, or is not, reached by ssh."""

import json
import os
import re

from tests.cli.node import DEAD, HEALTHY, FakeNode

APART = "StandAlone Secondary/Unknown UpToDate/DUnknown r"


def split(node: FakeNode) -> None:
    node.links(HEALTHY)
    for vm in ("web1", "web2"):
        node.drbd(vm, APART, oos=2048)
        node.ahead(vm).write_text("")
        (node.lib / "split-brain").mkdir(exist_ok=True)
        (node.lib / "split-brain" / vm).write_text("")


def test_what_waits_for_a_person_is_shown_and_nothing_changed(node: FakeNode) -> None:
    assert node.call("kc-resolve").stdout.startswith("Nothing waits")
    split(node)
    before = node.snapshot()
    done = node.call("kc-resolve")
    assert done.returncode == 1 and node.snapshot() == before
    assert "node1: has 2 MiB" in done.stdout and "node2: not reached" in done.stdout
    assert done.stdout.count("kc-resolve web1 --keep") == 2 and "kc-resolve web2 --keep node2" in done.stdout
    told = json.loads(node.call("kc-resolve", "--json", "--here", "web1").stdout)
    assert told["web1"]["mib"] == 2 and told["web1"]["running"] is False


def test_nobody_there_to_be_asked(node: FakeNode) -> None:
    split(node)
    before = node.snapshot()
    done = node.call("kc-resolve", "--keep", "node1", "web1")
    assert done.returncode == 107 and "--yes" in done.stderr and node.snapshot() == before
    assert node.call("kc-resolve", "--keep", "node3", "web1").returncode == 2
    assert node.call("kc-resolve", "web3").returncode == 2


def test_this_copy_is_given_up(node: FakeNode) -> None:
    split(node)
    done = node.call("kc-resolve", "--keep", "node2", "--yes", "web1")
    assert done.returncode == 75 and "type on node2: kc-resolve --here --yes --keep node2 web1" in done.stderr
    told = [line for line in node.called() if "web1" in line]
    assert [line for line in told if line.startswith(("systemctl stop", "drbdadm"))] == [
        "systemctl stop kc-vm@web1.service", "systemctl stop kc-promote@web1.service",
        "drbdadm disconnect web1", "drbdadm connect --discard-my-data web1"]
    assert not node.ahead("web1").exists() and not (node.lib / "split-brain/web1").exists()
    assert node.ahead("web2").exists() and (node.lib / "split-brain/web2").exists()
    assert node.call("kc-resolve", "--keep", "node2", "--yes", "--here", "web1").returncode == 0  # again


def test_this_copy_stays(node: FakeNode) -> None:
    split(node)
    assert node.call("kc-resolve", "--keep", "node1", "--yes", "--here", "web1", "web2").returncode == 0
    assert node.ahead("web1").exists() and not (node.lib / "split-brain/web1").exists()
    calls = node.called()
    assert "drbdadm connect web1" in calls and "drbdadm connect web2" in calls
    assert not [line for line in calls if "discard" in line or "stop" in line]


def test_a_disk_that_is_still_in_use_is_not_given_up(node: FakeNode) -> None:
    split(node)
    node.drbd("web1", APART.replace("Secondary", "Primary"))
    done = node.call("kc-resolve", "--keep", "node2", "--yes", "--here", "web1")
    assert done.returncode == 75 and "still in use" in done.stderr
    assert node.ahead("web1").exists() and "discard" not in "".join(node.called())


def test_a_stale_copy_goes_on_once_a_person_says_so(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    shown = node.call("kc-resolve", "web1")
    assert shown.returncode == 1 and "Switch on node2, and nothing is lost" in shown.stdout
    assert node.call("kc-resolve", "web1", "--keep", "node2", "--yes").returncode == 107
    assert node.call("kc-resolve", "web1", "--keep", "node1", "--yes").returncode == 0
    assert node.ahead("web1").exists()
    calls = node.called()
    assert calls.index("drbdadm primary --force web1") < calls.index("systemctl start kc-vm@web1.service")


def test_a_refused_promotion_takes_its_mark_back(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    node.answer("drbdadm", "primary", "echo no >&2; exit 17")
    assert node.call("kc-resolve", "web1", "--keep", "node1", "--yes").returncode == 69
    assert not node.ahead("web1").exists()


def test_how_old_a_copy_is(node: FakeNode) -> None:
    """Noted every minute while both are the same; told once they are not."""
    for _ in range(2):  # the first finds a new decision, and that is enough for once
        assert node.call("kc-quorum").returncode == 0
    mark = node.lib / "same/web1"
    assert mark.exists()
    os.utime(mark, (1_700_000_000, 1_700_000_000))
    node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    node.call("kc-quorum")
    assert mark.stat().st_mtime == 1_700_000_000
    line = next(line for line in node.call("kc-status").stdout.splitlines() if line.startswith("  web1"))
    assert "not mirrored (since 2023-11-1" in line


def test_why_a_guest_is_away(node: FakeNode) -> None:
    node.drbd("web2", "Connected Primary/Secondary UpToDate/UpToDate r")
    node.facts({"local/running/web2": ""})
    assert re.search(r"away from home: goes home at \d\d:\d\d if node2 stays healthy; "
                     r"to move it now: kc-migrate web2\n",
                     node.call("kc-status").stdout)
    node.facts({"peer/local/standby": "yes 1"})
    assert "away from home: goes home after kc-standby off on node2\n" in node.call("kc-status").stdout
    node.facts({"peer/local/kept/web2": ""})
    assert "moved by hand; to bring it home: kc-migrate web2" in node.call("kc-status").stdout


def test_a_guest_away_on_a_node_that_is_not_heard(node: FakeNode) -> None:
    """node1 itself is there: it is the other one that is waited for."""
    node.links(DEAD.replace("trace=down", "trace=up"))
    node.drbd("web1", "Connected Secondary/Primary UpToDate/UpToDate r")
    assert "away from home: goes home when node2 is back\n" in node.call("kc-status").stdout
