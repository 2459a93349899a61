"""A guest runs only on a good copy, and an old instance never writes again. tests/virtual plays that on the kernel."""

import pytest

from tests.cli.drbd_states import DISCONNECTED, FAILED_FROZEN, FROZEN, PRIMARY, PRIMARY_ALONE
from tests.cli.node import DEAD, put

FAILED = "Connected Primary/Secondary Diskless/UpToDate r"
TARGET = "SyncTarget Secondary/Secondary Inconsistent/UpToDate r"
SOURCE = "SyncSource Secondary/Secondary UpToDate/Inconsistent r"
STANDALONE = DISCONNECTED.replace("WFConnection", "StandAlone")
REBOOTED = DISCONNECTED.replace("UpToDate", "Consistent")


def changes(node):
    calls = [line.removeprefix("drbdadm ") for line in node.called() if line.startswith("drbdadm")]
    return [line for line in calls if not line.startswith(("dump", "role", "get-gi", "sh-"))]


def status(node):
    return " ".join(node.call("kc-status").stdout.split())


@pytest.mark.parametrize(("facts", "way_out"), [
    ({"peer/local/standby": "yes 1"}, "node2 is in standby; {}; or end that standby; type on node2"),
    ({"peer/local/lan": "gone"}, "node2 has no LAN; {}; or check its cable and its switch port"),
    ({"peer/local/leaving": ""}, "node2 is shutting down; {}; or wait until that node is back"),
])
def test_guest_waits_for_the_node_with_its_good_copy(node, facts, way_out):
    node.drbd("web1", TARGET)
    node.facts(facts | {"peer/drbd/web1": SOURCE})
    assert "ask:web1" in node.call("kc-failover").stdout
    assert (node.call("kc-promote", "web1").returncode, changes(node)) == (75, [])
    way_out = way_out.format("wait until the copy on node1 is resynced")
    assert f"web1: not running: its only good copy is on node2, and {way_out}" in status(node)


def test_node_with_the_good_copy_names_its_own_standby(node):
    node.drbd("web1", "Connected Secondary/Secondary UpToDate/Diskless r")
    node.facts({"local/standby": "yes 1", "peer/drbd/web1": "Connected Secondary/Secondary Diskless/UpToDate r"})
    assert "is on node1, and node1 is in standby; repair that disk on node2; or end that standby" in status(node)
    done = node.call("kc-vm-start", "web1")
    assert done.returncode == 75 and "the copy of its disk on node2 is not up to date" in done.stderr


def test_crashed_qemu_does_not_start_again_on_a_failed_disk(node):
    node.drbd("web1", FAILED)
    with node.started("kc-vm-start", "--direct", "web1") as start:
        assert start.wait() == 75
    assert "actions=demote:web1\n" in node.call("kc-failover").stdout


def test_guest_starts_on_its_good_copy_during_maintenance(node):
    node.drbd("web2", SOURCE)
    node.facts({"local/maintenance": "yes 1", "peer/drbd/web2": TARGET})
    assert "start kc-vm@web2" in node.call("kc-vm-start", "--dry-run", "web2").stdout


@pytest.mark.parametrize(("volumes", "ahead", "exit_status", "calls"), [
    ((FAILED, FAILED), False, 107, ["connect web1"]),
    ((FAILED, PRIMARY), True, 107, ["connect web1"]),
    ((FAILED_FROZEN, FAILED_FROZEN), False, 107, ["disconnect --force web1", "connect web1"]),
    ((FAILED_FROZEN, FAILED_FROZEN), True, 0, ["disconnect --force web1", "adjust web1"]),
    (("Connected Primary/Secondary Diskless/Inconsistent s", PRIMARY), False, 0, ["adjust web1"]),
    ((FAILED,), False, 0, ["adjust web1"]),
], ids=["detached", "partly failed", "frozen", "frozen with the newest data", "source of a resync", "one volume"])
def test_no_disk_is_attached_under_a_guest_with_several_volumes_that_uses_the_peers_copy(
        node, volumes, ahead, exit_status, calls):
    node.volume_states("web1", *volumes)
    if ahead:
        node.ahead("web1").touch()
    done = node.call("kc-adjust", "web1")
    assert (done.returncode, changes(node)) == (exit_status, calls)
    assert ("first type: kc-migrate web1 --to node2" in done.stderr) == bool(exit_status)


@pytest.mark.parametrize(("facts", "connects"), [
    ({"peer/drbd/web1": DISCONNECTED}, True),
    ({"peer/drbd/web1": REBOOTED}, False),
    ({"peer/drbd/web1": DISCONNECTED, "links": DEAD}, False),
], ids=["cable", "rebooted", "silent"])
def test_frozen_guest_on_a_partly_good_copy_does_not_connect_to_a_rebooted_peer(node, facts, connects):
    node.volume_states("web1", FAILED_FROZEN, FROZEN)
    node.facts(facts | {"local/running/web1": ""})
    assert node.call("kc-adjust", "web1").returncode == 107
    assert changes(node) == ["disconnect --force web1", *["connect web1"] * connects]
    assert ("reset node1" in status(node)) == (facts["peer/drbd/web1"] == REBOOTED)


