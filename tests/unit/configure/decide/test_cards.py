"""No edit gives a network card another's MAC address or slot."""

from __future__ import annotations

from typing import Any

import pytest

from kisscluster.base.config import Vm, derived_mac, parse_vm
from kisscluster.configure.decide.facts import Node
from tests.cli.node import put
from tests.unit.configure.model import Pair
from tests.unit.configure.planned import WEB, confs, empty_nodes, planned, request_for

A, B = "02:00:00:00:00:0a", "02:00:00:00:00:0b"
TWO = {"bridge": ["br0", "br20"]}


def vm_of(text: str) -> Vm:
    return parse_vm("", "web", text.encode(), ["node1", "node2"], 1)


def nodes_with(*keys: dict[str, Any]) -> list[Node]:
    """Each node has web with its keys."""
    nodes = empty_nodes(request_for({"web": WEB | {"bridge": ["br0", "br20", "br30"]}}))
    for node, own in zip(nodes, keys, strict=True):
        node.confs["web"] = confs(planned({"web": WEB | own}))["web"]
    return nodes


def errors(old: dict[str, Any], new: dict[str, Any]) -> str:
    return "\n".join(planned({"web": WEB | new}, nodes=nodes_with(old, old)).errors)


@pytest.mark.parametrize(("old", "new", "form"), [
    (TWO, {"bridge": ["br20"]}, "expected bridge: [absent, br20]"),
    (TWO, {"bridge": ["br20", "br30"]}, "expected bridge: [absent, br20, br30]"),
    ({}, {"bridge": ["br20", "br0"]}, "expected bridge: [br0, br20]"),
    ({"bridge": ["absent", "br20"]}, {"bridge": "br20"}, "expected bridge: [absent, br20]"),
    (TWO, {"bridge": ["br20", "br0"]}, "in their old order"),
    (TWO | {"mac": [A, B]}, TWO | {"mac": [B, A]}, "key mac"),
    ({"bridge": ["br0", "br0"], "slot": [192, 224]}, {"slot": [224]}, "key slot"),
])
def test_edit_that_shifts_a_card_is_refused_with_the_right_form(
        old: dict[str, Any], new: dict[str, Any], form: str) -> None:
    assert "a card would get another's MAC address or slot" in errors(old, new) and form in errors(old, new)


@pytest.mark.parametrize("bridges", [
    ["br30", "br20"], ["br20", "br20"], ["br0"], ["br0", "br20", "br0"], ["Absent", "br20"], ["br0", "absent"]])
def test_card_is_moved_added_or_removed_in_one_edit(bridges: list[str]) -> None:
    assert errors(TWO, {"bridge": bridges}) == ""


def test_node_that_has_missed_an_exchange_in_two_steps_catches_up() -> None:
    swapped = {"bridge": ["br20", "br0"]}
    assert confs(planned({"web": WEB | swapped}, nodes=nodes_with(swapped, TWO)))


def test_absent_card_frees_its_address_and_the_other_keeps_its_own() -> None:
    made = confs(planned({"web": WEB | {"bridge": "ABSENT, br0"}, "db": WEB | {"mac": derived_mac("web", 0)}}))
    assert vm_of(made["web"]).cards == {1: "br0"} and vm_of(made["web"]).macs_in_use == (derived_mac("web", 1),)


@pytest.mark.parametrize(("keys", "why"), [
    ({"bridge": ["absent"]}, "expected one or more names of bridges"),
    ({"bridge": ["absent", "br0"], "mac": [B]}, "an absent card keeps its entry"),
])
def test_guest_needs_one_card_and_an_entry_for_each_place(keys: dict[str, Any], why: str) -> None:
    assert why in errors({}, keys)


def test_removal_is_refused_beside_a_peer_that_cannot_start_the_guest_even_while_that_is_off(pair: Pair) -> None:
    pair.define("web", bridge=["br0", "br0"])
    pair.apply()
    pair.node1.mark("met", "0.10")
    pair.define("web", bridge=["absent", "br0"])
    for nodes in (["node1", "node2"], ["node1"]):
        assert "node2 has KISScluster 0.10, which cannot start" in "".join(pair.run(nodes=nodes).errors)
    assert "absent" not in pair.node1.conf("web")
    put(pair.node1.run / "peer/local/version", "0.11")
    assert pair.apply() == ["web: bridge br0 br0 -> absent br0"]
