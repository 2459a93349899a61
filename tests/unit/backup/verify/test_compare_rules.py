"""When two copies are compared, in which portions, and how the result is read from the kernel's log."""

from __future__ import annotations

import pytest

from kisscluster.backup.verify import compare_rules
from kisscluster.backup.verify.compare_result import Result
from kisscluster.backup.verify.compare_rules import Portion
from kisscluster.base.alarm_catalogue import ALARMS, Level
from kisscluster.base.node_names import PEER
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import Copy, Links, NodeFacts, VmFacts

IN_SYNC = Drbd("Connected", "Primary", "Secondary", "UpToDate", "UpToDate", frozen=False)
TARGET = Drbd("SyncTarget", "Secondary", "Primary", "Inconsistent", "UpToDate", frozen=False)
HERE = VmFacts("web1", True, Copy(drbd=IN_SYNC, running=True))
LOG = """\
6,1,1,-;block drbd10: conn( Connected -> VerifyS )
6,2,1,-;block drbd10: Out of sync: start=16, size=8 (sectors)
6,3,1,-;block drbd100: Out of sync: start=800, size=8 (sectors)
6,4,1,-;block drbd10: Out of sync: start=2000, size=16 (sectors)
6,5,1,-;block drbd10: Online verify done (total 1 sec; paused 0 sec; 4096 K/sec)
"""


def test_differing_blocks_are_read_from_the_kernel_log() -> None:
    assert compare_rules.parse_log(0, 10, LOG) == (True, [Portion(0, 16, 24), Portion(0, 2000, 2016)])
    assert compare_rules.parse_log(0, 100, LOG) == (False, [Portion(0, 800, 808)])


@pytest.mark.parametrize(("node", "vm", "disks", "plan", "why"), [
    (NodeFacts(), HERE, {"web1": IN_SYNC}, "none", ""),
    (NodeFacts(), HERE._replace(me=HERE.me._replace(outgoing="go")), {}, "", "it is migrating"),
    (NodeFacts(), HERE._replace(me=Copy(drbd=TARGET)), {}, "", "its copies are not the same yet: see kc-status"),
    (NodeFacts(), HERE, {"web1": IN_SYNC, "web2": TARGET}, "", "the copy of web2 is being brought up to date"),
    (NodeFacts(), HERE, {"web1": IN_SYNC}, "start:web2", "guests start or move"),
])
def test_disk_comparison_waits_for_migrations_resyncs_and_guest_starts(
        node: NodeFacts, vm: VmFacts, disks: dict[str, Drbd], plan: str, why: str) -> None:
    assert compare_rules.refusal_for_now(node, vm, disks, plan) == why


def test_disk_comparison_ends_when_the_guest_stops() -> None:
    assert not compare_rules.over(NodeFacts(), HERE)
    assert compare_rules.over(NodeFacts(), HERE._replace(me=HERE.me._replace(running=False)))


def test_disk_comparison_ends_when_the_peer_is_lost_but_not_if_only_the_storage_link_is_down() -> None:
    assert compare_rules.over(NodeFacts(stale="silent"), HERE) == "this node knows nothing of the peer: silent"
    assert compare_rules.over(NodeFacts(links=Links(storage=False, production=False)), HERE) == "the peer is not heard"
    assert not compare_rules.over(NodeFacts(links=Links(storage=False)), HERE)


def test_repair_of_differing_blocks_is_allowed_only_on_the_connected_drbd_primary() -> None:
    both = IN_SYNC._replace(peer_role="Primary")
    assert not compare_rules.repair_refusal(NodeFacts(), HERE, 1)
    assert "kc-compare web1" in compare_rules.repair_refusal(NodeFacts(), HERE, 0)
    for drbd in (None, TARGET, both, IN_SYNC._replace(role="Secondary"), IN_SYNC._replace(connection="WFConnection")):
        assert compare_rules.repair_refusal(NodeFacts(), HERE._replace(me=HERE.me._replace(drbd=drbd)), 1), drbd
    assert compare_rules.repair_refusal(NodeFacts(stale="silent"), HERE, 1)


def test_disk_comparison_takes_a_larger_range_after_a_fast_one_and_a_smaller_after_a_slow_one() -> None:
    assert compare_rules.next_size(1 << 17, 1.0) == 1 << 18, "at most twice as much"
    assert compare_rules.next_size(1 << 17, 60.0) == 1 << 16
    assert compare_rules.next_size(1 << 13, 1000.0) == compare_rules.SMALLEST
    assert compare_rules.next_size(1 << 25, 0.0) == compare_rules.LARGEST


def test_differing_blocks_that_lie_close_together_are_compared_again_as_one_range() -> None:
    found = [Portion(0, 5000, 5008), Portion(0, 16, 24), Portion(1, 24, 32), Portion(0, 2000, 2008)]
    assert compare_rules.again(found) == [Portion(0, 16, 2008), Portion(0, 5000, 5008), Portion(1, 24, 32)]


def test_disk_comparison_separates_new_disks_and_added_disk_space_from_ranges_compared_before() -> None:
    disks = [Portion(0, 0, 800), Portion(1, 0, 80), Portion(100, 0, 16)]
    assert compare_rules.new_and_old(disks, {}) == (disks, [])
    compared = compare_rules.parse_compared("0:404 100:16")
    assert compare_rules.new_and_old(disks, compared) == (
        [Portion(0, 400, 800), Portion(1, 0, 80)], [Portion(0, 0, 400), Portion(100, 0, 16)])


def test_differing_blocks_are_reported_with_the_repair_command() -> None:
    assert compare_rules.unequal("web1", Result.of(0), 0, True) == []
    found = compare_rules.unequal("web1", Result.of(1), 1, False)[0]
    assert "1 block of 4 KiB differ" in found.text and (found.command, found.there) == ("kc-compare --mend web1", PEER)


def test_old_data_in_a_large_disk_are_only_a_warning_and_stop_no_upgrade() -> None:
    (found,) = compare_rules.unequal("web1", Result.of(1 << 28, leftovers=True), 1 << 20, True)
    row = ALARMS[found.key]
    assert (row.level, row.stops_upgrade) == (Level.WARNING, False)


@pytest.mark.parametrize("leftovers", [False, True])
def test_every_difference_may_be_damage_of_the_copy_that_the_repair_trusts(leftovers: bool) -> None:
    (found,) = compare_rules.unequal("web1", Result.of(3, leftovers), 1, True)
    assert "first rule out a failing disk" in found.advice