@pytest.mark.parametrize(("facts", "connects"), [
    ({"peer/drbd/web1": DISCONNECTED}, True),
    ({"peer/drbd/web1": PRIMARY_ALONE}, True),
    ({"peer/drbd/web1": FROZEN}, False),
    ({"peer/drbd/web1": FROZEN, "peer/ahead/web1": ""}, True),
    ({"peer/drbd/web1": PRIMARY}, False),
    ({"peer/drbd/web1": None}, False),
    ({"peer/drbd/web1": DISCONNECTED, "links": DEAD}, False),
    ({"peer/drbd/web1": FAILED_FROZEN}, True),
    ({"peer/drbd/web1": FAILED_FROZEN, "peer/local/partly/web1": ""}, False),
], ids=["secondary", "alone", "frozen", "frozen and ahead", "about to freeze", "no report", "silent", "no disk",
        "partly good"])
def test_booted_copy_connects_only_if_that_confirms_no_waiting_write(node, facts, connects):
    node.drbd("web1", REBOOTED.replace("WFConnection", "StandAlone"))
    node.facts(facts)
    assert ("adjust:web1" in node.call("kc-failover").stdout) == connects
    node.call("kc-adjust", "web1")
    assert ("adjust web1" in changes(node)) == connects
    if facts["peer/drbd/web1"] and "links" not in facts and not connects:
        assert "it connects once node2 reports that its copy is not frozen" in status(node)


@pytest.mark.parametrize(("flags", "stays"), [("1:1", False), ("1:0", True)], ids=["in sync", "refused a resync"])
def test_of_two_markers_ahead_only_that_of_a_copy_without_own_writes_goes(node, flags, stays):
    node.drbd("web1", STANDALONE)
    node.ahead("web1").touch()
    node.facts({"peer/drbd/web1": STANDALONE, "peer/ahead/web1": ""})
    node.answer("drbdadm", "get-gi", f"echo 0000000000002000:0:0:0:{flags}:0:0:0:0:0")
    node.call("kc-failover")
    assert node.ahead("web1").exists() == stays


def take_over(node, shared="1000"):
    """The silent peer has used this copy. `shared`: the identifier that DRBD has kept for it."""
    node.links(DEAD)
    node.drbd("web1", DISCONNECTED)
    node.ahead("web1").touch()
    node.answer("drbdadm", "get-gi", f"echo 0000000000002000:{shared}:0:0:1:1:0:0:0:0")
    return node.lib / "takeover/web1"


@pytest.mark.parametrize(("shared", "calls"), [("0", []), ("1000", ["disconnect web1"])])
def test_takeover_disconnects_unless_drbd_renews_the_identifier(node, shared, calls):
    marker = take_over(node, shared)
    assert (node.call("kc-promote", "web1").returncode, changes(node)) == (0, [*calls, "primary web1"])
    assert marker.exists() == bool(calls)


def test_takeover_by_kc_resolve_disconnects_too(node):
    marker = take_over(node)
    node.ahead("web1").unlink()
    node.facts({"local/maintenance": "yes 1", "proven": "ab" * 16})
    node.call("kc-resolve", "web1", "--yes", "--keep", "node1")
    assert changes(node)[:2] == ["disconnect web1", "primary web1"] and marker.exists()


def test_survivor_attaches_its_disk_after_a_boot_and_does_not_connect_it(node):
    put(take_over(node), "")
    put(node.base / "proc", "version: 8.4.11")
    assert node.call("kc-adjust", "web1").returncode == 0
    assert changes(node) == ["new-resource web1", "new-minor web1", "attach web1/0"]


@pytest.mark.parametrize(("peer", "connects"), [(FAILED_FROZEN, False), (None, False), (DISCONNECTED, True)])
def test_survivor_connects_once_the_peer_reports_a_secondary_even_in_maintenance(node, peer, connects):
    put(marker := node.lib / "takeover/web1", "")
    node.drbd("web1", STANDALONE)
    node.facts({"peer/drbd/web1": peer, "local/maintenance": "yes 1"})
    assert ("adjust:web1" in node.call("kc-failover").stdout) == connects
    assert ("reset node2, unless" in status(node)) == (peer == FAILED_FROZEN)
    assert node.call("kc-adjust", "web1").returncode == 0
    assert ("adjust web1" in changes(node)) == connects != marker.exists()


def test_survivor_takes_back_a_connection_that_was_begun_by_hand(node):
    put(take_over(node), "")
    node.drbd("web1", PRIMARY_ALONE)
    assert "adjust:web1" in node.call("kc-failover").stdout
    node.call("kc-adjust", "web1")
    assert changes(node) == ["disconnect --force web1"]


@pytest.mark.parametrize(("ahead", "resets"), [("", False), ("takeover", True)])
def test_old_instance_ends_with_a_reset_only_after_a_takeover(node, ahead, resets):
    node.drbd("web1", FAILED_FROZEN)
    node.facts({"peer/drbd/web1": STANDALONE, "peer/ahead/web1": ahead})
    assert ("resetting it" in node.call("kc-adjust", "--dry-run", "web1").stderr) == resets
