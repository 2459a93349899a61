"""A guest migrates away from its failed disk, or kc-status says why it stays."""

import pytest

from tests.cli.drbd_states import FAILED_FROZEN, PRIMARY, PRIMARY_ALONE

FAILED, SERVES = "Connected Primary/Secondary Diskless/UpToDate r", "Connected Secondary/Primary UpToDate/Diskless r"


@pytest.fixture
def failed(node):
    node.volume_states("web1", FAILED, FAILED)
    node.facts({"local/running/web1": "", "peer/local/running/web2": "", "peer/drbd/web1": SERVES,
                "peer/ahead/web1": ""})
    return node


def status(node):
    return " ".join(node.call("kc-status").stdout.split())


@pytest.mark.parametrize("facts", [{}, {"peer/local/kept/web1": ""}, {"peer/local/secondfails": "yes 1"}])
def test_guest_leaves_without_waiting_for_a_failback(failed, facts):
    failed.facts(facts)
    assert "uses the copy on node2, and is about to migrate there" in status(failed)
    assert "send:web1" in failed.call("kc-failover").stdout


@pytest.mark.parametrize(("facts", "why"), [
    ({"local/unmovable/web1": "it has a USB device"}, "it cannot migrate live"),
    ({"snapshot/web1": ""}, "a migration would end its snapshot"),
    ({"peer/local/memory": "64 0"}, "node2 has no memory for it"),
    ({"local/maintenance": "yes 1"}, "maintenance is on"),
    ({"peer/local/standby": "yes 1"}, "node2 is in standby"),
])
def test_guest_stays_and_is_not_restarted(failed, facts, why):
    failed.facts(facts)
    assert f"stays here: {why}" in status(failed)
    assert ":web1" not in failed.call("kc-failover").stdout


@pytest.mark.parametrize("failback", ["manual", "restart"])
def test_guest_waits_for_kc_migrate_unless_failback_is_migrate(failed, failback):
    file = failed.etc / "kisscluster.conf"
    file.write_text(f"failback = {failback}\n{file.read_text()}")
    assert f"failback is {failback}; to move it: kc-migrate web1 --to node2" in status(failed)
    assert ":web1" not in failed.call("kc-failover").stdout
    assert failed.call("kc-migrate", "--no-wait", "web1").returncode == 0


@pytest.mark.parametrize(("volumes", "why"), [
    ((FAILED, PRIMARY), "kc-outdate web1"),
    ((FAILED, FAILED.replace("UpToDate", "Inconsistent")), "not the same"),
    ((PRIMARY, "Connected Primary/Secondary UpToDate/Diskless r"), "its disk has failed on node2"),
])
def test_guest_migrates_only_from_a_detached_copy_to_a_whole_one(failed, volumes, why):
    failed.volume_states("web1", *volumes)
    failed.facts({"local/maintenance": "yes 1"})
    done = failed.call("kc-migrate", "web1")
    assert done.returncode == 75 and why in done.stderr


@pytest.mark.parametrize(("peer", "resets"), [("incoming", False), ("running", True)])
def test_frozen_sender_resets_itself_only_if_the_peer_has_taken_the_guest_over(failed, peer, resets):
    failed.volume_states("web1", FAILED_FROZEN, FAILED_FROZEN)
    failed.facts({"peer/drbd/web1": PRIMARY_ALONE, "local/outgoing/web1": "go", f"peer/local/{peer}/web1": "16010"})
    assert ("resetting it" in failed.call("kc-adjust", "--dry-run", "web1").stderr) == resets


def test_standby_warns_of_a_guest_of_the_peer_that_needs_this_copy(node):
    node.drbd("web2", SERVES)
    assert "a reboot would freeze it" in node.call("kc-standby", "-n", "on").stderr


def test_failed_disk_needs_no_rescue_while_the_peer_reports_a_newer_copy(failed):
    failed.volume_states("web1", FAILED_FROZEN, FAILED_FROZEN)
    assert "has failed; replace it" in status(failed)
