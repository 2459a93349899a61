"""Which of two nodes without contact may continue alone ("Only one node wins"). Callers pass in the time.

At most one of them reaches the ping address, so one node's run of answered pings is a gap for the other.
"""

from itertools import pairwise
from math import inf
from typing import NamedTuple

PINGS_PER_DEADTIME = 15  # five a second by default: switches limit their replies
OVERDUE = 1.2  # intervals after which a heartbeat is missing
JITTER = 0.75  # steps by which a ping may be sent late; a lost one takes a whole step


class Terms(NamedTuple):
    """Both nodes' settings, in seconds."""

    interval: float
    deadtime: float
    peer_interval: float  # 0 for a release before 0.7, which continues without having won
    peer_deadtime: float

    @property
    def step(self) -> float:
        """The time between two pings in a contest. It is the same on both nodes."""
        return min(self.interval, self.peer_interval or inf, self.max_lost / PINGS_PER_DEADTIME)

    @property
    def max_gap(self) -> float:
        """The peer's run may begin one interval before our gap."""
        if not self.peer_interval:
            return self.max_lost / 2
        return self.max_lost - self.interval

    @property
    def max_lost(self) -> float:
        return min(self.deadtime, self.peer_deadtime)

    @property
    def enough(self) -> float:
        """The sum of runs that wins. Both nodes may count the first two intervals, in which their pings are slow."""
        return self.deadtime + 3 * max(self.interval, self.peer_interval)


class Contest:
    """This node's pings since its last contact with the peer."""

    def __init__(self, now: float, terms: Terms) -> None:
        self.terms = terms
        self.contact = self.heard = self.replied = now
        self.queued = -inf  # pings from before this time may have waited for the LAN to return
        self.runs = [(now, now)]  # when the first and last ping of each run were sent; the contact counts as one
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

    def answered(self, now: float, sent: float) -> None:
        """Record the reply to a ping. Replies may overtake each other."""
        jitter = JITTER * self.terms.step
        if now - self.replied > self.terms.interval + jitter:
            self.queued = now - self.terms.step
        self.replied = now
        if sent < max(self.queued, self.runs[0][0]):
            return
        runs: list[tuple[float, float]] = []
        for first, last in sorted([*self.runs, (sent, sent)]):
            if runs and sent in (first, runs[-1][1]) and first <= self.next_ping(runs[-1][1]) + jitter:
                runs[-1] = runs[-1][0], max(runs[-1][1], last)
            else:
                runs.append((first, last))
        self.runs = runs

    def judge(self, now: float) -> None:
        """Call this before each heartbeat, and after reading all that has arrived."""
        terms = self.terms
        gaps = [first - last for (_, last), (first, _) in pairwise([*self.runs, (now, now)])]
        lost = sum(max(0.0, gap - terms.step) for gap in gaps)
        self.doubts |= max(gaps) > terms.max_gap or lost > terms.max_lost
        if self.doubts or not terms.peer_interval:
            del self.runs[:-1]
            return
        runs = [max(0.0, last - max(first, self.heard)) for first, last in self.runs]
        self.won |= max(runs) >= terms.deadtime or sum(runs) >= terms.enough

    @property
    def is_open(self) -> bool:
        """Either node can still win."""
        return bool(self.terms.peer_interval) and not (self.won or self.doubts)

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
