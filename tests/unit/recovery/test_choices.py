"""Which of two copies may be kept, and what the administrator sees before choosing."""

from __future__ import annotations

import pytest

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.recovery.choices import (
    KINDS,
    Dispute,
    Side,
    describe_copies,
    must_force,
    question,
    refusal,
)
from tests.unit import facts as f
from tests.unit.facts import copy, node, vm

SPLIT_VM = vm("StandAlone Primary/Unknown UpToDate/DUnknown r", running=True, split=True)
OLD_VM = vm(f.OUTDATED, ahead=True)


@pytest.mark.parametrize(("facts", "guest", "kind"), [
    (node(), SPLIT_VM, Dispute.SPLIT),
    (node(), vm(f.ALONE, copy(f.ALONE, ahead=True), running=True, ahead=True), Dispute.SPLIT),
    (node(), OLD_VM, Dispute.OLDER),
    (node(f.DEAD), vm(f.OUTDATED), Dispute.STALE),
    (node(f.DEAD), vm(f.CONSISTENT), Dispute.STALE),
    (node(f.SILENT), vm(f.CONSISTENT), None),     # it may run there: the peer must first be confirmed off
    (node(), vm(), None),
])
def test_resolve_distinguishes_a_split_brain_an_older_copy_and_a_stale_copy_whose_peer_is_dead(
        facts: NodeFacts, guest: VmFacts, kind: Dispute | None) -> None:
    item = question(facts, guest)
    assert (KINDS[item.key] if item else None) == kind


@pytest.mark.parametrize(("kind", "facts", "guest", "keep_mine", "why"), [
    (Dispute.SPLIT, node(), SPLIT_VM, True, ""), (Dispute.SPLIT, node(), SPLIT_VM, False, ""),
    (Dispute.SPLIT, node(f.DEAD), SPLIT_VM, False, "must be on"),    # the only copy at hand is not thrown away
    (Dispute.OLDER, node(), OLD_VM, False, ""), (Dispute.OLDER, node(), OLD_VM, True, "the newer one"),
    (Dispute.STALE, node(f.DEAD), vm(f.OUTDATED), True, ""),
    (Dispute.STALE, node(f.DEAD), vm(f.OUTDATED), False, "bring the peer back"),
])
def test_resolve_refuses_an_unsafe_choice_of_the_disk_to_keep(
        kind: Dispute, facts: NodeFacts, guest: VmFacts, keep_mine: bool, why: str) -> None:
    text = refusal(kind, facts, guest, keep_mine)
    assert why in text and bool(why) == bool(text)


@pytest.mark.parametrize(("line", "forced"), [(f.OUTDATED, True), (f.CONSISTENT, False), (f.APART, False)])
def test_resolve_forces_the_promotion_only_of_a_disk_in_drbds_state_outdated(line: str, forced: bool) -> None:
    assert must_force(vm(line)) is forced


def test_resolve_describes_both_nodes_disks_and_the_possible_choices() -> None:
    sides = Side("node1", "2026-12-21 03:12", 120, running=True), Side("node2", "2026-12-21 03:13", 4)
    text = "\n".join(describe_copies("web1", Dispute.SPLIT, sides, ["", ""]))
    assert "node1: has 120 MiB that the other copy lacks, since 2026-12-21 03:12; its guest runs" in text
    assert "node2: has 4 MiB" in text and "--keep node1" in text and "--keep node2" in text
