"""Measures the gaps in this node's pings for kc-status. No decision depends on it. Callers pass in the time."""

import re
from collections import Counter, deque
from math import ceil
from typing import NamedTuple

from kisscluster.cluster.decide.facts import PING, STALL, START
from kisscluster.cluster.heartbeat.contest import Contest

RECENT = 5  # gaps that a suggested deadtime covers
RESERVE, MAX_DEADTIME = 1.0, 60  # seconds


class Count(NamedTuple):
    times: int  # gaps that would have cancelled a failover
    deadtime: int  # covers the recent ones; 0 if no valid value does


def parse(line: str | None) -> dict[str, Count]:
    """Read the file `gaps`, by cause."""
    words = re.findall(rf"\b({PING}|{STALL})=([0-9]{{1,12}}):([0-9]{{1,2}})\b", line or "")
    return {cause: Count(int(times), int(deadtime)) for cause, times, deadtime in words}


def _cause(seconds: float, stalled: float) -> str:
    return STALL if stalled > seconds / 2 else PING


class GapLog:
    def __init__(self, now: float, contest: Contest) -> None:
        self.contest = contest
        self.looped = now
        self.last: float | None = None  # when the last answered ping was sent
        self.unbroken: float | None = None  # when contact was last unbroken
        self.stalled = 0.0  # seconds since the last answered ping
        self.missed = 0.0  # seconds of lost pings, less those of the answered ones since
        self.unseen = {PING: 0.0, STALL: 0.0}  # seconds of the gaps since the last contact
        self.times = Counter[str]()
        self.deadtimes = {cause: deque[int](maxlen=RECENT) for cause in (PING, STALL)}

    def loop(self, now: float) -> None:
        if now > self._latest(self.looped):
            self.stalled += now - self.looped
        self.looped = now
        if self.contest.unbroken:
            self.unbroken = now

    def _latest(self, last: float) -> float:
        return self.contest.next_ping(last) + self.contest.terms.jitter

    def touch(self) -> None:
        """Record a contact with the peer."""
        if self.contest.unbroken:
            self.unseen = {PING: 0.0, STALL: 0.0}

    def answered(self, now: float, sent: float) -> None:
        if self.last is not None:
            if sent <= self.last:
                return
            arrived = min(now, self._latest(self.looped))  # a reply that has waited for this node was not late
            self._count(sent - self.last, max(0.0, arrived - sent))
        self._measure(max(self.last or 0.0, self.contest.contact), sent)
        self.last, self.stalled = sent, 0.0

    def _measure(self, begin: float, end: float) -> None:
        """Pings that get lost while a person decides add nothing, unless the peer could win in their gap."""
        is_cause = self.unbroken is not None and begin <= self.unbroken and end > self._latest(begin)
        if is_cause or end - begin > self.contest.terms.max_gap:
            self.unseen[_cause(end - begin, self.stalled)] += end - begin

    def _count(self, span: float, delay: float) -> None:
        """Count one long gap, or short ones in quick succession."""
        terms = self.contest.terms
        is_gap = span > terms.interval + terms.jitter
        self.missed = self.missed + span - terms.interval if is_gap else max(0.0, self.missed - span)
        length = self.missed + terms.interval + delay
        if length > terms.max_gap + terms.step / 2:  # slow pings make a gap seem longer than a contest would
            cause = _cause(span, self.stalled)
            self.times[cause] += 1
            self.deadtimes[cause].append(ceil(length + terms.interval + RESERVE))
            self.missed = 0.0

    def doubt(self) -> tuple[str, float]:
        """The main cause of this node's doubt, and the seconds of all gaps that have ended."""
        if self.unbroken is None:
            return START, 0.0
        seconds = sum(self.unseen.values())
        return _cause(seconds, self.unseen[STALL]), seconds

    def __str__(self) -> str:
        """The file `gaps`."""
        words = []
        for cause, times in self.times.items():
            deadtime = max(self.deadtimes[cause])
            words.append(f"{cause}={times}:{deadtime if deadtime <= MAX_DEADTIME else 0}")
        return " ".join(words)
