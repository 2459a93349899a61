"""What still counts of the last report of a peer that is no longer heard."""

import pytest

from kisscluster.cluster.decide.facts import Copy, NodeFacts, VmFacts
from kisscluster.cluster.decide.peer_report import still_valid
from tests.unit import facts as f
from tests.unit.facts import node, vm

NOTHING = Copy(yields=True, snapshot=True)  # of what the guest does there; the other facts always stay
MAY_RUN = NOTHING._replace(running=True)
ALL = MAY_RUN._replace(failed=True, off=True, outgoing="gone", incoming="16010")
CASES = {
    "alive": (node(), vm(f.ALONE, ahead=True), ALL),
    "silent": (node(f.SILENT), vm(f.APART, even=True), ALL),
    "this node is isolated": (node(f.ISOLATED), vm(f.APART, even=True), ALL),
    "not yet fenced": (node(f.DEAD, fence=True), vm(f.APART, even=True), ALL),
    "silent, and uses the disk": (node(f.SILENT), vm(f.PEER_PRIMARY, ahead=True), ALL),
    "silent in a split brain": (node(f.SILENT), vm(f.APART, ahead=True, split=True), ALL),
    "the guest arrives": (node(f.DEAD), vm(f.ALONE, ahead=True, incoming="16010"), ALL),
    "allowed to continue alone": (node(f.DEAD), vm(f.APART, yields=True), MAY_RUN),
    "fell silent amid lost pings": (node(f.DEAD._replace(unbroken=False)), vm(f.APART, even=True), MAY_RUN),
    "has the only disk": (node(f.DEAD), vm(f.APART.replace("UpToDate", "Diskless"), even=True), MAY_RUN),
    "proven off": (node(f.DEAD, proven=True), vm(f.OUTDATED, yields=True), NOTHING),
    "before the failover": (node(f.DEAD), vm(f.APART, even=True), NOTHING),
    "after the failover": (node(f.DEAD), vm(f.ALONE, ahead=True), NOTHING),
    "boots after the failover": (node(f.SILENT), vm(f.ALONE, ahead=True), NOTHING),
}


@pytest.mark.parametrize(("facts", "guest", "valid"), CASES.values(), ids=CASES)
def test_peers_report_is_dropped_only_as_far_as_it_is_outdated(facts: NodeFacts, guest: VmFacts, valid: Copy) -> None:
    assert still_valid(facts, guest._replace(peer=ALL)) == valid
