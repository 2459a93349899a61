"""The actions that follow from a decision for one guest."""

from typing import Any

import pytest

from kisscluster.cluster.decide.facts import Links, NodeFacts, VmFacts
from kisscluster.cluster.decide.plan import plan
from kisscluster.cluster.decide.quorum import decide
from tests.unit import facts as f
from tests.unit.facts import copy, node, vm

STANDBY = node(me={"standby": True})
AWOKEN = copy(f.FROZEN, running=True)
FAILED = "Connected Primary/Secondary Diskless/UpToDate r"
SURVIVOR = "Connected Secondary/Primary UpToDate/Diskless r"
CONTINUED = copy("WFConnection Primary/Unknown UpToDate/Outdated r", ahead=True)
AWAY: dict[str, Any] = {"at_home": False, "running": True}
THERE = copy("Connected Secondary/Primary UpToDate/UpToDate r")
GOES_HOME: dict[str, Any] = {"failback": "migrate"}
HUNG = {"hung": ("web1",), "unable": True}


def verbs(facts: NodeFacts, guest: VmFacts) -> list[str]:
    actions = plan(decide(facts), facts, [guest], max_freeze=6)
    return [f"{action.verb} {(action.mark or '').rpartition('/')[2]}".strip() for action in actions]


@pytest.mark.parametrize(("facts", "guest", "expected"), [
    (node(), vm(), ["start"]),
    (node(), vm(f.PRIMARY, running=True), []),
    (node(), vm(at_home=False), []),
    (node(), vm(f.PEER_PRIMARY), []),                                         # it runs there: not our failback
    (node(), vm(stopped=True), []),
    (node(), vm(failed=True), []),
    (node(), vm(f.PRIMARY, running=True, stopped=True), ["stop"]),
    (node(), vm(None), ["adjust"]),
    (node(), vm(f.PRIMARY), ["start"]),                                       # half done
    (node(maintenance=True), vm(f.PRIMARY), ["start"]),
    (node(f.DEAD), vm("WFConnection Primary/Unknown UpToDate/Outdated r", copy(running=True), ahead=True), ["start"]),
    (node(), vm(f.PRIMARY, copy(running=True)), ["demote"]),
    (node(maintenance=True), vm(), []),
    (node(f.DEAD), vm(f.APART, even=True, at_home=False), ["start"]),
    (node(f.DEAD), vm(f.APART, at_home=False), ["ask"]),
    (node(f.ISOLATED), vm(f.APART, even=True), []),
    (node(f.ISOLATED), vm(f.FROZEN, running=True), []),
    (node(), vm(f.APART), ["ask"]),
    (STANDBY, vm(f.PRIMARY, running=True), ["leave"]),
    (STANDBY, vm(f.ALONE, running=True, ahead=True), []),                     # the only good copy stays
    (STANDBY, vm(), []),
    (STANDBY, vm(f.PRIMARY), ["demote"]),
    (node(), vm(f.EVEN, copy(f.EVEN), ahead=True, at_home=False), ["mirrored"]),
    (node(), vm("SyncTarget Secondary/Primary Inconsistent/UpToDate r", ahead=True, at_home=False), ["mirrored"]),
    (node(), vm(f.APART, CONTINUED, yields=True), ["outdate"]),
    (node(), vm(f.APART, CONTINUED, yields=True, ahead=True), ["mirrored"]),   # if DRBD's state agrees
    (node(), vm(f.OUTDATED, CONTINUED, yields=True), []),
    (node(), vm("StandAlone Secondary/Unknown UpToDate/DUnknown r", at_home=False), ["adjust"]),
    (node(), vm("StandAlone Secondary/Unknown UpToDate/DUnknown r", at_home=False, split=True), []),
    (node(f.ISOLATED), vm("StandAlone Secondary/Unknown UpToDate/DUnknown r"), []),
    (node(), vm(f.FROZEN, running=True, drbd_age=7), ["adjust"]),
    (node(), vm(f.FROZEN, running=True, drbd_age=5), []),
    (node(), vm(f.FROZEN, running=True, drbd_age=7, handler=True), []),
    (node(), vm(claim=True, at_home=False), ["drop claim"]),
    (node(), vm(f.APART, claim=True, pending=True), ["ask"]),
    (node(), vm(f.APART, copy(f.APART, yields=True), claim=True), ["start"]),
    (node(), vm(f.PRIMARY, running=True, pending=True), ["drop pending"]),
    (node(), vm(f.PRIMARY, copy(f.PRIMARY, running=True), at_home=False, running=True), ["stop"]),
    (node(), vm(f.PRIMARY, copy(f.PRIMARY, running=True), running=True), []),
    (node(stale="no heartbeat"), vm(None), []),
    # no fence handler was called
    (node(), vm("WFConnection Primary/Unknown UpToDate/Inconsistent r", running=True), ["ahead"]),
    (node(), vm(f.ALONE, running=True, ahead=True), []),
    (node(maintenance=True), vm(None), []),
    (node(maintenance=True), vm("StandAlone Secondary/Unknown UpToDate/DUnknown r"), []),
    (node(maintenance=True), vm(f.FROZEN, running=True, drbd_age=7), ["adjust"]),
    (node(stale="no heartbeat"), vm(f.PRIMARY, running=True), []),
    # the survivor's guest neither moves to a node whose disk failed, nor stops for a node that wakes
    (node(), vm(f.ALONE, AWOKEN, at_home=False, running=True, ahead=True), []),
    (node(), vm(f.ALONE, copy(f.ALONE, running=True, ahead=True), at_home=False, running=True, ahead=True), ["stop"]),
    (node(), vm(SURVIVOR, copy(FAILED), at_home=False), ["ahead"]),           # the peer's guest writes here alone
    (node(), vm(SURVIVOR, copy(FAILED), at_home=False, ahead=True), []),
    (node(), vm(FAILED, copy(SURVIVOR, ahead=True), running=True), []),
    (node(), vm("Connected Secondary/Secondary UpToDate/Diskless r", copy(), at_home=False), ["ask"]),
    (node(), vm("SyncTarget Secondary/Secondary Inconsistent/UpToDate r"), []),       # the good copy is the peer's
    (node(), vm("SyncSource Secondary/Secondary UpToDate/Inconsistent r", at_home=False), ["start"]),
    (node(), vm(running=True), ["idle"]),                                    # left by a QEMU that was killed
    (node(), vm(f.PEER_PRIMARY, copy(running=True), at_home=False, off=True), ["started"]),
    (node(), vm(f.PEER_PRIMARY, copy(running=True), failed=True), ["started"]),
    (node(f.DEAD), vm(f.APART, copy(running=True), failed=True), []),
    (node(peer={"standby": True}), vm(f.EVEN, copy(off=True), at_home=False), []),  # the guest powered itself off
    (node(f.DEAD), vm(f.APART, copy(off=True), at_home=False, even=True), ["start"]),
    (node(f.NO_LAN, peer={"lan": ""}), vm(), []),  # no node is known to have a LAN
    (node(), vm(unfinished="kc-restore web1"), []),
    (node(f.DEAD), vm(f.APART, even=True, unfinished="kc-restore web1"), []),
    (node(), vm(f.PRIMARY, running=True, unfinished="kc-restore web1"), ["stop"]),
    (node(), vm(f.PRIMARY, unfinished="kc-restore web1", rewriting=True), []),
    (node(), vm(f.PRIMARY, unfinished="kc-restore web1"), ["demote"]),        # the restore was killed
])
def test_failover_plans_a_guests_start_stop_and_disk_actions_from_the_node_and_disk_state(
        facts: NodeFacts, guest: VmFacts, expected: list[str]) -> None:
    assert verbs(facts, guest) == expected


