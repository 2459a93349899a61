"""Which problems kc-status reports, and which commands it suggests."""

from __future__ import annotations

import pytest

from kisscluster.base.node_names import PEER
from kisscluster.cluster.decide.facts import Copy, Links, NodeFacts, VmFacts
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.for_tools import problems
from tests.unit import facts as f
from tests.unit.facts import copy, node, vm

STARTING = Links(storage=False, production=False, trace=False, ping=False, starting=True)
FAILED_FROZEN = "WFConnection Primary/Unknown Diskless/DUnknown s"
CHOOSE = "kc-resolve web1"
ALL = (node(), node(f.DEAD), node(f.ISOLATED), node(f.SILENT))


def reported(facts: NodeFacts, guest: VmFacts, pending: str = "") -> list[tuple[str, str]]:
    return [(item.text, item.command) for item in problems.vm_problems(facts, guest, problems.Pending(pending))]


def test_healthy_pair_has_no_problems() -> None:
    assert reported(node(), vm(f.PRIMARY, running=True)) == []
    assert reported(node(), vm(stopped=True)) == []
    assert problems.pair_problems(node(), decide(node())) == []


def test_interrupted_restore_is_reported_with_the_command_that_repeats_it() -> None:
    text = "not running: a restore or rollback was interrupted"
    begun = vm(unfinished="kc-restore web1")
    assert reported(node(), begun) == reported(node(), begun._replace(stopped=True)) == [(text, "kc-restore web1")]
    assert reported(node(), begun._replace(rewriting=True)) == []
    there = vm(f.PEER_PRIMARY, unfinished="kc-restore web1", begun_there=True)
    assert reported(node(), there) == []
    killed = vm(f.EVEN, unfinished="kc-restore web1", begun_there=True)
    assert [item.there for item in problems.vm_problems(node(), killed)] == [PEER]


def test_status_suggests_no_command_for_a_guest_while_the_heartbeat_is_starting_or_stale() -> None:
    """After a boot the peer only seems silent, because kc-heartbeat has just started."""
    for facts in (node(STARTING), node(f.DEAD, stale="no heartbeat")):
        for line in (f.CONSISTENT, f.FROZEN):
            assert not [command for _, command in reported(facts, vm(line)) if command], (facts, line)


@pytest.mark.parametrize(("facts", "guest", "command"), [
    (node(f.DEAD), vm(f.FROZEN, running=True), CHOOSE),                        # its guest is there, its handler waits
    (node(f.ISOLATED), vm(f.FROZEN, running=True), "kc-fence --confirm"),
    (node(f.DEAD), vm(f.FROZEN, running=True, even=True), ""),               # about to continue alone
    (node(), vm(f.FROZEN, running=True), ""),                                # the peer is alive, and will yield
    (node(f.DEAD), vm(f.CONSISTENT), CHOOSE),
    (node(f.SILENT), vm(f.CONSISTENT), "kc-fence --confirm"),
    (node(f.DEAD), vm(f.OUTDATED), CHOOSE),
])
def test_frozen_or_blocked_guest_is_reported_with_a_command_only_if_it_cannot_recover_by_itself(
        facts: NodeFacts, guest: VmFacts, command: str) -> None:
    assert reported(facts, guest)[-1][1] == command


@pytest.mark.parametrize("facts", ALL)
@pytest.mark.parametrize("line", [FAILED_FROZEN, "WFConnection Secondary/Unknown Diskless/DUnknown r"])
def test_kc_resolve_is_never_suggested_for_a_failed_disk(facts: NodeFacts, line: str) -> None:
    """The disk has no data to continue with, and the marker would later make a stale copy the good one."""
    assert not [command for _, command in reported(facts, vm(line)) if CHOOSE in command]


