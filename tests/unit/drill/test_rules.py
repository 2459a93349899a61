"""Whether a drill may run, and at which step its failover is stuck."""

from __future__ import annotations

from typing import Any

import pytest

from kisscluster.cluster.decide.facts import Links
from kisscluster.drill import rules
from kisscluster.drill.rules import Sight, Situation, Stuck
from tests.unit.facts import ALONE, APART, DEAD, EVEN, ISOLATED, PEER_PRIMARY, PRIMARY, SILENT, copy, node, vm

AWAY = vm(PEER_PRIMARY, copy(PRIMARY, running=True))
LEFT = vm("StandAlone Secondary/Unknown Outdated/DUnknown r", copy(ALONE, running=True, ahead=True))
HEALTHY = Situation(node(), [AWAY])
RUNS = Sight(node(DEAD), vm(ALONE), qemu=True, wrote=True, answered=True)


def refusal(now: Situation, **when: bool) -> str:
    failure = rules.refusal(now, **when)
    return f"{failure.status:d} {failure}" if failure else ""


@pytest.mark.parametrize(("change", "status", "reason"), [
    ({"node": node(missing=True)}, 69, "not installed"),
    ({"node": node(peer_version="0.9")}, 69, "install 0.10 on the peer"),
    ({"vms": []}, 69, "no guest"),
    ({"node": node(me_fence=True)}, 69, "set power_on"),
    ({"foreign": ("nfs",)}, 69, "no guest: nfs"),
    ({"node": node(stale="kc-heartbeat is not running")}, 107, "kc-heartbeat is not running"),
    ({"node": node(DEAD)}, 107, "the peer is silent"),
    ({"node": node(Links(storage=False))}, 107, "the storage link is down"),
    ({"node": node(Links(ping=False))}, 107, "the ping address does not answer"),
    ({"node": node(maintenance=True)}, 107, "maintenance"),
    ({"node": node(peer={"standby": True})}, 107, "the peer cannot run guests"),
    ({"node": node(me={"leaving": True})}, 107, "shutting down"),
    ({"node": node(peer={"lan": "new"})}, 107, "has not settled"),
    ({"battery": True}, 107, "battery"),
    ({"other_drill": True}, 107, "another drill"),
    ({"jobs": ("a comparison",)}, 107, "busy with a comparison"),
    ({"vms": [AWAY, vm("SyncTarget Secondary/Primary Inconsistent/UpToDate r")]}, 107, "not in sync"),
    ({"vms": [vm(APART)]}, 107, "not in sync"),
    ({"vms": [vm(incoming="16010")]}, 107, "migrating"),
    ({"vms": [vm(PRIMARY, running=True, stays=True)]}, 107, "cannot migrate live"),
    ({"vms": [vm(snapshot=True)]}, 107, "snapshot"),
])
def test_drill_refuses_an_unhealthy_pair_both_at_its_start_and_before_the_reset(
        change: dict[str, Any], status: int, reason: str) -> None:
    for now, last in ((HEALTHY, False), (HEALTHY._replace(vms=[LEFT]), True)):
        assert not refusal(now, empty=last, detached=last)
        if "vms" in change and last:
            change = {"vms": change["vms"][-1:]}
        found = refusal(now._replace(**change), empty=last, detached=last)
        assert found.startswith(f"{status} ") and reason in found


def test_drill_may_begin_although_the_lan_does_not_count_as_steady_yet() -> None:
    assert not refusal(HEALTHY._replace(node=node(Links(lan="new"))))


def test_drill_does_not_reset_a_node_while_a_real_guest_depends_on_it() -> None:
    here = HEALTHY._replace(vms=[vm(PRIMARY, running=True)])
    assert not refusal(here) and "runs on this node" in refusal(here, empty=True)
    assert "would freeze" in refusal(HEALTHY, empty=True, detached=True)
    assert "not in sync" in refusal(HEALTHY._replace(vms=[LEFT]), empty=True)
    unmarked = LEFT._replace(peer=LEFT.peer._replace(ahead=False))
    assert "not in sync" in refusal(HEALTHY._replace(vms=[unmarked]), empty=True, detached=True)
    assert not refusal(Situation(node(me_fence=True), [vm(EVEN), LEFT], power_on=True), empty=True, detached=True)


@pytest.mark.parametrize(("seen", "step", "error"), [
    (Sight(node(), vm(PEER_PRIMARY)), "detection", False),
    (Sight(node(SILENT), vm(APART)), "detection", False),
    (Sight(node(ISOLATED), vm(APART)), "votes", False),
    (Sight(node(DEAD, fence=True), vm(APART)), "fencing", False),
    (Sight(node(DEAD, fence=True), vm(APART), "1"), "fencing", True),
    (RUNS._replace(node=node(DEAD, fence=True, unreachable=True)), "fencing", True),
    (Sight(node(DEAD), vm(APART)), "promotion", False),
    (Sight(node(DEAD), vm(APART), pending="DRBD refuses"), "promotion", True),
    (Sight(node(DEAD), vm(ALONE)), "QEMU", False),
    (Sight(node(DEAD), vm(APART, failed=True)), "QEMU", True),
    (RUNS._replace(wrote=False), "disk", False),
    (RUNS._replace(answered=False), "network", False),
])
def test_drill_identifies_the_step_at_which_the_failover_is_stuck(seen: Sight, step: str, error: bool) -> None:
    stuck = rules.stuck_at(seen)
    assert stuck and (stuck.step, stuck.error) == (step, error)


def test_drill_finds_no_stuck_step_once_its_guest_runs_even_if_the_reset_node_is_already_back() -> None:
    assert rules.stuck_at(RUNS) is None and rules.stuck_at(RUNS._replace(node=node())) is None


def test_drill_is_inconclusive_if_the_reset_node_returns_early_and_no_step_had_an_error() -> None:
    slow = Stuck("fencing", "")
    assert rules.is_too_early(slow, 13, 3) and not rules.is_too_early(slow, 15, 3)
    assert not rules.is_too_early(slow._replace(error=True), 5, 3)
