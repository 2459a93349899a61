"""Whether this node may make a guest's disk primary."""

from __future__ import annotations

from itertools import product

import pytest

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.promote import Promotion, may_promote, verdict, verdict_for_tools
from tests.unit import facts as f
from tests.unit.facts import APART, CONSISTENT, DEAD, ISOLATED, OUTDATED, SILENT, copy, node, vm

FAILED = "Connected Secondary/Secondary Diskless/UpToDate r"
PEER_FAILED = "Connected Secondary/Secondary UpToDate/Diskless r"
RESYNCING = "SyncTarget Secondary/Secondary Inconsistent/UpToDate r"
BLANK = "WFConnection Secondary/Unknown Inconsistent/DUnknown r"


@pytest.mark.parametrize(("facts", "guest", "kind"), [
    (node(), vm(f.PRIMARY), Promotion.DONE),
    (node(), vm(), Promotion.GO),
    (node(), vm(f.PEER_PRIMARY), Promotion.REFUSE),
    (node(), vm(f.EVEN, copy("WFConnection Primary/Unknown UpToDate/DUnknown s")), Promotion.REFUSE),
    (node(stale="dead"), vm(), Promotion.WAIT),
    (node(), vm(None), Promotion.WAIT),
    (node(f.DEAD), vm(f.OUTDATED, even=True), Promotion.STALE_COPY),
    (node(f.DEAD), vm("WFConnection Secondary/Unknown Inconsistent/DUnknown r", ahead=True), Promotion.STALE_COPY),
    (node(f.DEAD), vm(f.APART, even=True), Promotion.GO_ALONE),
    (node(), vm(f.APART), Promotion.CLAIM),
    (node(), vm(f.APART, copy(f.FROZEN)), Promotion.REFUSE),
    (node(), vm(f.APART, copy(f.APART, ahead=True)), Promotion.WAIT),
    (node(f.DEAD), vm(f.APART), Promotion.CLAIM),
    (node(), vm(f.APART, ahead=True), Promotion.CLAIM),                      # what the living peer does is not known
    (node(), vm(f.APART, copy(f.APART), ahead=True), Promotion.GO_ALONE),
    (node(), vm(f.APART, copy(f.ALONE, ahead=True), ahead=True), Promotion.REFUSE),
    # beside a failed disk the kernel compares nothing: a copy of last week is UpToDate there
    (node(), vm(PEER_FAILED, copy(FAILED, ahead=True)), Promotion.WAIT),
    (node(), vm(PEER_FAILED), Promotion.WAIT),  # the peer has not reported yet whether it is ahead
    (node(), vm(PEER_FAILED, copy(FAILED)), Promotion.GO),                   # it failed while both were the same
    (node(), vm(PEER_FAILED, copy(FAILED, ahead=True), ahead=True), Promotion.GO),
    (node(), vm(FAILED, copy(PEER_FAILED), ahead=True), Promotion.WAIT),
    (node(), vm(FAILED, copy(PEER_FAILED, ahead=True)), Promotion.WAIT),
    (node(), vm(RESYNCING), Promotion.WAIT),
])
def test_promotion_proceeds_waits_or_is_refused_according_to_both_disks_and_whether_the_peer_is_dead(
        facts: NodeFacts, guest: VmFacts, kind: str) -> None:
    assert verdict(facts, guest).kind == kind


@pytest.mark.parametrize("guest", [vm(RESYNCING), vm(FAILED, copy(PEER_FAILED, ahead=True))])
def test_tool_may_write_through_the_peers_copy(guest: VmFacts) -> None:
    assert verdict_for_tools(node(), guest).kind == Promotion.GO


def test_node_without_an_installed_peer_promotes_a_disk_only_if_it_is_complete_and_marked_as_newer() -> None:
    disks = (APART, CONSISTENT, OUTDATED, BLANK)
    for links, line, even, ahead in product((DEAD, SILENT, ISOLATED), disks, (False, True), (False, True)):
        allowed = may_promote(node(links, missing=True), vm(line, even=even, ahead=ahead))
        assert allowed == (ahead and line in (APART, CONSISTENT))


def test_refusal_names_a_disk_that_has_not_appeared() -> None:
    assert "is missing" in verdict(node(), vm(None, missing="yes")).reason