@pytest.mark.parametrize("guest", [vm(f.OUTDATED, ahead=True), vm(f.APART, copy(f.OUTDATED, ahead=True))])
def test_status_suggests_kc_resolve_if_drbd_and_the_cluster_disagree_on_the_newer_copy(guest: VmFacts) -> None:
    text, command = reported(node(), guest)[0]
    assert "disagree about which copy is newer" in text and command == CHOOSE
    assert text not in [other for other, _ in reported(node(f.DEAD), guest)], "a silent peer's report does not count"


def test_guest_that_has_just_migrated_is_not_reported_as_running_twice() -> None:
    """The peer's report is stale for a moment. The suggested command would stop the guest where it has arrived."""
    there = copy(f.EVEN, running=True)
    for drbd, expected in (("Connected Primary/Secondary UpToDate/UpToDate r", False),
                       ("Connected Primary/Primary UpToDate/UpToDate r", True)):
        texts = [text for text, _ in reported(node(), vm(drbd, there, running=True))]
        assert any(text.startswith("runs on both nodes") for text in texts) is expected


def test_status_suggests_kc_resolve_if_the_disk_with_the_newer_data_has_failed() -> None:
    old = vm("Connected Secondary/Secondary UpToDate/Diskless r", copy(f.EVEN, ahead=True))
    text, command = reported(node(), old)[-1]
    assert "the peer's disk failed with data that this node lacks" in text
    assert command == CHOOSE
    assert "may have what the other copy lacks" in problems.vm_problems(node(), old)[0].advice


@pytest.mark.parametrize(("line", "marks", "peers", "whole"), [
    ("Connected Primary/Secondary Diskless/UpToDate r", {}, copy(f.EVEN, ahead=True), True),
    ("Connected Primary/Secondary UpToDate/Diskless r", {"ahead": True}, copy(f.EVEN), True),
    ("Connected Secondary/Secondary Diskless/Diskless r", {}, copy(f.EVEN), False),
    ("WFConnection Secondary/Unknown Diskless/DUnknown r", {}, copy(f.EVEN), False),
    ("Connected Secondary/Secondary UpToDate/Diskless r", {}, copy(f.EVEN, ahead=True), False),
    ("Connected Secondary/Secondary Diskless/UpToDate r", {"ahead": True}, copy(f.EVEN), False),
])
def test_replacing_a_failed_disk_is_advised_only_if_the_other_copy_is_complete(
        line: str, marks: dict[str, bool], peers: Copy, whole: bool) -> None:
    """No command helps while the disk does not answer."""
    found = [one for one in problems.vm_problems(node(), vm(line, peers, **marks)) if "has failed" in one.text]
    assert found and all(("replace it" in one.advice) is whole and not one.command for one in found)


def test_status_suggests_kc_adjust_on_the_peer_if_its_drbd_resource_is_down() -> None:
    [found] = problems.vm_problems(node(), vm(f.ALONE, running=True)._replace(drbd_age=60))
    assert (found.topic, found.command, found.there) == ("resource", "kc-adjust -v web1", PEER)
    assert not any(one.topic == "resource" for one in problems.vm_problems(node(f.DEAD), vm(f.ALONE, running=True)))


def test_stopped_heartbeat_is_reported_alone_without_the_problems_that_follow_from_it() -> None:
    """Its command also helps if a unit is masked."""
    facts = node(stale="kc-heartbeat is not running")
    [found] = problems.pair_problems(facts, decide(facts))
    assert "unmask kisscluster.target kc-heartbeat" in found.command


@pytest.mark.parametrize(("mine", "peers"), [(copy(f.EVEN, failed=True), copy(f.EVEN, failed=True)),
                                             (copy(f.EVEN, off=True), copy(f.EVEN, off=True))])
def test_guest_that_failed_or_switched_off_on_either_node_is_reported_with_kc_vm_start_for_that_node(
        mine: Copy, peers: Copy) -> None:
    for facts, there in ((vm()._replace(me=mine), ""), (vm()._replace(peer=peers), PEER)):
        [found] = problems.vm_problems(node(), facts)
        assert found.command.endswith("kc-vm-start web1") and found.there == there
        assert ("on the peer" in found.text) == bool(there)
    assert not any(one.there for one in problems.vm_problems(node(f.DEAD), vm(f.APART, peers))), "it cannot"


