"""How problems become alarms, and alarms are grouped by their cause."""

from __future__ import annotations

from typing import Any

import pytest

from kisscluster.base.alarm_catalogue import Level
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.facts import Links, NodeFacts
from kisscluster.cluster.for_tools import problems
from kisscluster.monitoring.notify.alarms import causes
from tests.unit import facts as f
from tests.unit.facts import node, vm
from tests.unit.monitoring.notify.pair_alarms import alarms_for


def test_each_link_fault_is_an_alarm_of_its_own() -> None:
    """They begin and end one by one, however the decision combines them."""
    faults = {"storage": Links(storage=False), "production": Links(production=False), "ping": Links(ping=False)}
    alone = {name: alarms_for(node(links)) for name, links in faults.items()}
    assert [[one.topic for one in its.values()] for its in alone.values()] == [[name] for name in faults]
    both = alarms_for(node(Links(storage=False, ping=False)))
    assert both == alone["storage"] | alone["ping"]
    (cause,) = causes(both.values())
    assert cause.text.startswith("; ".join(one.text for one in both.values()))


@pytest.mark.parametrize("asked", [{"maintenance": True}, {"me": {"standby": True}}, {"peer": {"standby": True}}])
@pytest.mark.parametrize(
    "links", [Links(storage=False), Links(ping=False), Links(storage_ip=False), f.DEAD, f.ISOLATED])
def test_switching_on_maintenance_or_standby_does_not_clear_an_open_alarm(links: Links, asked: dict[str, Any]) -> None:
    """During work on the network, no recovery may be reported while the cable is still out."""
    assert alarms_for(node(links)).keys() <= alarms_for(node(links, **asked)).keys()


@pytest.mark.parametrize(("facts", "worst"), [
    (node(f.DEAD), Level.CRITICAL),
    (node(f.ISOLATED), Level.CRITICAL),
    (node(f.SILENT), Level.CRITICAL),
    (node(f.NO_LAN), Level.CRITICAL),
    (node(stale="kc-heartbeat is not running"), Level.CRITICAL),
    (node(Links(storage=False)), Level.CRITICAL),                      # what the other one writes now would be lost
    (node(Links(ping=False)), Level.CRITICAL),                         # no failover would happen
    (node(Links(production=False)), Level.WARNING),
    (node(Links(storage_ip=False)), Level.WARNING),
    (node(maintenance=True), Level.WARNING),
    (node(me={"standby": True}), Level.WARNING),
    (node(peer={"standby": True}), Level.WARNING),
    (node(peer={"unable": True}), Level.CRITICAL),
    (node(f.NO_LAN, peer={"standby": True}), Level.CRITICAL),          # a standby excuses no fault of the other node
    (node(me={"standby": True, "needed": True}, peer={"lan": "gone"}), Level.CRITICAL),  # the peer's mail cannot leave
])
def test_fault_that_prevents_the_next_failover_is_critical_and_a_lesser_one_is_a_warning(
        facts: NodeFacts, worst: Level) -> None:
    assert min(one.level for one in alarms_for(facts).values()) == worst


@pytest.mark.parametrize("flag", ["standby", "leaving"])
@pytest.mark.parametrize("maintenance", [False, True])
def test_lost_lan_is_reported_at_once_also_for_a_node_that_hands_its_guests_over(flag: str, maintenance: bool) -> None:
    """Some guests may still run there."""
    here = node(f.NO_LAN, me={flag: True}, maintenance=maintenance)
    there = node(Links(production=False), peer={flag: True, "lan": "gone"}, maintenance=maintenance)
    for facts in here, there:
        alarm = alarms_for(facts)["unfit.pair"]
        assert "has no LAN" in alarm.text and alarm.level == Level.CRITICAL and not alarm.asked


def test_consequences_of_a_dead_peer_get_no_alarm_of_their_own() -> None:
    apart = problems.vm_problems(node(f.DEAD), vm(f.ALONE, running=True))
    assert [one.topic for one in apart] == ["apart"]
    assert list(alarms_for(node(f.DEAD), *apart)) == ["peer.node2"]
    assert list(alarms_for(node(), *apart)) == ["apart.web1"]


def test_same_problem_on_both_nodes_gives_a_separate_alarm_for_each_node() -> None:
    mine, theirs = Problem("state", "pair", "node1 is full"), Problem("state", "node2", "node2 is full")
    assert list(alarms_for(node(), mine, theirs)) == ["state.node1", "state.node2"]


def test_alarms_of_several_guests_with_the_same_text_are_merged_into_one_message() -> None:
    items = [Problem("down", f"web{number}", "not running: no bridge", f"ip {number}") for number in range(12)]
    (cause,) = causes(alarms_for(node(), *items).values())
    assert str(cause).startswith("web0, web1, ") and str(cause).endswith("web9 and 2 more: not running: no bridge")
    assert len(cause.problems) == 12


def test_difference_between_the_nodes_has_a_key_that_names_neither() -> None:
    assert list(alarms_for(node(), problem("config:differs", files="", commands="", advice=""))) == ["config.pair"]


def test_new_topic_in_a_nodes_state_file_has_the_key_that_its_peer_gives_it() -> None:
    assert list(alarms_for(node(), Problem("fan", "pair", "a fan has stopped"))) == ["fan.node1"]
