"""Two nodes without contact never both win. patterns.py states the assumptions."""

from itertools import pairwise, product

import pytest

from kisscluster.cluster.heartbeat.contest import Contest, Terms
from tests.unit.cluster.heartbeat.patterns import ANSWERED, ANY, IN_TURNS, LOST, STALLED, parted, two_winners

DEFAULT = 0.5, 3.0  # interval and deadtime
BOTH = DEFAULT, DEFAULT
LONGER = (0.5, 6.0), (0.5, 6.0)
UNLIKE = [(DEFAULT, other) for other in ((0.5, 6.0), (1.25, 5.0), (0.1, 3.0), (0.75, 3.0), (0.25, 2.0))]
PHASES = list(product((0.01, 0.5, 0.99), (0.02, 0.55, 0.98)))


def played(node, pattern, slot=0.1):
    for number, state in enumerate(pattern):
        node = node.after(number * slot, (number + 1) * slot, state)
    return node


def grids(settings):
    slow = pytest.mark.long if settings == BOTH else pytest.mark.hours
    return [pytest.param(settings, 0.9, IN_TURNS, id=f"{settings}-coarse"),
            pytest.param(settings, 0.5, IN_TURNS, id=f"{settings}-turns", marks=slow),
            pytest.param(settings, 0.9, ANY, id=f"{settings}-stalls", marks=slow)]


@pytest.mark.parametrize(("settings", "slot", "choices"),
                         [grid for settings in (BOTH, LONGER, *UNLIKE) for grid in grids(settings)])
def test_no_pattern_of_contact_lets_both_nodes_win(settings, slot, choices):
    """The grid grows with the deadtime, as the pings' spacing does."""
    slot *= min(deadtime for _, deadtime in settings) / 3
    for phases in PHASES:
        assert not two_winners(parted(settings, phases), slot, choices), phases


@pytest.mark.rare
@pytest.mark.parametrize("phases", PHASES, ids=str)
def test_no_pattern_on_a_fine_grid_lets_both_nodes_win(phases):
    assert not two_winners(parted(BOTH, phases), 0.25, IN_TURNS)


@pytest.mark.long
@pytest.mark.parametrize("settings", [BOTH, LONGER], ids=str)
def test_one_turn_between_two_pings_of_the_winner_does_not_save_its_peer(settings):
    for phases, moment, share in product(PHASES, range(60), (0.3, 0.9)):
        winner, peer = parted(settings, phases)
        begin = moment * winner.silence / 60
        end = begin + share * winner.rule.terms.step
        winner = winner.after(0.0, begin, ANSWERED).after(begin, end, LOST)
        peer = peer.after(0.0, begin, LOST).after(begin, end, ANSWERED)
        while not winner.rule.won:
            begin, end = end, min(winner.due, winner.silence) + 0.001
            winner, peer = winner.after(begin, end, ANSWERED), peer.after(begin, end, LOST)
        assert not peer.after(end, end + 10, ANSWERED).rule.unbroken, (phases, moment, share)


class EachGapByItself(Contest):
    """Permits any gap up to 2.5 s, and waits longer only after one above 1.5 s."""

    def judge(self, now):
        gaps = [(last, first) for (_, last), (first, _) in pairwise([*self.runs, (now, now)])]
        self.doubts |= any(end - begin > 2.5 for begin, end in gaps)
        since = max([self.heard, *(end for begin, end in gaps if end - begin > 1.5)])
        self.won |= not self.doubts and self.runs[-1][1] - since >= self.terms.deadtime


class ConnectedUntilNow(Contest):
    """Counts the time since the last answered ping as connected."""

    def judge(self, now):
        super().judge(now)
        self.won |= not self.doubts and now - max(self.runs[-1][0], self.heard) >= self.terms.deadtime


@pytest.mark.parametrize("rule", [EachGapByItself, ConnectedUntilNow])
def test_check_catches_an_unsafe_rule(rule):
    assert two_winners(parted(BOTH, PHASES[0], rule), 0.5, IN_TURNS)


@pytest.mark.parametrize("settings", [BOTH, *UNLIKE], ids=str)
def test_node_without_a_gap_wins_when_its_peer_has_been_silent_for_a_deadtime(settings):
    for phases in PHASES:
        for node in parted(settings, phases):
            silence = node.rule.heard + node.rule.terms.deadtime
            assert not node.after(0.0, silence - 0.01, ANSWERED).rule.won
            assert node.after(0.0, silence + 0.01, ANSWERED).rule.won


@pytest.mark.parametrize("gap", [LOST, STALLED])
def test_node_wins_despite_a_gap_of_1_7_seconds_at_any_moment(gap):
    for phases, tenths in product(PHASES, range(32)):
        node, begin = parted(BOTH, phases)[0], tenths / 10
        node = node.after(0.0, begin, ANSWERED).after(begin, begin + 1.7, gap).after(begin + 1.7, 7.2, ANSWERED)
        assert node.rule.won, (phases, begin)


def test_win_outlasts_any_gap_until_the_peer_shows_a_sign_of_life():
    rule = played(parted(BOTH, PHASES[0])[0], ANSWERED * 31 + LOST * 600).rule
    assert rule.unbroken
    rule.hear(63.1)
    assert not rule.unbroken


def test_rare_lost_pings_do_not_add_up_while_the_peer_answers_only_arp():
    node = parted(BOTH, PHASES[0])[0]
    for second in range(100):
        node.rule.hear(second)
        node = node.after(second, second + 0.3, ANSWERED if second % 5 else LOST)
        node = node.after(second + 0.3, second + 1, ANSWERED)
    assert node.rule.unbroken and not node.rule.won


def test_pings_are_quick_only_while_the_contest_is_open():
    node = parted(BOTH, PHASES[0])[0]
    spacings = [later.due - later.ticked for later in (
        node, played(node, ANSWERED * 10), played(node, ANSWERED * 31), played(node, LOST * 31))]
    assert spacings == pytest.approx([0.5, 0.214, 0.5, 0.5], abs=0.001)


def has_won(arrival):
    """After three seconds of pings, whose replies arrive at these times."""
    rule = Contest(0.0, Terms(*DEFAULT, *DEFAULT))
    rule.touch(0.0, informed=True)
    for now, sent in sorted((arrival(number / 5), number / 5) for number in range(1, 17)):
        rule.answered(now, sent)
        rule.judge(now)
    return rule.won


def test_replies_count_if_they_are_late_and_overtake_each_other():
    assert has_won(lambda sent: sent + (0.1, 0.4)[round(5 * sent) % 2])


def test_pings_do_not_count_that_have_waited_in_a_queue_for_the_lan_to_return():
    assert not has_won(lambda sent: 2.0 if 1 <= sent < 2 else sent)


def test_memory_does_not_grow_while_the_peer_stays_off():
    node = parted(BOTH, PHASES[0])[0]
    rule = played(node, (ANSWERED * 8 + LOST) * 100, 0.5).rule
    assert rule.unbroken and len(rule.runs) + len(rule.unanswered) < 10
