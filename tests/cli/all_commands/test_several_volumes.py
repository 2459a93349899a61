"""The commands keep a guest's volumes together. tests/virtual plays the same on the kernel."""

import os
import subprocess
import time

import pytest

from tests.cli.drbd_states import BOTH_SECONDARY, DISCONNECTED, FAILED_FROZEN, FROZEN, PRIMARY, PRIMARY_ALONE, SECONDARY
from tests.cli.node import DEAD, DRBDADM_WRAPPER, LOG_IN, put

FAILED = "Connected Primary/Secondary Diskless/UpToDate r"
APART = "StandAlone Secondary/Unknown {}/DUnknown r".format
DISCARD = ["disconnect web1", "detach web1", "-- --force ::::0:0 set-gi web1/0", "-- --force ::::0:0 set-gi web1/1",
           "adjust web1"]


def changes(node):
    calls = [line.removeprefix("drbdadm ") for line in node.called() if line.startswith("drbdadm")]
    return [line for line in calls if not line.startswith(("dump", "role", "get-gi", "sh-"))]


def test_promote_completes_a_half_promotion(node):
    node.volume_states("web1", PRIMARY, BOTH_SECONDARY)
    assert (node.call("kc-promote", "web1").returncode, changes(node)) == (0, ["primary web1"])


def test_promote_takes_back_what_it_cannot_complete(node):
    node.volume_states("web1", PRIMARY, BOTH_SECONDARY)
    node.answer("drbdadm", "primary", "exit 17")
    assert (node.call("kc-promote", "web1").returncode, changes(node)) == (107, ["primary web1", "secondary web1"])


@pytest.mark.parametrize("alive", [True, False])
def test_living_peer_cannot_connect_during_a_promotion(node, alive):
    node.volume_states("web1", DISCONNECTED, DISCONNECTED)
    node.answer("drbdadm", "get-gi", "echo 0000000000002000:0:0:0:1:1:0:0:0:0")
    node.facts({"peer/yields/web1": ""} if alive else {"links": DEAD, "even/web1": ""})
    assert node.call("kc-promote", "web1").returncode == 0
    assert changes(node) == (["disconnect web1", "primary web1", "connect web1"] if alive else ["primary web1"])


def test_qemu_does_not_start_on_a_half_promotion(node):
    node.volume_states("web1", PRIMARY, BOTH_SECONDARY)
    with node.started("kc-vm-start", "--direct", "web1") as start:
        assert start.wait() == 75
    assert not (node.run / "local/running/web1").exists()


def test_handler_permits_the_second_volume_after_a_boot(node):
    node.volume_states("web1", PRIMARY_ALONE, "WFConnection Secondary/Unknown Consistent/Outdated r")
    node.ahead("web1").touch()
    assert node.call("kc-fence-peer", "web1").returncode == 4


@pytest.mark.parametrize("bad", [FAILED_FROZEN, FAILED_FROZEN.replace("Diskless", "Inconsistent")])
@pytest.mark.parametrize("facts", [{"peer/ahead/web1": ""}, {"peer/yields/web1": ""}])
def test_incomplete_copy_neither_continues_alone_nor_resets_its_node(node, bad, facts):
    node.volume_states("web1", bad, FROZEN)
    node.facts(facts | {"peer/drbd/web1": DISCONNECTED})
    done = node.call("kc-fence-peer", "--dry-run", "web1")
    assert done.returncode == 1 and "sysrq" not in done.stdout and "is incomplete" in done.stderr


@pytest.mark.parametrize(("volumes", "detaches"), [
    ((FAILED, PRIMARY), True),
    ((SECONDARY, "Connected Secondary/Primary Diskless/UpToDate r"), True),
    ((FAILED, FAILED), False),
    ((FAILED, "SyncSource Primary/Secondary UpToDate/Inconsistent r"), False),
    ((FAILED, "Connected Primary/Secondary UpToDate/Diskless r"), False),
    ((FAILED_FROZEN, FROZEN), False),
])
def test_healthy_volumes_follow_a_failed_one_only_while_the_peer_has_all(node, volumes, detaches):
    node.volume_states("web1", *volumes)
    assert ("kc-outdate@web1" in node.call("kc-failover", "--dry-run").stdout) == detaches
    node.call("kc-outdate", "web1")
    assert changes(node) == ["detach web1"] * detaches


def test_volume_that_does_not_answer_is_not_detached(node):
    node.volume_states("web1", PRIMARY, FAILED)
    put(node.base / "proc", (node.base / "proc").read_text().replace("lo:0", "lo:2", 1))
    assert (node.call("kc-outdate", "web1").returncode, changes(node)) == (75, [])


