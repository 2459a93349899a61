"""The drill's decisions, its record, and its guest's boot sector."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from kisscluster.base.state import State
from kisscluster.cluster.commands.kc_failover import plan_guests
from kisscluster.cluster.decide.facts import Links, NodeFacts, VmFacts
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.decide.plan import SEND, START, STOP, Action
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.for_tools.drill_hooks import DRILL_GUEST
from kisscluster.drill import guest, rules
from kisscluster.drill.api import NOTE, Record, ago
from kisscluster.drill.rules import Sight, Situation, Stuck
from tests.unit.facts import ALONE, APART, DEAD, EVEN, ISOLATED, PEER_PRIMARY, PRIMARY, SILENT, copy, node, vm

AWAY = vm(PEER_PRIMARY, copy(PRIMARY, running=True))
LEFT = vm("StandAlone Secondary/Unknown Outdated/DUnknown r", copy(ALONE, running=True, ahead=True))
HEALTHY = Situation(node(), [AWAY])


def refusal(now: Situation, **when: bool) -> str:
    failure = rules.refusal(now, **when)
    return f"{failure.status:d} {failure}" if failure else ""


@pytest.mark.parametrize(("change", "status", "reason"), [
    ({"node": node(missing=True)}, 69, "not installed"),
    ({"peer_drills": False}, 69, "release without kc-drill"),
    ({"vms": []}, 69, "no guest"),
    ({"node": node(me_fence=True)}, 69, "set power_on"),
    ({"foreign": ("nfs",)}, 69, "no guest: nfs"),
    ({"node": node(stale="kc-heartbeat is not running")}, 107, "kc-heartbeat is not running"),
    ({"node": node(DEAD), "peer_drills": False}, 107, "the peer is silent"),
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
def test_drill_is_refused_at_its_start_and_again_before_the_reset(
        change: dict[str, Any], status: int, reason: str) -> None:
    for now, last in ((HEALTHY, False), (HEALTHY._replace(vms=[LEFT]), True)):
        assert not refusal(now, empty=last, detached=last)
        if "vms" in change and last:
            change = {"vms": change["vms"][-1:]}
        found = refusal(now._replace(**change), empty=last, detached=last)
        assert found.startswith(f"{status} ") and reason in found


def test_drill_may_begin_just_after_kc_heartbeat_has_restarted() -> None:
    assert not refusal(HEALTHY._replace(node=node(Links(lan="new"))))


def test_reset_is_refused_while_a_real_guest_depends_on_the_node() -> None:
    here = HEALTHY._replace(vms=[vm(PRIMARY, running=True)])
    assert not refusal(here) and "runs on this node" in refusal(here, empty=True)
    assert "would freeze" in refusal(HEALTHY, empty=True, detached=True)
    assert "not in sync" in refusal(HEALTHY._replace(vms=[LEFT]), empty=True)
    unmarked = LEFT._replace(peer=LEFT.peer._replace(ahead=False))
    assert "not in sync" in refusal(HEALTHY._replace(vms=[unmarked]), empty=True, detached=True)
    assert not refusal(Situation(node(me_fence=True), [vm(EVEN), LEFT], power_on=True), empty=True, detached=True)


RUNS = Sight(node(DEAD), vm(ALONE), qemu=True, wrote=True, answered=True)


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
def test_stuck_step_of_the_failover_is_identified(seen: Sight, step: str, error: bool) -> None:
    stuck = rules.stuck_at(seen)
    assert stuck and (stuck.step, stuck.error) == (step, error)


def test_drill_passes_even_if_the_reset_node_is_already_back() -> None:
    assert rules.stuck_at(RUNS) is None and rules.stuck_at(RUNS._replace(node=node())) is None


def test_early_return_of_the_node_excuses_a_slow_step_but_no_error() -> None:
    slow = Stuck("fencing", "")
    assert rules.is_too_early(slow, 13, 3) and not rules.is_too_early(slow, 15, 3)
    assert not rules.is_too_early(slow._replace(error=True), 5, 3)


def plan_in_drill(folder: Path, facts: NodeFacts, guest: VmFacts) -> list[Action]:
    """The drill's guest comes first: it must not change the plan of the real guest, which has the same facts."""
    local = Mock(state=State(str(folder)), config=Mock(deadtime=3))
    local.state.write(NOTE, "begins")
    return plan_guests(local, decide(facts), facts, [guest._replace(name=DRILL_GUEST), guest])


def drill_verbs(folder: Path, facts: NodeFacts, guest: VmFacts) -> list[set[str]]:
    """For a real guest, and for the drill's."""
    actions = plan_in_drill(folder, facts, guest)
    return [{one.verb for one in actions if one.vm == name} & {SEND, START, STOP} for name in ("web1", DRILL_GUEST)]


def test_drill_guest_moves_only_when_its_node_is_dead(tmp_path: Path) -> None:
    running = vm(PRIMARY, copy(PEER_PRIMARY), running=True)
    assert drill_verbs(tmp_path, node(me={"standby": True}), running) == [{SEND}, set()]
    assert drill_verbs(tmp_path, node(peer={"standby": True}), vm(EVEN, copy(EVEN), at_home=False)) == [{START}, set()]
    assert drill_verbs(tmp_path, node(DEAD), vm(APART, at_home=False, even=True)) == [{START}, {START}]


def test_drill_guests_disk_is_not_brought_up_after_a_boot(tmp_path: Path) -> None:
    actions = plan_in_drill(tmp_path, node(), vm(None))
    assert [(one.verb, one.vm) for one in actions] == [("adjust", "web1")]


def test_drill_record_is_stored_in_a_flag_and_its_age_is_formatted() -> None:
    for record in (Record(), Record(1798000000, 4.1), Record(0, 0.0, "node1", "fencing: it ended with 1")):
        assert Record.of(Flag.parse(str(Flag(3, bool(record.reason), str(record))))) == record
    assert Record.of(Flag(1, True, "x nan")).reason and Record.of(Flag(1, False, f"{'9' * 200} 1")) == Record()
    assert [ago(seconds) for seconds in (-5, 59, 60, 7300, 12.5 * 86400)] == [
        "just now", "just now", "1 minute ago", "2 hours ago", "12 days ago"]


def test_boot_sector_matches_its_assembler_source(tmp_path: Path) -> None:
    source = Path(guest.__file__).with_suffix(".s")
    (line,) = [line for line in source.read_text().splitlines() if line.startswith("#   as ")]
    (tmp_path / "guest.s").write_text(source.read_text())
    subprocess.run(line[1:], shell=True, cwd=tmp_path, check=True)
    assert (tmp_path / "guest.bin").read_bytes() == guest.CODE
