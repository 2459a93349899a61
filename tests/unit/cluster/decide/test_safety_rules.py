"""Every rule of docs/dev/data-safety.md has its counterexample here."""

import pytest

from kisscluster.cluster.decide.facts import Links, NodeFacts, VmFacts
from kisscluster.cluster.decide.quorum import Share
from kisscluster.cluster.decide.safety_rules import (
    belongs_here,
    both_ahead,
    is_mirrored,
    keeps_old_instance_out,
    leaves_behind,
    may_give_up,
    may_go_alone,
    only_copy,
    overtaken,
    waits_for_proof,
)
from tests.unit import facts as f
from tests.unit.facts import copy, node, vm

FAILED = "Connected Secondary/Secondary Diskless/UpToDate r"
PEER_FAILED = "Connected Secondary/Secondary UpToDate/Diskless r"
MIGRATING = "Connected Primary/Primary UpToDate/UpToDate r"
BROKEN = Links(storage=False, production=False, trace=False, unbroken=False)


@pytest.mark.parametrize(("facts", "guest", "expected"), [
    (node(f.DEAD), vm(f.APART, even=True), True),
    (node(f.DEAD), vm(f.APART), False),                                   # storage cut, later the peer dies
    (node(BROKEN), vm(f.APART, even=True), False),                        # woke up beside a peer that died
    (node(f.SILENT), vm(f.APART, even=True), False),                      # only its heartbeat is dead
    (node(f.ISOLATED), vm(f.APART, even=True), False),                    # this node is the isolated one
    (node(f.DEAD, fence=True), vm(f.APART, even=True), False),            # the fence command must succeed first
    (node(f.DEAD, fence=True, proven=True), vm(f.APART, even=True), True),
    (node(f.DEAD, fence=True, unreachable=True), vm(f.APART, even=True), True),  # a board that died with its machine
    (node(f.SILENT, fence=True, unreachable=True), vm(f.APART, even=True), False),
    (node(f.DEAD), vm(f.APART, even=True, yields=True), False),           # this node has yielded
    (node(), vm(f.APART, copy(yields=True)), True),
    (node(), vm(f.APART, copy(yields=True), yields=True), False),
    (node(f.DEAD), vm(f.APART, copy(yields=True)), False),                # a dead peer's `yields` does not count
    (node(), vm(f.APART, even=True), False),
    (node(f.ISOLATED), vm(f.APART, ahead=True), True),                    # the last survivor, rebooted
    (node(stale="no heartbeat"), vm(f.APART, ahead=True), False),
    (node(Links(starting=True)), vm(f.APART, ahead=True), False),
    (node(f.DEAD._replace(member=False)), vm(f.APART, ahead=True), False),     # a copy, or the old machine
])
def test_node_continues_alone_only_if_the_peer_cannot_have_newer_data(
        facts: NodeFacts, guest: VmFacts, expected: bool) -> None:
    assert may_go_alone(facts, guest) is expected


@pytest.mark.parametrize(("facts", "guest", "expected"), [
    (node(), vm(f.PRIMARY), True),
    (node(peer={"lan": "gone"}), vm(f.PRIMARY), False),
    (node(me={"config": "a"}, peer={"config": "b"}), vm(f.PRIMARY), False),
    (node(f.SILENT), vm(f.PRIMARY), False),
    (node(), vm(f.ALONE), False),
    (node(), vm(f.PRIMARY, ahead=True), False),
    (node(me={"unable": True}), vm(f.PRIMARY, ahead=True), True),  # /var may be read-only
    (node(), vm("SyncSource Primary/Secondary UpToDate/Inconsistent r"), False),
])
def test_node_hands_a_guest_over_only_if_the_peer_can_run_it(facts: NodeFacts, guest: VmFacts, expected: bool) -> None:
    assert may_give_up(facts, guest) is expected


