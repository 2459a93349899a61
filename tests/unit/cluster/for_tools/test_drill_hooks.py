"""How a drill changes the plan of kc-failover."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

from kisscluster.base.state import State
from kisscluster.base.state_names import Var
from kisscluster.cluster.commands.kc_failover import plan_guests
from kisscluster.cluster.decide.facts import DRILL_GUEST, NodeFacts, VmFacts
from kisscluster.cluster.decide.plan import Action, Verb
from kisscluster.cluster.decide.quorum import decide
from tests.unit.facts import APART, DEAD, EVEN, PEER_PRIMARY, PRIMARY, copy, node, vm


def plan_in_drill(folder: Path, facts: NodeFacts, guest: VmFacts) -> list[Action]:
    """The drill's guest comes first: it must not change the plan of the real guest, which has the same facts."""
    local = Mock(state=State(str(folder)), config=Mock(deadtime=3))
    local.state.write(Var.DRILL, "begins")
    return plan_guests(local, decide(facts), facts, [guest._replace(name=DRILL_GUEST), guest])


def drill_verbs(folder: Path, facts: NodeFacts, guest: VmFacts) -> list[set[Verb]]:
    """For a real guest, and for the drill's."""
    actions = plan_in_drill(folder, facts, guest)
    return [{one.verb for one in actions if one.vm == name} & {Verb.LEAVE, Verb.START, Verb.STOP}
            for name in ("web1", DRILL_GUEST)]


def test_drill_guest_moves_only_when_its_node_is_dead(tmp_path: Path) -> None:
    running = vm(PRIMARY, copy(PEER_PRIMARY), running=True)
    assert drill_verbs(tmp_path, node(me={"standby": True}), running) == [{Verb.LEAVE}, set()]
    assert drill_verbs(tmp_path, node(peer={"standby": True}), vm(EVEN, copy(EVEN), at_home=False)) == [
        {Verb.START}, set()]
    assert drill_verbs(tmp_path, node(DEAD), vm(APART, at_home=False, even=True)) == [{Verb.START}, {Verb.START}]


def test_failover_brings_up_the_disk_of_a_real_guest_but_not_that_of_the_drills_guest(tmp_path: Path) -> None:
    actions = plan_in_drill(tmp_path, node(), vm(None))
    assert [(one.verb, one.vm) for one in actions] == [("adjust", "web1")]