def test_status_reports_a_split_brain_in_one_line_with_one_command() -> None:
    split = vm("StandAlone Primary/Unknown UpToDate/DUnknown r", running=True, split=True)
    ((text, command),) = reported(node(), split)
    assert text.startswith("split brain: both copies were written to") and command == CHOOSE
    both = vm(f.ALONE, copy(f.ALONE, ahead=True), running=True, ahead=True)
    assert reported(node(), both) == [(text, command)]


@pytest.mark.parametrize(("mine", "peers", "expected"), [(True, False, True), (False, True, True), (True, True, False)])
def test_fence_command_on_only_one_node_is_reported(mine: bool, peers: bool, expected: bool) -> None:
    facts = node(fence=peers, me_fence=mine)
    assert any("only one of the nodes has a fence command" in item.text
               for item in problems.pair_problems(facts, decide(facts))) is expected


def test_status_reports_a_guest_as_about_to_start_only_if_the_node_can_start_guests() -> None:
    """A node cannot if /var/lib/kisscluster has become read-only, for example."""
    unable = node(me={"unable": True})
    for facts, expected in ((node(), "it is about to start"), (unable, "this node can start nothing now")):
        [found] = problems.vm_problems(facts, vm())
        assert found.text == f"not running: {expected}"


@pytest.mark.parametrize("state", ["SyncSource", "PausedSyncS"])
def test_target_reports_a_resync_whose_end_the_source_has_missed(state: str) -> None:
    source = copy(f"{state} Primary/Secondary UpToDate/Inconsistent r", running=True)
    ended = vm(f.PEER_PRIMARY, source, drbd_age=60.0)
    missed = (f"it cannot fail over: {PEER} has missed the end of the resync",
              "drbdadm pause-sync web1; drbdadm resume-sync web1")
    assert reported(node(), ended) == [missed]
    assert missed not in reported(node(f.DEAD), ended)
    assert reported(node(), ended._replace(drbd_age=1.0)) == []  # each source ends a moment later
    assert reported(node(), ended._replace(peer=copy(f.PRIMARY, running=True))) == []


def test_guest_whose_copies_are_disputed_is_not_about_to_start() -> None:
    refused = vm("StandAlone Primary/Unknown Outdated/Outdated r", ahead=True)
    for facts in (node(), node(Links(storage=False))):
        choice, down = problems.vm_problems(facts, refused)
        assert (choice.command, down.full_text) == (CHOOSE, "not running: it waits until you choose a copy")


def test_status_suggests_no_repair_for_disks_disconnected_by_a_node_that_shuts_down() -> None:
    """It has disconnected its disks on purpose, and returns in standby if it left in standby."""
    going = {"leaving": True, "standby": True}
    for facts in (node(me=going), node(peer=going)):
        [found] = problems.vm_problems(facts, vm(f.ALONE, running=True))
        assert (found.topic, found.command, found.advice) == ("apart", "", "")
    assert not any(one.command for one in problems.pair_problems(facts, decide(facts)))


@pytest.mark.parametrize(("line", "peers", "there"), [
    ("StandAlone Primary/Unknown UpToDate/Outdated r", None, ""),
    (f.ALONE, "StandAlone Secondary/Unknown Outdated/DUnknown r", PEER),
])
def test_status_suggests_kc_adjust_for_disconnected_copies_and_names_the_node_to_run_it_on(
        line: str, peers: str | None, there: str) -> None:
    [item] = problems.vm_problems(f.node(), f.vm(line, f.copy(peers), running=True))
    assert (item.topic, item.command, item.there) == ("apart", "kc-adjust -v web1", there)


def test_peers_disk_does_not_count_as_down_while_its_report_may_be_late() -> None:
    [found] = problems.vm_problems(node(), vm(f.ALONE, running=True)._replace(drbd_age=0.5))
    assert found.topic == "apart"