@pytest.mark.parametrize(("kind", "guest", "expected"), [
    ("all", vm(at_home=False), True), ("none", vm(), False), ("hold", vm(), False),
    ("home", vm(), True), ("home", vm(at_home=False), False),
    ("home", vm(f.APART, copy(ahead=True)), False), ("home", vm(f.APART, ahead=True, at_home=False), True),
    ("home", vm(f.APART, copy(ahead=True), ahead=True), True),
    ("home", vm(None), True), ("home", vm(None, copy(ahead=True)), False),
    # connected: the good copy wins, whatever old markers there are ("The good copy first")
    ("home", vm("SyncTarget Secondary/Secondary Inconsistent/UpToDate r"), False),
    ("home", vm("SyncSource Secondary/Secondary UpToDate/Inconsistent r", at_home=False), True),
    ("home", vm(PEER_FAILED, at_home=False), True), ("home", vm(FAILED), False),
    ("home", vm(f.EVEN, copy(ahead=True)), True), ("home", vm(f.EVEN, ahead=True, at_home=False), False),
    ("home", vm("Connected Secondary/Secondary Diskless/Diskless r"), True),
    ("all", vm("SyncTarget Secondary/Secondary Inconsistent/UpToDate r"), True),
    ("none", vm(PEER_FAILED), False), ("hold", vm(PEER_FAILED), False),
])
def test_guests_node_is_chosen_by_the_quorum_decision_and_by_the_up_to_date_disk(
        kind: str, guest: VmFacts, expected: bool) -> None:
    assert belongs_here(Share(kind), node(), guest) is expected


@pytest.mark.parametrize(("facts", "expected"), [
    (node(peer={"lan": "gone"}), True), (node(peer={"standby": True}), True),
    (node(peer={"lan": "lost"}), False), (node(peer={"lan": ""}), False),
    (node(f.NO_LAN, peer={"lan": "gone"}), False), (node(f.SILENT, peer={"lan": "gone"}), False),
])
def test_guest_that_runs_nowhere_starts_here_if_its_home_node_cannot_run_it(facts: NodeFacts, expected: bool) -> None:
    assert belongs_here(Share.HOME, facts, vm(at_home=False)) is expected
    assert not belongs_here(Share.NONE, facts, vm(at_home=False))


@pytest.mark.parametrize(("guest", "expected"), [
    (vm(f.ALONE, running=True, ahead=True), False),  # a planned reboot of the peer: it runs on here
    (vm(f.FROZEN, running=True, even=True), True), (vm(f.FROZEN, running=True), False),
    (vm(f.FROZEN, running=True, even=True, ahead=True), False),
    (vm("WFConnection Secondary/Unknown Diskless/DUnknown r", ahead=True), False),
    (vm(f.APART, even=True), True), (vm(None, even=True), True), (vm(f.APART, running=True, even=True), True),
    (vm(f.APART, ahead=True), False), (vm(f.APART, even=True, ahead=True), False),
    (vm(f.APART, even=True, unready=True), True), (vm(f.FROZEN, running=True, even=True, unready=True), True),
    (vm(f.APART), False),                            # a copy that is behind starts nothing
    (vm(f.APART, even=True, yields=True), False),
    (vm(f.APART, even=True, stopped=True), False), (vm(f.APART, even=True, off=True), False),
    (vm(f.APART, even=True, failed=True), False),
])
def test_peer_is_fenced_only_for_a_waiting_guest_that_could_then_run_here(guest: VmFacts, expected: bool) -> None:
    assert waits_for_proof(node(f.DEAD), guest) is expected
    assert not waits_for_proof(node(f.DEAD._replace(unbroken=False)), guest)


def test_node_that_shuts_down_fences_only_for_a_frozen_guest():
    facts = node(f.DEAD, me={"leaving": True})
    assert waits_for_proof(facts, vm(f.FROZEN, running=True, even=True))
    assert not waits_for_proof(facts, vm(f.APART, even=True))


def test_only_a_copy_that_alone_is_ahead_starts_before_the_peer_is_proven_off():
    unproven, ahead = node(f.DEAD, fence=True), vm(f.APART, ahead=True, at_home=False)
    assert belongs_here(Share.HOLD, unproven, ahead)
    assert not belongs_here(Share.HOLD, unproven, vm(f.APART, even=True))
    assert not belongs_here(Share.HOLD, unproven, ahead._replace(split=True))
    assert not belongs_here(Share.HOLD, unproven._replace(maintenance=True), ahead)
    assert not belongs_here(Share.HOLD, node(f.DEAD._replace(ping=False), fence=True), ahead)


