"""Which planned migrations begin now, and the forecast for emptying a node."""

import pytest

from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.plan import FAILBACK, Action, Verb, how_to_move
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.migration.scheduling import forecast, retries, schedule
from tests.unit import facts as f
from tests.unit.files_node import FilesNode


@pytest.mark.parametrize(("file", "reason", "begins"), [
    ("backup/web2", FAILBACK, True), ("backup/web1", FAILBACK, False), ("backup/web1", "standby", True),
    ("local/stopping/web1", "standby", False)])
def test_guest_does_not_migrate_while_it_shuts_down_nor_fail_back_during_its_backup(
        node1: FilesNode, file: str, reason: str, begins: bool) -> None:
    node1.facts({file: ""})
    send = Action(Verb.SEND, "web1", reason)
    wish = send if reason == FAILBACK else send._replace(verb=Verb.LEAVE)
    plan = schedule(node1.local, f.node(), [node1.guest("web1")], [f.vm(f.PRIMARY, running=True)], [wish])
    assert (send in plan) is begins


@pytest.mark.parametrize(("gib", "restarted"), [(1, []), (256, ["web1"])])
def test_forecast_names_a_guest_that_is_too_large_to_migrate_during_a_reboot(
        node1: FilesNode, gib: int, restarted: list[str]) -> None:
    node1.drbd(f.PRIMARY)
    node1.facts({"local/running/web1": ""})
    found = forecast(node1.local, [node1.guest("web1", gib << 10)])
    assert found.too_slow == found.restarted == restarted


def step(node1: FilesNode, node: NodeFacts, gib: int) -> str:
    guest, facts = node1.guest("web1", gib << 10), f.vm(f.PRIMARY, running=True)
    [action] = schedule(node1.local, node, [guest], [facts], [Action(Verb.LEAVE, "web1", "")])
    return action.verb


@pytest.mark.parametrize(("seconds", "verb"), [(1, "late"), (100, "send")])
def test_large_guest_migrates_once_a_reset_is_overdue_and_refused(node1: FilesNode, seconds: int, verb: str) -> None:
    node1.facts({"hung/web2": "sda", "local/running/web2": "", "noreset": "the peer has no good copy of web2"})
    node1.make_old("hung/web2", seconds)
    assert step(node1, f.node(me={"hung": ("web2",), "unable": True}), 64) == verb


@pytest.mark.parametrize(("seconds", "verb"), [(179, "send"), (180, "stop")])
def test_broken_migrations_are_repeated_for_three_minutes_without_a_lan(
        node1: FilesNode, seconds: int, verb: str) -> None:
    node1.facts({"lanless": f"{seconds} 0", "migration/web1": "failed: the disks are not connected any more"})
    assert step(node1, f.node(f.NO_LAN), 1) == verb


def test_failback_by_a_restart_pauses_for_a_held_disk_and_is_tried_again(node1: FilesNode) -> None:
    node, missed = f.node(failback="restart"), "its disk is held open by dd"
    vm = f.vm(f.PRIMARY, f.copy(f.PEER_PRIMARY), at_home=False, running=True, tried="home", missed=missed)
    assert how_to_move(decide(node), node, vm) is None
    node1.facts({"failures/web1": "0", "local/missed/web1": f"home: {missed}"})
    node1.make_old("local/missed/web1", 3600)
    assert retries(node1.local, [node1.guest("web1")], [vm])
