"""The exit code with which kc-fence-peer answers DRBD."""

import pytest

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.fence_peer import Step, answer
from tests.unit import facts as f
from tests.unit.facts import copy, node, vm


@pytest.mark.parametrize(("facts", "guest", "promoting", "code"), [
    (node(), vm(f.FROZEN, copy(yields=True)), False, 4),
    (node(f.DEAD), vm(f.FROZEN, even=True), False, 5),
    (node(f.DEAD, fence=True, proven=True), vm(f.FROZEN, even=True), False, 7),
    (node(), vm(f.FROZEN), False, Step.WAIT),
    (node(f.ISOLATED), vm(f.FROZEN, even=True), False, Step.WAIT),
    (node(), vm(f.FROZEN, copy(ahead=True)), False, Step.RESET),
    (node()._replace(stale="silent"), vm(f.FROZEN, copy(ahead=True)), False, Step.WAIT),  # a stale report
    (node(f.ISOLATED), vm(f.FROZEN, copy(ahead=True)), False, Step.WAIT),      # the peer must be heard now
    (node(), vm(f.FROZEN, copy(ahead=True), ahead=True), False, 5),
    (node(), vm(f.ALONE), False, Step.OVER),
    (node(), vm(f.PRIMARY), False, Step.OVER),
    (node(f.DEAD), vm(f.APART, even=True), True, 5),
    (node(), vm(f.APART, copy(ahead=True)), True, 1),
    (node(), vm(f.APART), True, 1),
    (node(f.DEAD), vm(f.CONSISTENT), True, 1),
    (node(f.DEAD), vm(f.CONSISTENT, ahead=True), True, 4),
    (node(f.DEAD, fence=True, proven=True), vm(f.CONSISTENT, ahead=True), True, 4),   # never 7 for Consistent
])
def test_fence_handler_exits_waits_or_resets_according_to_both_disks_and_whether_the_peer_is_dead(
        facts: NodeFacts, guest: VmFacts, promoting: bool, code: int) -> None:
    assert answer(facts, guest, promoting) == code


def test_fence_handler_never_exits_with_6_which_would_outdate_the_local_disk() -> None:
    """6 would outdate this copy, and the peer's may be lost next."""
    for facts in (node(), node(f.DEAD), node(f.ISOLATED), node(f.SILENT)):
        for mine in (f.FROZEN, f.APART, f.CONSISTENT, f.OUTDATED):
            for peer in (copy(), copy(f.PRIMARY, ahead=True), copy(yields=True)):
                for promoting in (True, False):
                    assert answer(facts, vm(mine, peer), promoting) != 6