def test_frozen_disk_counts_as_superseded_only_if_a_living_peer_reports_newer_data() -> None:
    assert overtaken(node(), vm(f.FROZEN, copy(ahead=True)))
    assert not overtaken(node(f.DEAD), vm(f.FROZEN, copy(ahead=True)))
    assert not overtaken(node(), vm(f.FROZEN, copy(ahead=True), ahead=True))


@pytest.mark.parametrize(("facts", "guest", "expected"), [
    (node(), vm(f.PEER_PRIMARY), True),
    (node(), vm(f.PEER_PRIMARY, ahead=True), False),                          # both would stay ahead, and apart
    (node(), vm(f.PRIMARY), False),
    (node(), vm(f.EVEN), False),
    (node(), vm("SyncTarget Secondary/Primary Inconsistent/UpToDate r"), True),
    (node(), vm(None), False),
    (node(peer={"leaving": True}), vm(f.PEER_PRIMARY), False),
    (node(f.DEAD, stale="no heartbeat"), vm(f.PEER_PRIMARY), False),
])
def test_node_shutdown_disconnects_the_disks_that_the_peer_uses(
        facts: NodeFacts, guest: VmFacts, expected: bool) -> None:
    assert leaves_behind(facts, guest) is expected


@pytest.mark.parametrize(("facts", "guest", "only"), [
    (node(), vm(f.ALONE), True),
    (node(), vm(f.PRIMARY, copy(f.PEER_PRIMARY, even=True)), False),
    (node(peer={"leaving": True}), vm(f.PRIMARY, copy(f.PEER_PRIMARY, even=True)), False),   # it could still continue
    (node(peer={"leaving": True}), vm(f.PRIMARY, copy(f.PEER_PRIMARY)), True),
    (node(peer={"leaving": True}), vm(f.PRIMARY), False),                                    # it has not reported since
    (node(peer={"leaving": True}), vm(f.EVEN, copy(f.EVEN)), False),                         # both shut down
    (node(peer={"leaving": True}), vm(f.EVEN, copy(f.EVEN), even=True), True),
    (node(peer={"leaving": True}), vm(f.EVEN, copy(f.EVEN, even=True), even=True), False),
    (node(peer={"leaving": True}), vm(f.PEER_PRIMARY, copy(f.PRIMARY), even=True), False),
    (node(peer={"leaving": True}), vm(MIGRATING, copy(MIGRATING)), False),                   # it still writes there
    (node(f.DEAD, peer={"leaving": True}), vm(f.PRIMARY, copy(f.PEER_PRIMARY)), False),
    (node(), vm(None), False),
])
def test_disk_counts_as_the_only_current_copy_before_the_peer_disconnects_to_shut_down(
        facts: NodeFacts, guest: VmFacts, only: bool) -> None:
    """The marker must be written before the peer takes its copy away."""
    assert only_copy(facts, guest) is only
    if only:
        assert not is_mirrored(facts, guest)


@pytest.mark.parametrize(("guest", "expected"), [
    (vm(f.APART, copy(ahead=True), ahead=True), True),
    (vm(f.APART, copy(), ahead=True), False),        # the newest copy
    (vm(f.ALONE, copy(ahead=True), ahead=True), False),  # it writes: both have continued
    (vm(f.EVEN, copy(ahead=True), ahead=True), False), (vm(None, copy(ahead=True), ahead=True), False),
])
def test_mark_as_newer_is_doubted_if_both_nodes_have_it_on_a_disconnected_unused_disk(
        guest: VmFacts, expected: bool) -> None:
    assert both_ahead(guest) is expected


@pytest.mark.parametrize(("links", "peer", "expected"), [
    (f.DEAD, copy(), True), (Links(), copy(f.FROZEN), True), (Links(), copy(f.APART), False)])
def test_takeover_also_keeps_the_old_instance_out_while_the_disk_is_still_down_after_a_boot(
        links: Links, peer: object, expected: bool) -> None:
    assert keeps_old_instance_out(node(links), vm(None, peer, takeover=True)) is expected
