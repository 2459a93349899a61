"""kc-adjust reconnects a disk, or resets a node whose peer has taken over."""

import pytest

from tests.cli.drbd_states import BOTH_SECONDARY, DISCONNECTED, FAILED_FROZEN, FROZEN, PEER_TOOK_OVER
from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import change_in_kernel


def test_adjust_reads_the_disk_state_from_the_kernel_and_not_from_the_heartbeat(node: FakeNode) -> None:
    (node.lib / "split-brain").mkdir()
    (node.lib / "split-brain/web1").touch()
    change_in_kernel(node, "StandAlone Secondary/Unknown UpToDate/DUnknown r", DISCONNECTED)
    assert node.call("kc-adjust", "web1").returncode == 107
    assert node.called() == []
    change_in_kernel(node, BOTH_SECONDARY, FROZEN)
    assert node.call("kc-adjust", "web1").returncode == 0
    assert node.called() == ["drbdadm adjust web1"]


@pytest.mark.parametrize(("line", "up_to_date", "stays"), [
    ("", 1, False), ("", 0, True), ("StandAlone Secondary/Unknown Outdated/DUnknown r", 0, True)])
def test_copy_that_has_refused_a_resync_stays_ahead_also_after_a_boot(node: FakeNode, line, up_to_date, stays):
    if line:
        node.drbd("web1", line)
    else:
        node.facts({"drbd/web1": None})
        (node.base / "proc").write_text("")
    node.ahead("web1").touch()
    node.answer("drbdadm", "get-gi", f"echo B0:0:0:0:1:{up_to_date}:0:0:0:0:0")
    assert node.call("kc-adjust", "web1").returncode == 0
    assert node.ahead("web1").exists() is stays


@pytest.mark.parametrize("line", [FROZEN, FAILED_FROZEN])
def test_adjust_resets_a_node_with_a_frozen_disk_whose_peer_has_taken_over(node: FakeNode, line: str) -> None:
    node.drbd("web1", line)
    (node.base / "sysrq").touch()
    node.facts(dict(PEER_TOOK_OVER))
    assert node.call("kc-adjust", "--dry-run", "web1").stdout.splitlines()[:2] == [
        "journalctl --sync", f"printf b > {node.base}/sysrq"]
    assert (node.base / "sysrq").read_text() == ""
    node.call("kc-adjust", "web1")
    assert (node.base / "sysrq").read_text() == "b"


@pytest.mark.parametrize(("line", "answer", "reset"), [
    ("StandAlone Primary/Unknown Diskless/DUnknown s", "", True),  # both connections are refused
    ("StandAlone Primary/Unknown Diskless/DUnknown s", "exit 10", False),  # the address was lost with the link
    ("StandAlone Primary/Unknown UpToDate/DUnknown s", "", False),  # for a good disk the kernel asks the handler
    (FAILED_FROZEN, "", False),  # it still waits for the peer
])
def test_adjust_resets_a_node_whose_failed_frozen_disk_cannot_reconnect_to_the_peer(
        node: FakeNode, line: str, answer: str, reset: bool) -> None:
    node.drbd("web1", line)
    node.answer("drbdadm", "connect", answer)
    (node.base / "sysrq").touch()
    node.facts({**PEER_TOOK_OVER, "peer/drbd/web1": DISCONNECTED})
    assert "sysrq" not in node.call("kc-adjust", "--dry-run", "web1").stdout
    node.call("kc-adjust", "web1")
    assert (node.base / "sysrq").read_text() == ("b" if reset else "")


@pytest.mark.parametrize("why", ["ahead too", "peer silent", "peer secondary", "peer not ahead", "connected"])
def test_adjust_does_not_reset_the_node_unless_the_peer_has_clearly_taken_over(node: FakeNode, why: str) -> None:
    node.drbd("web1", FAILED_FROZEN)
    (node.base / "sysrq").touch()
    facts: dict[str, str | None] = dict(PEER_TOOK_OVER)
    if why == "ahead too":
        node.ahead("web1").touch()
    elif why == "peer silent":
        node.links(DEAD)
    elif why == "peer secondary":
        facts["peer/drbd/web1"] = DISCONNECTED
    elif why == "peer not ahead":
        facts["peer/ahead/web1"] = None
    else:
        change_in_kernel(node, "Connected Primary/Secondary Diskless/UpToDate r", FAILED_FROZEN)
    node.facts(facts)
    node.call("kc-adjust", "web1")
    assert (node.base / "sysrq").read_text() == ""


def test_adjust_runs_drbdadm_disconnects_a_frozen_disk_first_and_refuses_a_split_brain(node: FakeNode) -> None:
    assert node.call("kc-adjust", "web1").returncode == 0
    assert node.called() == ["drbdadm adjust web1"]
    node.drbd("web1", FROZEN)
    node.call("kc-adjust", "web1")
    assert node.called() == ["drbdadm disconnect --force web1", "drbdadm adjust web1"]
    node.answer("drbdadm", "adjust", "exit 1")  # a disk that failed cannot be attached, and nothing after that is tried
    assert node.call("kc-adjust", "web1").returncode == 69
    assert node.called() == [
        "drbdadm disconnect --force web1", "drbdadm adjust web1", "drbdadm sh-dev web1", "drbdadm role web1",
        "drbdadm connect web1"]
    node.drbd("web1", "StandAlone Secondary/Unknown UpToDate/DUnknown r")
    (node.lib / "split-brain").mkdir()
    (node.lib / "split-brain/web1").touch()
    assert node.call("kc-adjust", "web1").returncode == 107
    assert node.called() == []
