"""Which of two nodes without contact may continue alone ("Only one node wins"). Callers pass in the time.

At most one of them reaches the ping address, so one node's run of answered pings is a gap for the other.
"""

from itertools import pairwise
from math import inf
from typing import NamedTuple

PINGS_PER_DEADTIME = 14  # by default just under five a second: switches limit their replies
OVERDUE = 1.2  # intervals after which a heartbeat is missing
JITTER = 0.75  # steps by which a ping may be sent late

Span = tuple[float, float]


class Terms(NamedTuple):
    """Both nodes' settings, in seconds."""

    interval: float
    deadtime: float
    peer_interval: float
    peer_deadtime: float

    @property
    def shorter_deadtime(self) -> float:
        return min(self.deadtime, self.peer_deadtime)

    @property
    def step(self) -> float:
        """The time between two pings in a contest. It is the same on both nodes."""
        return min(self.interval, self.peer_interval, self.shorter_deadtime / PINGS_PER_DEADTIME)

    @property
    def jitter(self) -> float:
        return JITTER * self.step

    @property
    def max_gap(self) -> float:
        """The peer's run may begin one interval before our gap."""
        return self.shorter_deadtime - self.interval

    @property
    def max_lost(self) -> float:
        """The limit for all gaps together. Only the time of their missing pings counts."""
        return self.shorter_deadtime

    @property
    def enough(self) -> float:
        """The sum of runs that wins. Both nodes may count the first two intervals, in which their pings are slow."""
        return self.deadtime + 3 * max(self.interval, self.peer_interval)


def _gaps(runs: list[Span], now: float) -> list[float]:
    return [first - last for (_, last), (first, _) in pairwise([*runs, (now, now)])]


class Contest:
    """This node's pings since its last contact with the peer."""

    def __init__(self, now: float, terms: Terms) -> None:
        self.terms = terms
        self.contact = self.heard = self.replied = now
        self.queued = -inf  # pings from before this time may have waited for the LAN to return
        self.runs = [(now, now)]  # when the first and last ping of each run were sent; the contact counts as one
        self.unanswered: list[float] = []
        self.won = False  # the peer doubts
        self.doubts = True  # the peer may have won, unless this node did so first

    def hear(self, now: float) -> None:
        """Record a sign of life. The peer may regain contact, so a win must be earned again."""
        self.heard, self.won = max(self.heard, now), False

    def touch(self, sent: float, informed: bool) -> None:
        """Record that the peer has heard our heartbeat from the time `sent`. `informed`: we have all its news."""
        if sent > self.contact:
            self.contact = sent
            later = [(max(first, sent), last) for first, last in self.runs if last >= sent]
            self.runs = [(sent, sent), *later]
        self.doubts &= not informed

    def asked(self, now: float) -> None:
        """Record a ping."""
        self.unanswered = [*(sent for sent in self.unanswered if now - sent < self.terms.deadtime), now]

    def answered(self, now: float, sent: float) -> None:
        """Record the reply to a ping. Replies may overtake each other."""
        if now - self.replied > self.terms.interval + self.terms.jitter:
            self.queued = now - self.terms.step
        self.replied = now
        if sent < max(self.queued, self.runs[0][0]):
            return
        self.unanswered = [other for other in self.unanswered if other != sent]
        runs: list[Span] = []
        for first, last in sorted([*self.runs, (sent, sent)]):
            if runs and sent in (first, runs[-1][1]) and self.follows(runs[-1][1], first):
                runs[-1] = runs[-1][0], max(runs[-1][1], last)
            else:
                runs.append((first, last))
        self.runs = runs

    def follows(self, last: float, sent: float) -> bool:
        """Was no ping lost or left out between these two?"""
        is_punctual = sent <= self.next_ping(last) + self.terms.jitter
        return is_punctual and not any(last < lost < sent for lost in self.unanswered)

    def judge(self, now: float) -> None:
        """Call this before each heartbeat, and after reading all that has arrived."""
        terms = self.terms
        if self.is_open and now - self.contact < terms.max_gap:
            return  # too early for any result, as always on an idle node
        lost = sum(max(0.0, gap - terms.step) for gap in _gaps(self.runs, now))
        self.doubts |= max(_gaps(self.solid_runs, now)) > terms.max_gap or lost > terms.max_lost
        if self.doubts:
            del self.runs[:-1]
            return
        runs = [max(0.0, last - max(first, self.heard)) for first, last in self.runs]
        self.won |= max(runs) >= terms.deadtime or sum(runs) >= terms.enough
        first, last = self.runs[-1]
        if last - first >= terms.deadtime:  # the peer doubts, or has heard us and counts anew
            del self.runs[:-1]

    @property
    def solid_runs(self) -> list[Span]:
        """Without the single replies amid a gap: each may lie between two pings of the peer's run."""
        ends = self.runs[0], self.runs[-1]
        return [run for run in self.runs if run in ends or run[1] - run[0] > self.terms.jitter]

    @property
    def is_open(self) -> bool:
        """Either node can still win."""
        return not (self.won or self.doubts)

    @property
    def unbroken(self) -> bool:
        """The peer has not won."""
        return self.won or not self.doubts

    def next_ping(self, last: float) -> float:
        """When the next heartbeat and ping are due. They quicken once the peer's heartbeat or echo is missing."""
        terms = self.terms
        if not self.is_open:
            return last + terms.interval
        overdue = min(self.heard, self.contact + OVERDUE * terms.interval) + OVERDUE * terms.peer_interval
        return min(last + terms.interval, max(last + terms.step, overdue))
