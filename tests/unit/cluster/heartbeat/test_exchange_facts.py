"""kc-heartbeat's state files: what survives a restart, what counts as a change, and the order of the markers."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from kisscluster.base.state import State
from kisscluster.cluster.heartbeat.peer_nic import Card
from tests.unit.cluster.heartbeat.nodes import NodeWithFiles
from tests.unit.facts import APART, EVEN

MAC = bytes.fromhex("525400000001")


@pytest.fixture
def node(tmp_path: Path) -> NodeWithFiles:
    out = NodeWithFiles(tmp_path)
    for _ in range(3):
        out.round(drbd_web1=EVEN)
    assert out.run.has("even/web1")
    return out


def test_heartbeat_restart_keeps_the_disks_sync_marks_and_removes_old_reports(node: NodeWithFiles) -> None:
    for name in ("peer/local/running/web1", "peer/decision", "drbd/gone", "links"):
        node.run.write(name, "old")
    node.run.write("yields/web2", "")
    node.run.remove("peer/local/running/web1")               # leaves an empty folder
    exchange = node.start()
    assert exchange.marks == {"even/web1": "", "yields/web2": ""}
    assert not node.run.has("peer/decision") and not node.run.has("drbd/gone") and not node.run.has("links")


def test_changed_flag_or_disk_request_of_the_peer_counts_as_a_change_but_its_decision_text_does_not(
        node: NodeWithFiles) -> None:
    for _ in range(8):                                       # no longer starting, the LAN not yet steady
        node.round(drbd_web1=EVEN)
    assert node.round(drbd_web1=EVEN) == set()
    assert node.round(drbd_web1=EVEN, decision="home all is well") == set()
    assert node.round(drbd_web1=EVEN, local_fit="yes") == {"peer/local/fit"}
    assert node.round(drbd_web1=EVEN, local_fit="yes", claim_web1="home")


def test_marker_takeover_travels_as_the_value_of_ahead(node: NodeWithFiles) -> None:
    node.state.write("ahead/web1", "")
    node.state.write("takeover/web1", "")
    for _ in range(3):
        node.round(drbd_web1=EVEN, ahead_web1="takeover")
    assert node.exchange.facts["ahead/web1"] == node.run.read("peer/ahead/web1") == "takeover"


def test_node_yields_nothing_until_its_fence_command_must_have_ended(node: NodeWithFiles) -> None:
    node.kernel["web1"] = APART
    for seconds, yields in ((60, False), (-1, True)):
        node.run.write("fencing", f"{node.now + seconds}")
        for _ in range(3):
            node.round(drbd_web1=APART, claim_web1="home")
        assert (node.run.has("yields/web1"), node.run.has("even/web1")) == (yields, not yields)


def test_releasing_a_disk_to_the_peer_clears_its_in_sync_mark_until_the_copies_are_in_sync_again(
        node: NodeWithFiles) -> None:
    node.kernel["web1"] = APART
    node.round(drbd_web1=APART)
    assert node.run.has("even/web1")
    node.round(drbd_web1=APART, claim_web1="home")
    node.round(drbd_web1=APART, claim_web1="home")
    assert node.run.has("yields/web1") and not node.run.has("even/web1")
    for _ in range(2):
        node.round(drbd_web1="WFConnection Primary/Unknown UpToDate/Outdated r", ahead_web1="")
    assert node.run.has("yields/web1")
    node.kernel["web1"] = EVEN
    for _ in range(3):
        node.round(drbd_web1=EVEN)
    assert not node.run.has("yields/web1") and node.run.has("even/web1")


def test_node_does_not_release_a_disk_whose_in_sync_mark_cannot_be_removed(
        node: NodeWithFiles, monkeypatch: pytest.MonkeyPatch) -> None:
    node.kernel["web1"] = APART
    monkeypatch.setattr(node.run, "remove", lambda *_: (_ for _ in ()).throw(OSError(30, "read-only")))
    for _ in range(3):
        node.round(drbd_web1=APART, claim_web1="home")
    assert node.run.has("even/web1") and not node.run.has("yields/web1")
    assert node.exchange.failed


def test_node_does_not_release_a_disk_with_newer_data_to_the_peer(node: NodeWithFiles) -> None:
    node.kernel["web1"] = APART
    node.state.write("ahead/web1", "")
    for _ in range(3):
        node.round(drbd_web1=APART, claim_web1="home")
    assert not node.run.has("yields/web1")


def test_release_of_a_disk_is_withdrawn_if_it_is_marked_as_newer_at_the_same_moment(
        node: NodeWithFiles, monkeypatch: pytest.MonkeyPatch) -> None:
    """kc-fence-peer writes `ahead` between the first check and the write of `yields` ("Mark first, check second")."""
    write = node.run.write

    def slow(name: str, text: str) -> bool:
        if name == "yields/web1":
            node.state.write("ahead/web1", "")
        return write(name, text)
    node.kernel["web1"] = APART
    monkeypatch.setattr(node.run, "write", slow)
    for _ in range(3):
        node.round(drbd_web1=APART, claim_web1="home")
        assert not node.run.has("yields/web1")
    assert node.state.has("ahead/web1")


@pytest.mark.parametrize(("mine", "peers", "yields"), [("home", "away", False), ("away", "home", True),
                                                      ("home", "home", False), ("away", "away", False)])
def test_guests_home_node_gets_the_disk_if_both_nodes_ask_for_it(
        node: NodeWithFiles, mine: str, peers: str, yields: bool) -> None:
    node.kernel["web1"] = APART
    node.run.write("claim/web1", mine)
    for _ in range(3):
        node.round(drbd_web1=APART, claim_web1=peers)
    assert node.run.has("yields/web1") is yields


def test_state_file_of_the_peers_disk_is_written_after_the_disks_marks_and_removed_before_them(
        node: NodeWithFiles, monkeypatch: pytest.MonkeyPatch) -> None:
    """A command that reads in between would conclude that the peer is not ahead, or has not yielded."""
    done: list[tuple[bool, str]] = []
    write, remove = State.write, State.remove

    def note(kind: bool, call: Callable[..., bool]) -> Callable[..., bool]:
        def noted(self: State, name: str, *more: str) -> bool:
            done.append((kind, name))
            return call(self, name, *more)
        return noted
    monkeypatch.setattr(State, "write", note(True, write))
    monkeypatch.setattr(State, "remove", note(False, remove))
    node.kernel["web1"] = APART
    node.round(drbd_web1=APART, yields_web1="")
    node.round(drbd_web1=APART, yields_web1="")
    assert done.index((True, "peer/yields/web1")) < done.index((True, "peer/drbd/web1"))
    done.clear()
    node.kernel["web1"] = EVEN
    node.round(drbd_web1=APART, yields_web1="")
    assert done.index((False, "peer/drbd/web1")) < done.index((False, "peer/yields/web1"))


def test_heartbeat_does_not_renew_its_timestamp_if_a_state_file_could_not_be_written(
        node: NodeWithFiles, monkeypatch: pytest.MonkeyPatch) -> None:
    """/run is full for a moment. The old `links` must not look current."""
    write = State.write

    def full(state: State, name: str, text: str) -> bool:
        if name == "links":
            raise OSError(28, "No space left on device")
        return write(state, name, text)
    alive = node.run.read("alive")
    monkeypatch.setattr(State, "write", full)
    node.now += 10
    node.round(drbd_web1=EVEN)
    assert node.run.read("alive") == alive
    monkeypatch.setattr(State, "write", write)
    node.round(drbd_web1=EVEN)
    assert node.run.read("alive") != alive


def test_heartbeat_reports_a_guests_vm_generation_id(node: NodeWithFiles) -> None:
    node.run.write("local/generation/web1", "yes 1 any")
    assert node.exchange.local(node.liveness)["local/generation/web1"] == "yes 1 any"


def test_heartbeat_reports_that_a_guest_has_a_snapshot_but_omits_its_size(node: NodeWithFiles) -> None:
    """The size changes all the time, and each change would wake the peer's kc-failover."""
    node.run.write("snapshot/web1", "65536")
    assert node.exchange.local(node.liveness)["local/snapshot/web1"] == ""
    node.run.remove("snapshot/web1")
    assert "local/snapshot/web1" not in node.exchange.local(node.liveness)


def test_heartbeat_remembers_the_peers_mac_addresses_over_a_restart(tmp_path: Path) -> None:
    node = NodeWithFiles(tmp_path)
    node.liveness.cards["production"] = Card(MAC, True)
    node.round(drbd_web1=EVEN)
    kept = State(str(tmp_path / "run")).read("peer/card/production")
    assert kept == "52:54:00:00:00:01 always"
    node.state.write("card/production", kept)
    assert node.start().cards() == {"storage": Card(), "production": Card(MAC, True)}
