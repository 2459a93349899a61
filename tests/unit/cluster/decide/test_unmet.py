"""Which copy may start a guest before DRBD has compared the two."""

import pytest

from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import Copy, NodeFacts, VmFacts
from kisscluster.cluster.decide.unmet import is_met, may_lack_writes

BOOTED = Drbd.parse("WFConnection Secondary/Unknown Consistent/DUnknown r")
BESIDE_NO_DISK = Drbd.parse("Connected Secondary/Secondary UpToDate/Diskless r")
EVEN = Drbd.parse("Connected Secondary/Secondary UpToDate/UpToDate r")


@pytest.mark.parametrize("drbd", [BOOTED, BESIDE_NO_DISK])
@pytest.mark.parametrize(("mine", "peers", "waits"), [
    ("1", "1", False), ("2", "1", False), ("3", "2", False), ("1", "", False), ("", "3", False),
    ("1", "2", True), ("2", "2", True), ("2", "3", True), ("3", "3", True),
])
def test_copy_waits_for_one_that_may_be_newer(drbd, mine, peers, waits):
    vm = VmFacts("web1", True, Copy(drbd, unmet=mine), Copy(BOOTED, unmet=peers))
    assert may_lack_writes(NodeFacts(), vm) == waits
    assert not may_lack_writes(NodeFacts(), vm._replace(me=vm.me._replace(ahead=True)))


@pytest.mark.parametrize(("drbd", "peer", "expected"), [
    (EVEN, Copy(), True), (BOOTED, Copy(BOOTED), False),
    (BESIDE_NO_DISK, Copy(BOOTED), True), (BESIDE_NO_DISK, Copy(BOOTED, unmet="3"), False),
    (BESIDE_NO_DISK, Copy(), False),
])
def test_marker_outlives_a_connection_to_a_booted_peer_without_a_disk(drbd, peer, expected):
    assert is_met(VmFacts("web1", True, Copy(drbd, unmet="1"), peer)) == expected