@pytest.mark.parametrize(("facts", "guest", "expected"), [
    (node(**GOES_HOME), vm(f.PRIMARY, THERE, **AWAY), ["send"]),
    (node(), vm(f.PRIMARY, THERE, **AWAY), []),                               # its home is not steady for long enough
    (node(failback="manual"), vm(f.PRIMARY, THERE, **AWAY), []),
    (node(failback="restart"), vm(f.PRIMARY, THERE, **AWAY), ["stop restart"]),
    (node(failback="restart"), vm(f.PRIMARY, THERE, at_home=False), ["demote"]),       # and is not started here again
    (node(**GOES_HOME), vm(f.PRIMARY, THERE, at_home=True, running=True), []),
    (node(**GOES_HOME), vm(f.PRIMARY, copy(), **AWAY), []),                   # the peer has not reported a good copy
    (node(**GOES_HOME), vm(f.PRIMARY, THERE._replace(moved_away=True), **AWAY), []),    # an administrator moved it here
    (node(**GOES_HOME), vm(f.PRIMARY, THERE, snapshot=True, **AWAY), []),
    (node(failback="restart"), vm(f.PRIMARY, THERE, snapshot=True, **AWAY), []),
    (node(failback="restart"), vm(f.PRIMARY, THERE, snapshot=True, at_home=False), ["start"]),      # after a crash
    (node(), vm(f.EVEN, copy(f.EVEN), snapshot=True, at_home=False), ["start"]),
    (node(), vm(f.EVEN, copy(f.EVEN, snapshot=True)), []),
    (node(), vm(f.EVEN, copy(f.EVEN), snapshot=True, unready=True, at_home=False), []),  # it can only start at home
    (node(), vm(f.EVEN, copy(f.EVEN, snapshot=True, unready=True)), ["start"]),
    (node(peer={"standby": True}), vm(f.EVEN, copy(f.EVEN, snapshot=True)), ["start"]),
    (node(f.DEAD), vm(f.APART, copy(snapshot=True), even=True), ["start"]),
    (STANDBY, vm(f.PRIMARY, THERE, snapshot=True, **AWAY), ["leave"]),
    (node(f.NO_LAN), vm(f.PRIMARY, THERE, snapshot=True, **AWAY), ["leave"]),
    (node(me={"leaving": True}), vm(f.PRIMARY, THERE, snapshot=True, **AWAY), ["leave"]),
    (node(**GOES_HOME), vm(f.PRIMARY, THERE, tried="home", missed="the cable", **AWAY), []),
    (node(**GOES_HOME), vm(f.PRIMARY, THERE, tried="none", missed="the cable", **AWAY), ["drop missed", "send"]),
    (node(), vm(f.PRIMARY, THERE, tried="home", missed="the cable", **AWAY), ["drop missed"]),   # and once it is steady
    (node(Links(storage=False), **GOES_HOME), vm(f.PRIMARY, THERE, tried="home", missed="x", **AWAY), ["drop missed"]),
    (STANDBY, vm(f.PRIMARY, running=True, outgoing="go", tried="home", missed="deaf"), ["migrate", "leave"]),
    (node(**GOES_HOME, maintenance=True), vm(f.PRIMARY, THERE, **AWAY), []),
    (node(Links(ping=False), **GOES_HOME), vm(f.PRIMARY, THERE, **AWAY), []),           # not while anything is wrong
    (node(me={"config": "a"}, peer={"config": "b"}, **GOES_HOME), vm(f.PRIMARY, THERE, **AWAY), []),
    (node(**GOES_HOME), vm("SyncSource Primary/Secondary UpToDate/Inconsistent r", THERE, **AWAY), []),
    (STANDBY, vm(f.PRIMARY, running=True, tried="none", missed="the cable"), ["leave"]),
    (STANDBY, vm(f.PRIMARY, running=True, tried="home", missed="the cable"), ["drop missed", "leave"]),
    (STANDBY, vm(f.PRIMARY, running=True, outgoing="go"), ["migrate"]),
    (STANDBY, vm(f.PRIMARY, running=True, outgoing="go", tried="none", missed="deaf"), ["migrate", "leave"]),
    # the migration is closed first
    (STANDBY, vm(f.PRIMARY, running=True, outgoing="over", tried="none", missed="deaf"), ["migrate"]),
    (STANDBY, vm(f.PRIMARY, copy(incoming="16000"), running=True), []),
    (node(me={"leaving": True}), vm(f.PRIMARY, running=True), ["leave"]),
    (node(me={"leaving": True}, peer={"leaving": True}), vm(f.PRIMARY, running=True), []),
    (node(), vm(f.PRIMARY, running=True, tried="none", missed="the cable"), ["drop missed"]),
    # nothing changes in maintenance
    (node(maintenance=True), vm(f.PRIMARY, running=True, tried="none", missed="the cable"), []),
    (node(f.SILENT), vm(f.ALONE, running=True, ahead=True, tried="none", missed="the cable"), ["drop missed"]),
    (node(), vm(f.PRIMARY, running=True, moved_away=True), ["drop kept"]),
    # the guest has migrated, but its unit is still active
    (node(), vm(f.PEER_PRIMARY, copy(running=True), running=True, moved_away=True), ["idle"]),
    (STANDBY, vm(f.PEER_PRIMARY, copy(running=True), running=True), ["idle"]),
    (node(), vm(f.PRIMARY, running=True, moved_away=True, outgoing="go"), ["migrate"]),
    (node(), vm("SyncTarget Secondary/Primary Inconsistent/UpToDate r", copy(outgoing="go"), at_home=False), []),
    (node(), vm(f.PEER_PRIMARY, copy(f.PRIMARY, running=True, outgoing="go"), at_home=False), ["take"]),
])
def test_guest_moves_are_planned_according_to_the_failback_setting_and_the_peers_readiness(
        facts: NodeFacts, guest: VmFacts, expected: list[str]) -> None:
    assert verbs(facts, guest) == expected


def test_briefly_lost_lan_moves_no_guest_that_would_lose_its_snapshot() -> None:
    lost, guest = f.NO_LAN._replace(lan="lost"), vm(f.PRIMARY, running=True, snapshot=True)
    assert verbs(node(lost, lost_alone=True), vm(f.PRIMARY, running=True)) == ["leave"]
    assert verbs(node(lost, lost_alone=True), guest) == []
    assert verbs(node(lost, lost_alone=True, me={"standby": True}), guest) == ["leave"]
