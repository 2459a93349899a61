"""Every line of the decision's table (docs/how-it-works.md)."""

from typing import Any

import pytest

from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.decide.quorum import decide, what_if
from tests.unit.facts import DEAD, ISOLATED, SILENT, node


def supposed(text: str) -> str:
    return decide(what_if(dict(word.split("=") for word in text.split(",") if word))).kind


@pytest.mark.parametrize(("facts", "word"), [
    ("", "home"),
    ("starting=yes", "hold"),
    ("starting=yes,maintenance=yes", "hold"),
    ("maintenance=yes", "hold"),
    ("storage=down,production=down,ping=down", "hold"),
    ("storage=down,production=down,trace=down,ping=down", "hold"),
    ("storage=down,production=down,trace=down,ping=down,proven=yes", "hold"),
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
def test_table(facts: str, word: str) -> None:
    assert supposed(facts) == word


def test_a_machine_whose_place_another_one_holds_starts_nothing() -> None:
    """Nor does it switch the peer off."""
    facts = node(DEAD._replace(member=False), fence=True, unreachable=True)
    found = decide(facts)
    assert (found.kind, found.alarm, found.quorum, found.fence) == ("hold", "duplicate:replaced", False, False)
    assert not (facts.dead or facts.silent_machine or facts._replace(proven=True).dead)


@pytest.mark.parametrize(("mine", "peers", "word"), [
    ("steady", "gone", "all"), ("new", "gone", "home"),                        # it may go again
    ("gone", "steady", "none"), ("gone", "new", "hold"), ("gone", "lost", "hold"), ("gone", "", "hold"),
    ("gone", "gone", "home"),                                                  # nothing is gained by moving
    ("lost", "steady", "hold"), ("lost", "lost", "hold"),                      # a moment's view
    ("steady", "lost", "home"), ("steady", "new", "home"), ("steady", "", "home"), ("new", "steady", "home"),
])
def test_lans(mine: str, peers: str, word: str) -> None:
    assert decide(node(Links(lan=mine), peer={"lan": peers})).kind == word


@pytest.mark.parametrize(("peer", "word"), [
    ({}, "none"), ({"lan": "new"}, "hold"), ({"lan": "lost"}, "hold"), ({"standby": True}, "home")])
def test_lost_lan_is_left_at_once_if_a_steady_peer_reaches_the_switch(peer: dict[str, object], word: str) -> None:
    assert decide(node(Links(lan="lost"), peer=peer, lost_alone=True)).kind == word


@pytest.mark.parametrize("asked", [{"standby": True}, {"leaving": True}])
def test_what_somebody_asks_for_waits_for_nothing(asked: dict[str, bool]) -> None:
    """That a LAN is gone may be a moment's view; that a person said so is not."""
    assert decide(node(peer=asked)).kind == "all"
    assert decide(node(Links(lan="new"), peer=asked)).kind == "home"
    assert decide(node(me=asked, peer={"lan": "new"})).kind == "none"
    assert decide(node(me=asked, peer={"lan": ""})).kind == "hold"
    assert decide(node(me=asked, peer=asked)).kind == "home"


@pytest.mark.parametrize("network", ["storage", "production"])
def test_a_network_without_ip_is_told(network: str) -> None:
    no_ip: dict[str, Any] = {f"{network}_ip": False}
    found = decide(node(Links(**no_ip)))
    assert found.kind == "home" and found.alarm and network in found.reason and "firewall" in found.reason
    assert "firewall" not in decide(node(Links(**{**no_ip, network: False}))).reason


def test_alarm_and_fence() -> None:
    assert decide(node(SILENT)).alarm
    assert decide(node(DEAD, fence=True)).fence
    given_up = decide(node(DEAD, fence=True, unreachable=True))
    assert given_up.kind == "all" and not given_up.fence and "keeps failing" in given_up.reason
    assert not decide(node(ISOLATED, fence=True)).fence
    assert not decide(node(ISOLATED)).quorum
    assert decide(node(stale="no heartbeat")).stale


@pytest.mark.parametrize(("words", "named"), [({"ping": "yes"}, "ping=up"), ({"standby": "up"}, "standby=yes"),
                                              ({"colour": "yes"}, "colour")])
def test_what_if_names_the_mistake(words: dict[str, str], named: str) -> None:
    with pytest.raises(ValueError, match=named):
        what_if(words)


def test_links_line_is_all_or_nothing() -> None:
    for links in (DEAD, ISOLATED, Links(lan="new", silence=12.5)):
        assert Links.parse(str(links)) == links
    assert Links.parse(str(DEAD).replace("lan=steady", "lan=well")) is None
    assert Links.parse(str(Links()).replace("trace=up ", "")) is None
    assert Links.parse(str(Links()).replace("trace=up", "trace=maybe")) is None
    assert Links.parse("") is None
