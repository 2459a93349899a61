"""The rules for the markers `even` and `yields`."""

import pytest

from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import Copy
from kisscluster.cluster.decide.sync_marks import is_mirrored, next_even, next_yields, peer_lost_disk
from tests.unit import facts as f
from tests.unit.facts import copy

RUNNING_APART = "WFConnection Primary/Unknown UpToDate/DUnknown r"
FAILED = "WFConnection Primary/Unknown Diskless/DUnknown s"
HALF = "WFConnection Primary/Unknown Inconsistent/DUnknown s"
TARGET_DONE = "Connected Secondary/Primary UpToDate/UpToDate r"
SOURCE_NOT = "SyncSource Primary/Secondary UpToDate/Inconsistent r"


@pytest.mark.parametrize(("before", "me", "peer", "after"), [
    (False, copy(f.EVEN), copy(f.EVEN), True),
    (False, copy(TARGET_DONE), copy(SOURCE_NOT), False),       # only this node considers itself UpToDate
    (True, copy(TARGET_DONE), copy(SOURCE_NOT), False),
    (False, copy(f.EVEN), copy(), False),                      # the peer's report is stale
    (True, copy(f.APART), copy(), True),                       # the peer died
    (True, copy(f.APART), copy(f.FROZEN), True),               # it is frozen, so it cannot have continued
    (True, copy(f.APART), copy(RUNNING_APART), False),         # it was unfrozen by hand
    (True, copy(f.APART), copy(f.ALONE), False),
    (True, copy(f.APART, ahead=True), copy(), True),           # about to continue alone: the last check needs `even`
    (True, copy(f.ALONE, ahead=True), copy(), False),          # it continued alone
    (False, copy(f.EVEN, ahead=True), copy(f.EVEN), False),
    (True, copy(f.APART), copy(ahead=True), False),
    (True, copy(f.EVEN, yields=True), copy(f.EVEN), False),
    (True, copy(None), copy(f.EVEN), False),                   # not up: unknown
    (True, copy(f.CONSISTENT), copy(), False),
    (True, copy(f.OUTDATED), copy(), False),
    (False, copy(f.APART), copy(f.APART), False),
])
def test_in_sync_mark_is_set_when_both_copies_are_equal_and_cleared_once_they_may_differ(
        before: bool, me: Copy, peer: Copy, after: bool) -> None:
    assert next_even(before, me, peer, peer) is after


@pytest.mark.parametrize("last", [copy(ahead=True), copy(f.ALONE), copy(RUNNING_APART)])
def test_stale_report_of_the_peer_can_clear_a_disks_in_sync_mark_but_never_set_it(last: Copy) -> None:
    """The peer reported `ahead` in the heartbeat that a local change made stale, and died before the next one."""
    assert not next_even(True, copy(f.APART), copy(), last)
    assert not next_even(False, copy(f.EVEN), copy(), copy(f.EVEN))


@pytest.mark.parametrize(("before", "me", "peer", "known", "gives_way", "after"), [
    (False, copy(f.APART), copy(claim=True), True, False, True),
    (False, copy(f.APART), copy(claim=True), False, False, False),          # sent before the link flapped
    (False, copy(f.PEER_PRIMARY), copy(claim=True), True, False, True),     # the local DRBD has not noticed yet
    (False, copy(f.FROZEN), copy(claim=True), True, True, False),           # primary
    (False, copy(f.APART, ahead=True), copy(claim=True), True, True, False),
    (False, copy(f.APART, claim=True), copy(claim=True), True, False, False),
    (False, copy(f.APART, claim=True), copy(claim=True), True, True, True),
    (False, copy(f.APART), copy(ahead=True), True, True, False),            # the peer has not asked
    (False, copy(None), copy(claim=True), True, False, True),
    (False, copy(f.APART), copy(f.FROZEN), True, False, True),              # a frozen primary asks by its state
    (False, copy(f.PEER_PRIMARY), copy(f.FROZEN), True, False, True),
    (False, copy(f.FROZEN), copy(f.FROZEN), True, True, False),             # during a migration neither can yield
    (True, copy(f.APART), copy(f.FROZEN), True, False, True),
    (True, copy(f.APART), copy(ahead=True), True, False, True),             # stands while it is ahead
    (True, copy(f.APART), copy(), False, False, True),                      # and while we do not know
    (True, copy(f.EVEN), copy(), True, False, False),
    (False, copy(f.APART), copy(FAILED), True, False, False),               # ours is the only good copy
    (False, copy(f.APART), copy(FAILED, claim=True), True, True, False),
    (False, copy(f.APART), copy(HALF, claim=True), True, True, False),
    (False, copy(f.APART), copy(f.OUTDATED, claim=True), True, True, False),
    (False, copy(f.APART), copy(f.CONSISTENT, claim=True), True, False, True),
    (False, copy(f.APART), copy(None, claim=True), True, False, True),      # it asks, and its disk is not known
    (True, copy(f.APART), copy(FAILED), True, False, False),                # failed before it continued alone
    (True, copy(f.APART), copy(FAILED, ahead=True), True, False, True),     # and after
])
def test_node_releases_a_disk_only_to_a_peer_that_asks_and_has_a_usable_copy(
        before: bool, me: Copy, peer: Copy, known: bool, gives_way: bool, after: bool) -> None:
    assert next_yields(before, me, peer, known, gives_way, False) is after


@pytest.mark.parametrize("before", [False, True])
def test_node_makes_no_new_promise_to_a_peer_that_may_be_off(before: bool) -> None:
    assert next_yields(before, copy(f.APART), copy(f.FROZEN), True, False, True) is before


@pytest.mark.parametrize(("state", "obsolete"), [
    ("Connected Primary/Secondary Diskless/UpToDate r", True),
    ("Connected Secondary/Secondary Diskless/UpToDate r", False),           # the peer's may only look good
    ("Connected Primary/Secondary Diskless/Inconsistent s", False),
    ("WFConnection Primary/Unknown Diskless/DUnknown s", False),
])
def test_failed_copy_stays_ahead_until_its_guest_writes_to_the_other_copy(state: str, obsolete: bool) -> None:
    assert is_mirrored(Copy(Drbd.parse(state), ahead=True), Copy(), False) is obsolete


@pytest.mark.parametrize(("me", "peer", "left"), [
    (copy(f.APART), copy(FAILED), True),
    (copy(f.APART), copy(), False),                            # its report is stale
    (copy(f.APART), copy(f.FROZEN), False),                    # its copy is as good
    (copy(f.APART), copy(FAILED, ahead=True), False),          # it continued alone before: ours is older
    (copy(f.APART, yields=True), copy(FAILED), False),
    (copy(f.OUTDATED), copy(FAILED), False),
    (copy(f.CONSISTENT), copy(FAILED), False),
    (copy(f.EVEN), copy(FAILED), False),
    (copy(None), copy(FAILED), False),
])
def test_node_has_the_only_good_copy_when_the_peers_disk_fails(me: Copy, peer: Copy, left: bool) -> None:
    assert peer_lost_disk(me, peer) is left
