"""kc-promote makes a guest's disk primary if that is safe."""

import pytest

from kisscluster.base import clock
from tests.cli.drbd_states import DISCONNECTED, PRIMARY, SECONDARY
from tests.cli.node import DEAD, ISOLATED, FakeNode, put


def test_promote_makes_a_connected_disk_primary_without_marking_it_as_newer(node: FakeNode) -> None:
    node.facts({"claim/web1": "home", "pending/web1": "why"})
    done = node.call("kc-promote", "web1")
    assert (done.returncode, node.called()) == (0, ["drbdadm primary web1"])
    assert not (node.run / "claim/web1").exists() and not (node.run / "pending/web1").exists()
    assert not node.ahead("web1").exists()


def test_promote_does_nothing_if_the_disk_is_already_primary(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    done = node.call("kc-promote", "web1")
    assert (done.returncode, node.called()) == (0, [])


@pytest.mark.parametrize("receives", [False, True])
def test_only_a_promotion_for_a_migration_keeps_the_marker_arriving(node: FakeNode, receives: bool) -> None:
    put(marker := node.lib / "arriving/web1", "")
    node.facts({"local/incoming/web1": "16010" if receives else None})
    assert node.call("kc-promote", "web1").returncode == 0 and marker.exists() == receives


def test_promote_refuses_while_the_peer_is_primary(node: FakeNode) -> None:
    node.drbd("web1", SECONDARY)
    done = node.call("kc-promote", "web1")
    assert (done.returncode, node.called()) == (1, [])


def test_promote_of_a_disconnected_disk_waits_until_the_peer_releases_it(node: FakeNode) -> None:
    node.drbd("web1", DISCONNECTED)
    done = node.call("kc-promote", "web1")
    assert (done.returncode, node.called()) == (75, [])
    assert (node.run / "claim/web1").read_text() == "home\n"
    assert "asked the peer" in (node.run / "pending/web1").read_text()
    node.facts({"peer/yields/web1": ""})
    done = node.call("kc-promote", "web1")
    assert (done.returncode, node.called()) == (0, ["drbdadm primary web1"])
    assert node.ahead("web1").exists()


def test_promote_after_the_peers_death_needs_a_record_that_the_disks_were_in_sync(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", DISCONNECTED)
    assert node.call("kc-promote", "web1").returncode == 75
    node.facts({"even/web1": ""})
    assert node.call("kc-promote", "web1").returncode == 0
    assert node.ahead("web1").exists()


def test_promote_refuses_on_an_isolated_node(node: FakeNode) -> None:
    node.links(ISOLATED)
    node.drbd("web1", DISCONNECTED)
    node.facts({"even/web1": ""})
    done = node.call("kc-promote", "web1")
    assert (done.returncode, node.called()) == (106, [])


@pytest.mark.parametrize("disk", ["Outdated", "Inconsistent"])
def test_promote_refuses_a_disk_that_drbd_shows_as_outdated_or_inconsistent_and_names_kc_resolve(
        node: FakeNode, disk: str) -> None:
    node.links(DEAD)
    node.drbd("web1", f"WFConnection Secondary/Unknown {disk}/DUnknown r")
    node.facts({"even/web1": ""})
    node.ahead("web1").touch()
    done = node.call("kc-promote", "web1")
    assert (done.returncode, node.called()) == (107, [])
    assert "kc-resolve web1" in done.stderr


def test_promote_retries_after_drbdadm_primary_exits_with_11(node: FakeNode) -> None:
    node.answer("drbdadm", "primary", f"test -e {node.base}/second && exit 0; touch {node.base}/second; exit 11")
    done = node.call("kc-promote", "web1")
    assert (done.returncode, node.called()) == (0, ["drbdadm primary web1"] * 2)


def test_promote_does_not_leave_the_disk_marked_as_newer_if_drbd_refuses(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", DISCONNECTED)
    node.facts({"even/web1": ""})
    node.answer("drbdadm", "primary", "exit 17")
    done = node.call("kc-promote", "web1")
    assert done.returncode == 107
    assert not node.ahead("web1").exists()


def test_promote_leaves_the_disk_marked_as_newer_if_drbdadm_times_out(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", DISCONNECTED)
    node.facts({"even/web1": ""})
    node.answer("drbdadm", "primary", "exit 124")  # the status of a program that timed out
    done = node.call("kc-promote", "--timeout", "0.5", "web1")
    assert done.returncode == 124
    assert node.ahead("web1").exists()


def test_promote_marks_a_disconnected_disk_as_newer_before_it_calls_drbdadm(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", DISCONNECTED)
    node.facts({"even/web1": ""})
    node.answer("drbdadm", "primary", f"test -e {node.ahead('web1')} || exit 99")
    assert node.call("kc-promote", "web1").returncode == 0


@pytest.mark.parametrize(("vm", "times"), [("web1", 2), ("web2", 1)])
def test_home_node_retries_a_promotion_sooner_than_its_peer(
        node: FakeNode, vm: str, times: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """If both retried in step, each attempt would keep blocking the other."""
    node.answer("drbdadm", "primary", "exit 11")
    slept = [0.0]  # a clock for which only the pauses take time
    monkeypatch.setattr(clock, "monotonic", lambda: sum(slept))
    monkeypatch.setattr(clock, "sleep", slept.append)
    assert node.call("kc-promote", "--timeout", "0.5", vm).returncode == 1
    assert node.called() == [f"drbdadm primary {vm}"] * times


def test_promote_reads_the_disks_role_from_the_kernel_and_not_from_the_heartbeat(node: FakeNode) -> None:
    """The disk was just demoted. The heartbeat still reports Primary, but QEMU would find a Secondary."""
    node.facts({"drbd/web1": PRIMARY})
    done = node.call("kc-promote", "web1")
    assert (done.returncode, node.called()) == (0, ["drbdadm primary web1"])


def test_promote_waits_beyond_its_timeout_for_a_slow_drbdadm_primary(node: FakeNode) -> None:
    """If it were aborted, it would continue in the kernel while a second attempt begins."""
    node.answer("drbdadm", "primary", "sleep 2")
    assert node.call("kc-promote", "--timeout", "1", "web1").returncode == 0
    assert node.called() == ["drbdadm primary web1"]


def test_promote_allows_two_primaries_only_for_an_incoming_migration(node: FakeNode) -> None:
    node.drbd("web1", SECONDARY)
    node.facts({"peer/local/outgoing/web1": "go"})
    with node.beating():
        assert node.call("kc-promote", "web1").returncode == 1
        node.facts({"local/incoming/web1": "16010"})
        assert node.call("kc-promote", "web1").returncode == 0
    assert node.called() == ["drbdadm primary web1"]


@pytest.mark.parametrize(("role", "runs"), [("Secondary", False), ("Primary", False), ("Primary", True)])
def test_promotion_removes_the_marker_of_an_earlier_stop_but_not_that_of_a_running_guest(
        node: FakeNode, role: str, runs: bool) -> None:
    """kc-resolve may leave the disk primary for the start."""
    node.drbd("web1", f"Connected {role}/Secondary UpToDate/UpToDate r")
    node.facts({"local/stopping/web1": "", "local/running/web1": "" if runs else None})
    assert node.call("kc-promote", "web1").returncode == 0
    assert (node.run / "local/stopping/web1").exists() is runs
