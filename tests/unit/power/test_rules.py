"""What a node does in a power cut. tests/scenario/test_power.py plays whole cuts."""

from typing import Any

import pytest

from kisscluster.power import rules
from kisscluster.power.rules import BATTERY, MAINS, PRIMARY, SECONDARY, Facts, Reaction, Report
from tests.unit import facts as f
from tests.unit.facts import copy, node, vm

HERE, MOVED = vm(f.PRIMARY, running=True), vm(f.PEER_PRIMARY, copy(running=True))
PEER = Report(BATTERY, PRIMARY, wakes=True, room=True)
# Both nodes are on one UPS, whose cable is in the peer. The battery_delay has just passed.
CUT = Facts(Report(BATTERY, SECONDARY), PEER, node(), [HERE], 120, 20, 120, second=True, our_standby=False)


def test_node_on_battery_moves_its_guests_after_the_delay_and_then_powers_off() -> None:
    assert rules.decide(CUT._replace(lasted=119)).action == Reaction.NOTHING
    assert rules.decide(CUT).action == Reaction.STANDBY
    standby = CUT._replace(node=node(me={"standby": True}), our_standby=True)
    assert rules.decide(standby).action == Reaction.NOTHING
    assert rules.decide(standby._replace(vms=[MOVED])).action == Reaction.POWER_OFF
    assert rules.decide(standby._replace(me=Report(MAINS, SECONDARY))).action == Reaction.RESUME


@pytest.mark.parametrize(("change", "why"), [
    ({"peer": PEER._replace(wakes=False)}, "power_on"), ({"peer": PEER._replace(room=False)}, "memory"),
    ({"peer": Report()}, "no UPS"), ({"too_slow": True}, "outlast"), ({"node": node(maintenance=True)}, "maintenance"),
    ({"vms": [vm(snapshot=True)]}, "snapshot"), ({"vms": [vm(f.ALONE, running=True)]}, "not the same"),
    ({"vms": [vm(f.PRIMARY, running=True, stays=True)]}, "live-migrated")])
def test_node_on_battery_keeps_its_guests_if_moving_them_is_unsafe_or_useless(change: dict[str, Any], why: str) -> None:
    step = rules.decide(CUT._replace(**change))
    assert step.action == Reaction.NOTHING and why in step.reason


@pytest.mark.parametrize(("lasted", "action"), [(29, Reaction.NOTHING), (30, Reaction.WAKE)])
def test_peer_is_switched_on_only_after_the_ups_had_time_to_cut_its_outlets(lasted: float, action: str) -> None:
    back = CUT._replace(me=Report(MAINS, PRIMARY, wakes=True), peer=Report(), node=node(f.DEAD), lasted=lasted)
    assert rules.decide(back).action == action
