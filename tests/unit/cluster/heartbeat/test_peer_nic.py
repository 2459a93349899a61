"""The peer's network cards, and whether they answer ARP while their machine is off."""

from __future__ import annotations

import pytest

from kisscluster.cluster.heartbeat.peer_nic import MAX_GAP, MAX_RUNS, Card
from tests.unit.cluster.heartbeat.nodes import TIMES, TwoNodes

MAC = bytes.fromhex("525400000001")
AGE = 20.0  # seconds from the start of a kernel to its first heartbeat


@pytest.mark.parametrize("line", ["52:54:00:00:00:01", "52:54:00:00:00:01 always", ""])
def test_record_of_the_peers_network_card_is_the_same_after_parsing_and_formatting(line: str) -> None:
    assert str(Card.parse(line)) == line


@pytest.mark.parametrize("line", [None, "always", "52:54:00:00:00", "52:54:00:00:00:01 never", "x" * 4096])
def test_invalid_record_of_the_peers_network_card_counts_as_unknown(line: str | None) -> None:
    assert Card.parse(line) == Card()


@pytest.mark.parametrize("always", [False, True])
def test_peers_card_counts_as_always_answering_arp_despite_a_brief_gap_and_a_late_first_heartbeat(always: bool) -> None:
    """The kernel starts at 40. Its driver resets the link at 45, and the first heartbeat comes minutes later."""
    card = Card(MAC, always)
    for second in [*range(45), *range(50, 300)]:
        card.answered(second)
    card.judge(40, watched=True)
    assert card.always


def test_history_of_the_peers_arp_replies_has_a_limited_length() -> None:
    card = Card(MAC)
    for series in range(3 * MAX_RUNS):
        card.answered(2 * MAX_GAP * series)
    assert len(card.runs) == MAX_RUNS and card.last == 2 * MAX_GAP * series


class Reboot(TwoNodes):
    """node2 announces that it leaves, is silent for a minute, and returns. node1 probes its LAN card meanwhile."""

    def __init__(self, begins: float = 0.0, ends: float = 60.0, leaves: bool = True, always: bool = False) -> None:
        """The card answers from `begins` to `ends` seconds after the last heartbeat. The kernel starts at 40."""
        super().__init__()
        self.card = self.nodes["node1"].cards["production"] = Card(MAC, always)
        self.step(6)
        self.local["node2"] = {"local/leaving": ""} if leaves else {}
        self.step(1)
        left = self.now
        while self.now < left + 60:
            self.step(stalled="node2")
            if begins <= self.now - left <= ends:
                self.nodes["node1"].answered(self.now, "production", self.now)
        self.nodes["node2"] = self.start("node2", "node1", "c" * 32)
        self.local["node2"] = {"local/age": f"{AGE:.1f}"}
        self.step(1)
        self.local["node2"] = {}
        self.step(6)


@pytest.mark.parametrize("leaves", [True, False])
def test_arp_is_no_sign_of_life_if_the_peers_card_answered_throughout_a_reboot(leaves: bool) -> None:
    pair = Reboot(leaves=leaves)
    assert pair.card.always
    pair.step(10, stalled="node2")
    pair.nodes["node1"].answered(pair.now, "production", pair.now)
    assert not pair.nodes["node1"].trace(pair.now)


@pytest.mark.parametrize(("begins", "ends"), [
    (0, 30),                                                   # its shutdown hung, and somebody pressed the button
    (45, 60),                                                  # its kernel has the network long before kc-heartbeat
    (41, 60),
    (0, 39),
])
def test_arp_stays_a_sign_of_life_if_the_peers_card_was_silent_during_a_reboot(begins: float, ends: float) -> None:
    pair = Reboot(begins, ends)
    assert not pair.card.always
    pair.step(10, stalled="node2")
    pair.nodes["node1"].answered(pair.now, "production", pair.now)
    assert pair.nodes["node1"].trace(pair.now)


@pytest.mark.parametrize(("leaves", "always"), [(True, False), (False, True)])
def test_arp_is_a_sign_of_life_again_once_the_peers_card_was_silent_in_a_planned_reboot(
        leaves: bool, always: bool) -> None:
    """No card answers without power, so silence after a power loss proves nothing."""
    assert Reboot(45, 60, leaves, always=True).card.always is always


def test_restart_of_kc_heartbeat_is_not_taken_for_a_reboot() -> None:
    """The age of the peer's kernel shows the difference."""
    pair = Reboot(45, 60)
    pair.nodes["node2"] = pair.start("node2", "node1", "d" * 32)
    for _ in range(20):
        pair.step(stalled="node2")
        pair.nodes["node1"].answered(pair.now, "production", pair.now)
    pair.local["node2"] = {"local/age": "900.0"}
    pair.step(3)
    assert not pair.card.always


def test_arp_is_no_sign_of_life_if_the_peers_card_answers_after_a_confirmed_power_off() -> None:
    pair = TwoNodes()
    liveness, card = pair.nodes["node1"], pair.nodes["node1"].cards["production"]
    pair.step(6)

    def answer(steps: int) -> None:
        for _ in range(steps):
            pair.step(stalled="node2")
            liveness.answered(pair.now, "production", pair.now)
    answer(10)
    pair.local["node1"] = {"local/confirmed": f"{pair.now:.3f}"}
    answer(int(TIMES.deadtime / TIMES.interval))
    assert liveness.trace(pair.now)
    answer(2)
    assert card.always and not liveness.trace(pair.now)


def test_arp_replies_that_resume_after_a_confirmed_power_off_are_a_sign_of_life() -> None:
    pair = TwoNodes()
    liveness = pair.nodes["node1"]
    pair.step(6)
    pair.step(5, stalled="node2")
    pair.local["node1"] = {"local/confirmed": f"{pair.now:.3f}"}
    pair.step(10, stalled="node2")
    for _ in range(30):
        pair.step(stalled="node2")
        liveness.answered(pair.now, "production", pair.now)
    assert liveness.trace(pair.now)
