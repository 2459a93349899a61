"""Every row of the decision's table (docs/dev/decision.md)."""

from __future__ import annotations

from typing import Any

import pytest

from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.decide.quorum import MISSING, Decision, Share, decide, what_if
from tests.unit.facts import DEAD, ISOLATED, SILENT, node


def decision_for(text: str) -> str:
    return decide(what_if(dict(fact.split("=") for fact in text.split(",") if fact))).kind


@pytest.mark.parametrize(("facts", "kind"), [
    ("", "home"),
    ("starting=yes", "hold"),
    ("starting=yes,maintenance=yes", "hold"),
    ("maintenance=yes", "hold"),
    ("storage=down,production=down,ping=down", "hold"),
    ("storage=down,production=down,trace=down,ping=down", "hold"),
    ("storage=down,production=down,trace=down,ping=down,proven=yes", "all"),
    ("storage=down,production=down", "home"),
    ("storage=down,production=down,trace=down,fence=yes", "hold"),
    ("storage=down,production=down,trace=down,fence=yes,proven=yes", "all"),
    ("storage=down,production=down,trace=down", "all"),
    ("storage=down,production=down,proven=yes", "all"),
    ("peer.fit=no", "all"),
    ("peer.fit=no,steady=no", "home"),
    ("peer.fit=no,standby=yes", "home"),
    ("peer.fit=no,production=down,ping=down", "home"),
    ("standby=yes", "none"),
    ("leaving=yes", "none"),
    ("production=down,ping=down", "none"),
    ("production=down", "home"),
    ("ping=down", "home"),
    ("storage=down", "home"),
    ("storage=down,ping=down", "home"),
    ("storage=down,standby=yes", "none"),
])
def test_quorum_decision_is_home_all_none_or_hold_according_to_the_links_and_flags(facts: str, kind: str) -> None:
    assert decision_for(facts) == kind


def test_replaced_machine_neither_starts_guests_nor_fences() -> None:
    facts = node(DEAD._replace(member=False), fence=True, unreachable=True)
    found = decide(facts)
    assert (found.kind, found.alarm, found.quorum, found.fence) == ("hold", "duplicate:replaced", False, False)
    assert not (facts.dead or facts.silent_machine or facts._replace(proven=True).dead)


@pytest.mark.parametrize(("mine", "peers", "kind"), [
    ("steady", "gone", "all"), ("new", "gone", "home"),                        # the new LAN may fail again
    ("gone", "steady", "none"), ("gone", "new", "hold"), ("gone", "lost", "hold"), ("gone", "", "hold"),
    ("gone", "gone", "home"),                                                  # nothing is gained by moving
    ("lost", "steady", "hold"), ("lost", "lost", "hold"),                      # it may return in a moment
    ("steady", "lost", "home"), ("steady", "new", "home"), ("steady", "", "home"), ("new", "steady", "home"),
])
def test_guests_belong_on_the_node_with_a_steady_lan(mine: str, peers: str, kind: str) -> None:
    assert decide(node(Links(lan=mine), peer={"lan": peers})).kind == kind


@pytest.mark.parametrize(("peer", "kind"), [
    ({}, "none"), ({"lan": "new"}, "hold"), ({"lan": "lost"}, "hold"), ({"standby": True}, "home")])
def test_guests_leave_a_node_without_a_lan_at_once_if_the_peer_reaches_the_switch(
        peer: dict[str, object], kind: str) -> None:
    assert decide(node(Links(lan="lost"), peer=peer, lost_alone=True)).kind == kind


@pytest.mark.parametrize("asked", [{"standby": True}, {"leaving": True}])
def test_guests_leave_a_node_in_standby_or_shutdown_even_if_the_peers_lan_has_only_just_come_up(
        asked: dict[str, bool]) -> None:
    """A lost LAN may return in a moment, but an administrator's request is certain."""
    assert decide(node(peer=asked)).kind == "all"
    assert decide(node(Links(lan="new"), peer=asked)).kind == "home"
    assert decide(node(me=asked, peer={"lan": "new"})).kind == "none"
    assert decide(node(me=asked, peer={"lan": ""})).kind == "hold"
    assert decide(node(me=asked, peer=asked)).kind == "home"


@pytest.mark.parametrize("network", ["storage", "production"])
def test_link_that_passes_ethernet_but_no_ip_raises_an_alarm_about_a_firewall(network: str) -> None:
    no_ip: dict[str, Any] = {f"{network}_ip": False}
    found = decide(node(Links(**no_ip)))
    name = {"storage": "storage link", "production": "LAN"}[network]
    assert found.kind == "home" and found.alarm and f"no IP on the {name}: a firewall" in found.reason
    assert "firewall" not in decide(node(Links(**{**no_ip, network: False}))).reason


def test_dead_peer_is_fenced_only_by_a_node_with_quorum() -> None:
    assert decide(node(SILENT)).alarm
    assert decide(node(DEAD, fence=True)).fence
    given_up = decide(node(DEAD, fence=True, unreachable=True))
    assert given_up.kind == "all" and not given_up.fence and "keeps failing" in given_up.reason
    assert not decide(node(ISOLATED, fence=True)).fence
    assert not decide(node(ISOLATED)).quorum
    assert decide(node(stale="no heartbeat")).stale


@pytest.mark.parametrize(("given", "named"), [({"ping": "yes"}, "ping=up"), ({"standby": "up"}, "standby=yes"),
                                              ({"colour": "yes"}, "colour")])
def test_error_for_an_invalid_what_if_argument_names_a_valid_value_or_the_unknown_key(
        given: dict[str, str], named: str) -> None:
    with pytest.raises(ValueError, match=named):
        what_if(given)


@pytest.mark.parametrize("links", [DEAD, SILENT, ISOLATED])
@pytest.mark.parametrize("fence", [False, True])
def test_node_whose_peer_is_not_installed_runs_all_guests_without_alarm_or_fencing(links: Links, fence: bool) -> None:
    facts = node(links, missing=True, fence=fence, proven=True)
    assert decide(facts) == Decision(Share.ALL, MISSING)
    assert not facts.dead and not facts.silent_machine


def test_single_node_starts_no_guest_in_maintenance_or_with_a_stale_heartbeat() -> None:
    for facts in (node(DEAD, maintenance=True), node(DEAD, stale="no"), node(DEAD._replace(starting=True))):
        assert decide(facts._replace(missing=True)).kind == Share.HOLD
