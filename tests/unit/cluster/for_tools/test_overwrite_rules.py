"""Whether a restore or a rollback may overwrite a guest's disks from this node."""

import pytest

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.peer_report import still_valid
from kisscluster.cluster.for_tools.overwrite_rules import refusal
from tests.unit import facts as f
from tests.unit.facts import copy, node, vm


@pytest.mark.parametrize(("facts", "guest"), [
    (node(), vm(f.PRIMARY, running=True)), (node(), vm(f.PEER_PRIMARY)), (node(f.DEAD), vm(f.CONSISTENT))])
def test_restore_may_overwrite_an_up_to_date_disk_even_if_its_guest_runs(facts: NodeFacts, guest: VmFacts) -> None:
    assert refusal(facts, guest) == ""


@pytest.mark.parametrize(("guest", "why"), [
    (vm(None), "not up"), (vm(f.APART, split=True), "kc-resolve web1"), (vm(f.PRIMARY, outgoing="go"), "migrating"),
    (vm(f.FROZEN), "frozen"), (vm("Connected Secondary/Secondary Inconsistent/Diskless r"), "neither copy"),
    (vm(f.OUTDATED), "Outdated"), (vm(f.APART, copy(ahead=True)), "the newer copy")])
def test_restore_may_not_overwrite_a_disk_that_is_down_migrating_frozen_diverged_or_not_up_to_date(
        guest: VmFacts, why: str) -> None:
    assert why in refusal(node(), guest)


def test_restore_waits_for_this_nodes_part_of_a_migration_but_not_for_a_dead_peers() -> None:
    survivor = vm(f.ALONE, copy(outgoing="go"), running=True)
    assert refusal(node(f.DEAD), survivor._replace(peer=still_valid(node(f.DEAD), survivor))) == ""
    assert "migrating" in refusal(node(f.DEAD), vm(f.ALONE, copy(outgoing="go"), incoming="16010"))
    assert "migrating" in refusal(node(), vm(f.PEER_PRIMARY, copy(outgoing="go")))