def test_resolve_does_not_claim_to_unfreeze_an_incomplete_copy(node):
    node.links(DEAD)
    node.volume_states("web1", FAILED_FROZEN.replace("Diskless", "Inconsistent"), FROZEN)
    assert node.call("kc-resolve", "web1", "--yes", "--keep", "node1").returncode == 107


@pytest.mark.parametrize(("roles", "detaches"), [
    ("Secondary/Unknown Unconfigured", True), ("Secondary/Unknown " * 2, False), ("Primary/Unknown " * 2, False)])
def test_secondary_connects_with_all_volumes_or_with_none(node, roles, detaches):
    node.answer("drbdadm", "adjust", "exit 1")
    node.answer("drbdadm", "role", f"echo {roles}")
    assert node.call("kc-adjust", "web1").returncode == 69
    assert changes(node) == ["adjust web1", *["detach web1"] * detaches, "connect web1"]


def test_source_of_a_half_finished_resync_continues_without_its_peer(node):
    node.links(DEAD)
    node.volume_states("web1", FROZEN.replace("DUnknown", "Inconsistent"), FROZEN)
    node.call("kc-failover")
    assert node.call("kc-fence-peer", "--dry-run", "web1").returncode == 5


def test_marker_serving_of_an_older_release_permits_no_resync(node):
    put(node.base / "sbin/drbdadm", '#!/bin/sh\ntest "$1" != before-resync-target')
    (node.base / "sbin/drbdadm").chmod(0o755)
    node.volume_states("web1", SECONDARY, SECONDARY)
    put(node.lib / "serving/web1", "")
    environment = node.environment() | {"KC_ROOT": str(node.base)}
    assert subprocess.run([DRBDADM_WRAPPER, "before-resync-target", "minor-111"], env=environment).returncode == 1


@pytest.fixture
def split(node):
    node.volume_states("web1", APART("UpToDate"), APART("UpToDate"))
    node.ahead("web1").touch()
    node.facts({"peer/ahead/web1": "", "peer/drbd/web1": APART("UpToDate")})
    node.answer("drbdadm", "dump", r"printf 'volume 0 {\nvolume 1 {\n'")
    return node


def test_resolve_discards_every_volume(split):
    assert split.call("kc-resolve", "--here", "--yes", "--keep", "node2").returncode == 0
    assert changes(split) == DISCARD and not split.ahead("web1").exists()


def test_resolve_stays_disconnected_and_ahead_if_a_volume_cannot_be_discarded(split):
    split.answer("drbdadm", "--", "exit 20")
    assert split.call("kc-resolve", "--yes", "--keep", "node2").returncode == 69
    assert changes(split) == DISCARD[:3] and split.ahead("web1").exists()


@pytest.mark.parametrize("names", [[], ["web1"]])
def test_half_never_discards_the_newest_copy_without_a_split_brain(split, names):
    split.facts({"peer/ahead/web1": None})
    split.call("kc-resolve", "--here", "--yes", "--keep", "node2", *names)
    assert not changes(split) and split.ahead("web1").exists()


def test_resolve_fails_unless_it_sees_the_volumes_connect(split):
    put(split.base / "bin/ssh", f"#!/bin/sh\n{LOG_IN}")
    (split.base / "bin/ssh").chmod(0o755)
    done = split.call("kc-resolve", "--yes", "--keep", "node1", "--timeout", "2")
    assert done.returncode == 75 and "DRBD has not begun to resync from node1" in done.stderr


@pytest.mark.parametrize(("mine", "facts", "offered"), [
    (("UpToDate", "UpToDate"), {"peer/local/version": "0.9"}, []),
    (("UpToDate", "Outdated"), {"peer/ahead/web1": None}, ["node1"]),
    (("Outdated", "Outdated"), {"peer/ahead/web1": None}, ["node1", "node2"]),
    (("UpToDate", "UpToDate"), {"peer/drbd/web1": APART("Inconsistent")}, ["node1"]),
    (("UpToDate", "Inconsistent"), {"peer/drbd/web1": APART("Inconsistent")}, []),
], ids=["unsupported peer", "crossed", "all refused", "already discarded", "no whole copy"])
def test_resolve_offers_only_choices_that_work_and_refuses_the_others(split, mine, facts, offered):
    split.volume_states("web1", *map(APART, mine))
    split.facts(facts)
    shown = split.call("kc-resolve", "web1").stdout
    for name in ("node1", "node2"):
        assert (f"--keep {name}" in shown) == (name in offered) != (f"{name}'s copy cannot be kept" in shown)
        if name not in offered:
            assert split.call("kc-resolve", "web1", "--yes", "--keep", name).returncode == 107
    assert not changes(split)


