"""kc-demote makes a guest's disk secondary."""

import pytest

from kisscluster.cluster.migration import leaving
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import FakeNode


@pytest.mark.parametrize(("outgoing", "status"), [("gone", 0), ("over", 1)])
def test_disk_of_a_guest_that_has_migrated_from_its_home_is_an_orphan(node: FakeNode, outgoing, status) -> None:
    node.drbd("web1", "Connected Primary/Primary UpToDate/UpToDate r")
    node.facts({"local/outgoing/web1": outgoing})
    assert node.call("kc-demote", "--orphan", "web1").returncode == status


def test_demote_with_orphan_option_refuses_while_the_guest_runs(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    node.facts({"local/running/web1": ""})
    assert node.call("kc-demote", "--orphan", "web1").returncode == 1
    assert node.called() == []
    node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1"})
    assert node.call("kc-demote", "--orphan", "web1").returncode == 0
    assert node.called() == ["drbdadm secondary web1"]


def test_demote_retries_a_busy_disk_and_reports_other_errors(node: FakeNode) -> None:
    assert node.call("kc-demote", "web1").returncode == 0
    assert node.called() == ["drbdadm secondary web1"]
    node.answer("drbdadm", "secondary", f"test -e {node.base}/closed && exit 0; touch {node.base}/closed; exit 11")
    assert node.call("kc-demote", "web1").returncode == 0
    node.answer("drbdadm", "secondary", "exit 11")
    assert node.call("kc-demote", "--timeout", "0.5", "web1").returncode == 124
    node.answer("drbdadm", "secondary", "exit 10")
    assert node.call("kc-demote", "web1").returncode == 69
    (node.base / "proc").write_text("version: 8.4.11\n")
    assert node.call("kc-demote", "web1").returncode == 0


def test_demote_during_a_shutdown_stops_reporting_the_guest_as_running_once_the_disk_is_free(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leaving, "hand_over", lambda *_: None)  # it would wait for the peer until the timeout
    node.facts({"local/leaving": "", "local/running/web1": ""})
    node.answer("drbdadm", "secondary", "exit 11")
    assert node.call("kc-demote", "--timeout", "0.3", "web1").returncode == 124
    assert node.call("kc-demote", "--dry-run", "web1").returncode == 0
    assert (node.run / "local/running/web1").exists()
    node.answer("drbdadm", "secondary", "exit 0")
    assert node.call("kc-demote", "web1").returncode == 0
    assert not (node.run / "local/running/web1").exists()


@pytest.mark.parametrize(("other", "previous", "yields", "is_ahead"), [
    ("Connected Secondary/Primary UpToDate/Diskless", "0", None, True),
    ("Connected Secondary/Secondary UpToDate/Diskless", "A0", None, True),
    ("Connected Secondary/Secondary UpToDate/Diskless", "0", None, False),
    ("WFConnection Secondary/Unknown UpToDate/DUnknown", "A0", None, True),
    ("WFConnection Secondary/Unknown UpToDate/DUnknown", "A0", "", False),
    ("WFConnection Secondary/Unknown UpToDate/DUnknown", "0", None, False),
    ("WFConnection Secondary/Unknown UpToDate/Inconsistent", "A0", None, False),
    ("WFConnection Secondary/Unknown Outdated/DUnknown", "A0", None, False)])
def test_demote_during_a_shutdown_moves_ahead_to_the_copies_that_got_the_writes(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch, other, previous, yields, is_ahead) -> None:
    """Without a write, a copy beside a failed disk may be an old one."""
    monkeypatch.setattr(leaving, "hand_over", lambda *_: None)
    node.facts({"local/leaving": "", "yields/web2": yields})
    node.drbd("web1", "Connected Primary/Secondary Diskless/UpToDate r")
    node.drbd("web2", f"{other} r")
    node.ahead("web1").touch()
    node.answer("drbdadm", "get-gi", f"echo B0:{previous}:0:0:1:0:0:0:0:0:0")
    assert node.call("kc-demote", "web1").returncode == 0
    assert (node.ahead("web1").exists(), node.ahead("web2").exists()) == (False, is_ahead)


def test_demote_outside_a_shutdown_keeps_reporting_the_guest_as_running(node: FakeNode) -> None:
    """Otherwise kc-failover could start a crashed guest before kc-vm-failed@ has marked it."""
    node.facts({"local/running/web1": ""})
    assert node.call("kc-demote", "web1").returncode == 0
    assert (node.run / "local/running/web1").exists()


@pytest.mark.parametrize(("previous", "is_ahead"), [("0", False), ("A1", True)])
@pytest.mark.parametrize("leaving", ["", None], ids=["in a shutdown", "otherwise"])
def test_frozen_disk_is_marked_as_ahead_if_drbd_has_confirmed_its_writes(node, leaving, previous, is_ahead) -> None:
    node.facts({"local/leaving": leaving})
    node.drbd("web1", "WFConnection Primary/Unknown UpToDate/DUnknown s")
    node.answer("drbdadm", "get-gi", f"echo B1:{previous}:0:0:1:1:1:0:0:0:0")
    assert node.call("kc-demote", "web1").returncode == 0
    assert (node.lib / "ahead/web1").exists() == is_ahead
