"""The translation between today's facts and those of heartbeat protocol 1, in both directions."""

from __future__ import annotations

from dataclasses import replace

import pytest

from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.heartbeat.protocol import seal, unseal
from kisscluster.cluster.observe.protocol_v1 import MAX_BODY, Peer, links
from tests.unit.cluster.heartbeat.payloads import KEY, PAYLOAD

FACTS = {"drbd/web1": "Connected Secondary/Secondary UpToDate/UpToDate r"}


def received(**facts: str) -> dict[str, str]:
    """Those of the facts that reach a peer with protocol 1. An underscore stands for a slash."""
    sent = {name.replace("_", "/"): value for name, value in facts.items()}
    out = unseal(KEY, seal(KEY, replace(PAYLOAD, release=1, facts=sent)))
    assert out
    return out.facts


def test_lan_state_of_a_peer_with_protocol_1_follows_from_how_long_it_has_been_unready() -> None:
    peer = Peer(4)

    def lan(now: float, fit: str, steady: str = "no") -> str:
        return peer.translate(now, {**FACTS, "local/fit": fit, "local/steady": steady})["local/lan"]
    assert [lan(now, "no") for now in (10, 13.9, 14)] == ["lost", "lost", "gone"]
    assert [lan(15, "yes"), lan(15, "yes", "yes"), lan(16, "no")] == ["new", "steady", "lost"]


@pytest.mark.parametrize("facts", [FACTS, {"local/lan": "new", "local/fit": "no"}])
def test_translation_of_protocol_1_keeps_a_lan_state_that_the_peer_reports_itself(facts: dict[str, str]) -> None:
    """Every later release reports it. Before its first kc-quorum, no node reports that it is fit."""
    assert Peer(4).translate(10, facts) == facts


def test_heartbeat_to_a_peer_with_protocol_1_omits_entries_unknown_to_that_protocol() -> None:
    """It drops a heartbeat with any other fact, and would declare this node dead."""
    facts = received(decision="home", drbd_web1="", local_running_Web1="", local_fit="yes",
                     local_unready_web1="no memory")
    assert facts == {"decision": "home", "drbd/web1": "", "local/fit": "yes"}


def test_node_without_a_lan_reports_itself_as_unready_to_a_peer_with_protocol_1() -> None:
    """kc-quorum's `fit` is older than what kc-heartbeat sees."""
    fit = [received(local_fit="yes", local_lan=lan)["local/fit"] for lan in ("new", "lost", "gone")]
    assert fit == ["yes", "no", "no"]


def test_heartbeat_beyond_the_size_limit_of_protocol_1_is_an_error() -> None:
    with pytest.raises(ValueError, match="release 1"):
        seal(KEY, replace(PAYLOAD, release=1, facts={f"drbd/v{n}": "x" * 200 for n in range(MAX_BODY // 200)}))


@pytest.mark.parametrize(("ping", "steady", "lan"), [
    ("up", "yes", "steady"), ("up", "no", "new"), ("down", "no", "lost")])
def test_network_state_file_of_the_first_release_is_translated_to_todays_format(
        ping: str, steady: str, lan: str) -> None:
    line = f"storage=up production=down ping={ping} trace=up unbroken=yes steady={steady} starting=no"
    assert Links.parse(links(line)) == Links(production=False, production_ip=False, ping=ping == "up", lan=lan)


def test_current_or_empty_network_state_file_is_not_translated() -> None:
    assert links(str(Links())) == str(Links()) and Links.parse(links("")) is None
