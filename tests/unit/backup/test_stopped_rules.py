"""Which node may back up a guest that does not run."""

import pytest

from kisscluster.backup.stopped_rules import is_our_turn, refusal
from kisscluster.cluster.decide.facts import VmFacts
from tests.unit.facts import APART, DEAD, OUTDATED, PEER_PRIMARY, PRIMARY, copy, node, vm


@pytest.mark.parametrize(("guest", "why"), [
    (vm(PRIMARY), "in use"), (vm(PEER_PRIMARY), "in use"), (vm(peer=copy(running=True)), "in use"),
    (vm(unfinished="kc-restore"), "partly overwritten"), (vm(OUTDATED), "no good copy"), (vm(None), "no good copy"),
    (vm(APART, copy(ahead=True), ahead=True), "no good copy"), (vm(APART), "may be newer"),
    (vm(APART, copy(ahead=True), even=True), "may be newer"),
])
def test_copy_that_may_be_old_or_may_change_is_not_backed_up(guest: VmFacts, why: str) -> None:
    stopped = guest._replace(stopped=True)
    assert why in refusal(node(), stopped) and not is_our_turn(node(), stopped)


def test_only_the_home_node_backs_up_a_stopped_guest_unless_it_is_dead() -> None:
    assert is_our_turn(node(), vm(stopped=True)) and not is_our_turn(node(), vm(stopped=True, at_home=False))
    assert is_our_turn(node(DEAD), vm(APART, stopped=True, at_home=False, even=True))


def test_guest_that_switched_itself_off_is_backed_up_where_it_ran() -> None:
    assert is_our_turn(node(), vm(off=True, at_home=False)) and not is_our_turn(node(), vm(peer=copy(off=True)))


def test_guest_that_is_about_to_start_is_not_backed_up() -> None:
    assert refusal(node(), vm())
