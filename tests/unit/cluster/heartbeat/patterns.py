"""Plays every pattern of contact with the ping address on two nodes that do not hear each other.

Assumptions:
- At most one node reaches the ping address at a time. The other loses its pings, or stalls.
- That changes only on a grid of time, and a slot is longer than the time between two quick pings.
- Replies take no time, both clocks have the same speed, and each node knows the other's settings.
"""

from copy import copy
from itertools import pairwise, product

from kisscluster.cluster.heartbeat.contest import Contest, Terms

ANSWERED, LOST, STALLED = "+", "-", "s"
IN_TURNS = [(ANSWERED, LOST), (LOST, ANSWERED)]
ANY = [both for both in product((ANSWERED, LOST, STALLED), repeat=2) if both != (ANSWERED, ANSWERED)]


class Node:
    """kc-heartbeat's loop around a rule."""

    def __init__(self, terms, begin, rule=Contest):
        self.rule, self.ticked, self.silence = rule(begin, terms), begin, 0.0

    @property
    def due(self):
        return self.rule.next_ping(self.ticked)

    def ping(self, now, is_answered):
        self.rule.judge(now)
        self.rule.asked(now)
        if is_answered:
            self.rule.answered(now, now)
            self.rule.judge(now)

    def after(self, begin, end, state):
        """A copy of this node at the end of a slot. It sends an extra ping when the peer falls silent."""
        node = copy(self)
        node.rule = copy(self.rule)
        node.rule.runs = list(self.rule.runs)
        while state != STALLED and (now := max(begin, min(node.due, node.silence))) < end:
            if now >= node.due:
                node.ticked = now
            if now >= node.silence:
                node.silence = float("inf")
            node.ping(now, state == ANSWERED)
        node.rule.judge(end)  # its next ping would find the same doubt
        return node

    def future(self, now):
        """All that the node's future depends on. Patterns that agree in it are played once."""
        rule = self.rule
        if rule.won:
            return ()
        gaps = [first - last for (_, last), (first, _) in pairwise(rule.runs)]
        lost = sum(max(0, gap - rule.terms.step) for gap in gaps)
        connected = sum(max(0, last - max(first, rule.heard)) for first, last in rule.runs)
        first, last = rule.runs[-1]
        run = first if rule.follows(last, now) else -1
        solid = last if last - first > rule.terms.jitter else rule.solid_runs[-2:][0][1]
        return tuple(round(time, 6) for time in (self.ticked, self.silence, lost, connected, run, last, solid))


def parted(settings, phases, rule=Contest):
    """Two nodes that lose each other at time 0. `phases`: the age of each one's last tick, in its intervals."""
    nodes = [Node(Terms(*mine, *peers), -(40 + phase) * mine[0], rule)
             for mine, peers, phase in zip(settings, reversed(settings), phases, strict=True)]
    ticks = sorted((node.ticked + tick * node.rule.terms.interval, number)
                   for number, node in enumerate(nodes) for tick in range(1, 41))
    for now, number in ticks:
        node, peer = nodes[number], nodes[1 - number]
        node.ticked = now
        node.ping(now, True)
        peer.rule.hear(now)
        peer.rule.touch(peer.ticked, informed=True)
        peer.silence = now + peer.rule.terms.deadtime + 0.001
    return nodes


def two_winners(nodes, slot, choices):
    """A pattern with which both nodes win, or None."""
    pairs, begin = {tuple(nodes): ("", "")}, 0.0
    while pairs:  # it ends because every contest does
        end, steps = begin + slot, {}
        for number in (0, 1):
            known = {}
            for node, state in product({pair[number] for pair in pairs}, {both[number] for both in choices}):
                later = node.after(begin, end, state)
                steps[node, state] = known.setdefault(later.future(end), later) if later.rule.unbroken else None
        following = {}
        for ((one, two), (ones, twos)), (first, second) in product(pairs.items(), choices):
            if (one := steps[one, first]) and (two := steps[two, second]):
                following[one, two] = ones + first, twos + second
                if one.rule.won and two.rule.won:
                    return following[one, two]
        pairs, begin = following, end
    return None
