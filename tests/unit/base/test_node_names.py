"""The decision's texts have "this node" and "the peer". The administrator gets their names."""

from __future__ import annotations

from kisscluster.base.decision_reasons import ALONE, PING_DOWN
from kisscluster.base.node_names import Names, from_peer, quoted

NAMES = Names("node1", "node2", "192.0.2.1")


def test_messages_get_node_names_for_this_node_and_the_peer_and_the_ip_of_the_ping_address() -> None:
    assert NAMES.put("this node hears the peer's ping") == "node1 hears node2's ping"
    assert all("the ping address 192.0.2.1 does not answer" in NAMES.put(text) for text in (ALONE, PING_DOWN))
    assert Names("a", "b").put("the ping address does not answer") == "the ping address does not answer"
    assert NAMES.put("the peers; this nodes") == "the peers; this nodes"
    assert Names("the peer", "x").put("this node") == "the peer", "a name is not replaced again"


def test_message_from_the_peer_has_the_words_this_node_and_the_peer_swapped() -> None:
    assert from_peer("this node cannot; the peer can") == "the peer cannot; this node can"


def test_node_names_are_not_inserted_into_quoted_text() -> None:
    text = f"the peer reports {quoted('connection reset by the peer')}"
    assert Names("node1", "node2").put(text) == 'node2 reports "connection reset by the peer"'