def test_resolve_fails_if_a_slow_disk_leaves_a_volume_unmarked(split):
    split.answer("drbdadm", "--", "exit 124")
    split.answer("drbdadm", "get-gi", "exit 124")
    assert split.call("kc-resolve", "--here", "--yes", "--keep", "node2").returncode
    assert changes(split) == DISCARD[:3] and split.ahead("web1").exists()


@pytest.mark.parametrize(("marked", "calls"), [(0, []), (4, ["disconnect web1", "connect web1"])])
def test_handler_resyncs_a_volume_that_drbd_has_skipped_at_a_reconnect(node, marked, calls):
    node.volume_states("web1", "SyncSource Primary/Secondary UpToDate/Inconsistent r", PRIMARY, oos=marked)
    assert (node.call("kc-fence-peer", "web1").returncode, changes(node)) == (1, calls)


@pytest.mark.parametrize("command", [("kc-outdate", "web1"), ("kc-housekeeping",)])
def test_skipped_volume_of_a_partly_failed_copy_is_resynced_and_not_detached(node, command):
    node.volume_states("web1", FAILED, PRIMARY, oos=4)
    node.answer("drbdadm", "disconnect", "exit 17")
    node.call(*command)
    assert changes(node) == ["disconnect web1", "invalidate-remote web1/1"]


@pytest.mark.parametrize(("first", "result", "calls"), [
    (PRIMARY, "the same", ["disconnect web1", "connect web1"]),
    (PRIMARY, "1 block of 4 KiB differs", []),
    (FAILED, "1 block of 4 KiB differs", []),
    (PRIMARY, "9 blocks of 4 KiB differ [leftovers]", []),
])
def test_housekeeping_resyncs_marked_blocks_unless_a_comparison_found_them(node, first, result, calls):
    node.volume_states("web1", first, PRIMARY, oos=4)
    put(node.lib / "past/compare/web1", f"1700000000 {result}")
    node.call("kc-housekeeping")
    assert changes(node) == calls


@pytest.mark.parametrize(("file", "text"), [
    ("past/compare/web1", "1700000000 1 block of 4 KiB differs"),
    ("past/compare/web1", "1700000000 9 blocks of 4 KiB differ [leftovers]"),
    ("local/comparing", "web1"),
])
def test_comparison_keeps_no_volume_from_its_resync_after_a_freeze(node, file, text):
    put((node.lib if file.startswith("past") else node.run) / file, text)
    node.volume_states("web1", PRIMARY, PRIMARY, oos=4)
    node.call("kc-fence-peer", "web1")
    assert changes(node) == ["disconnect web1", "connect web1"]


def test_freeze_of_an_incomplete_copy_counts_until_the_copies_are_in_sync(node):
    put(node.lib / "past/compare/web1", "1700000000 1 block of 4 KiB differs")
    node.volume_states("web1", FAILED_FROZEN, FROZEN)
    node.call("kc-fence-peer", "web1")
    node.volume_states("web1", FAILED, PRIMARY, oos=4)
    node.call("kc-housekeeping")
    assert changes(node) == ["disconnect web1", "connect web1"]
    for marked, age in ((0, 3600), (4, 0)):  # long since in sync, and then a comparison finds a difference
        node.volume_states("web1", PRIMARY, PRIMARY, oos=marked)
        os.utime(node.run / "drbd/web1", (time.time() - age,) * 2)
        node.call("kc-housekeeping")
        assert changes(node) == []


@pytest.mark.parametrize(("busy", "woken"), [(0, "01"), (1, "1"), (2, "")])
def test_housekeeping_wakes_only_the_detached_volumes_that_have_no_open_request(node, busy, woken):
    node.volume_states("web1", FAILED, FAILED)
    put(node.base / "proc", (node.base / "proc").read_text().replace("ap:0", "ap:3", busy))
    node.call("kc-housekeeping")
    assert changes(node) == [f"detach web1/{volume}" for volume in woken]


def test_outdate_reports_a_detached_copy_as_such(node):
    node.volume_states("web1", FAILED, PRIMARY)
    assert node.call("kc-outdate", "web1").stdout == "vm=web1 outdated=no detached=yes\n"
