"""Decide which notifications are due, and which node sends them."""

from __future__ import annotations

import zlib
from collections.abc import Container, Mapping
from typing import NamedTuple

from kisscluster.base.alarm_catalogue import Level
from kisscluster.cluster.api import NEW, STEADY, NodeFacts
from kisscluster.monitoring.notify.alarms import TOPICS, Alarm, Topic, topic_of

PROBLEM, RECOVERY = "wrong", "well"
ME, PEER = "me", "peer"
ALL = "*"  # in `owed`: every hook
MIN_DURATION = 30  # seconds that a problem must last; the timer fires every 40
REMINDER = 4 * 3600  # the same for maintenance and standby
RECOVERY_TIME = 120  # seconds that it must be gone, so that a flapping problem is reported once
RETRY_INTERVAL = 300  # seconds until a failed hook is retried
DAY = 86400  # after this the end of an alarm is no longer retried
# Seconds. A peer on duty that dies or stops notifying this soon after an alarm may not have sent it
GRACE = 600
MAX_SKEW = 60  # seconds by which the nodes' runs and clocks may differ
LISTS = "list"  # an entry that marks the list as complete; older releases send no list
DUTY_TIMEOUT = 300  # seconds after which a node sends what the node on duty has not
WEEK = 7 * DAY
WEEKLY = ("backup", "unbootable")  # topics that are reported again: nobody notices them until a restore is needed
LANS = {STEADY: 2, NEW: 1}  # a higher rank is more likely to get a notification out


class Sent(NamedTuple):
    """The last notification of an alarm. Times are seconds since 1970."""

    since: int  # when the problem began
    until: int  # when it ended, or 0
    at: int  # when the notification was first sent
    tried: int  # when failed hooks were last retried
    by: str  # me or peer
    owed: tuple[str, ...]  # the hooks that have yet to get it, or ALL
    level: Level
    text: str

    @classmethod
    def parse(cls, line: str | None) -> Sent | None:
        """None for a damaged record, so that the notification is sent again."""
        head, found, text = (line or "").partition(" text=")
        sent = dict(field.partition("=")[::2] for field in head.split())
        try:
            if not found or (by := sent["by"]) not in (ME, PEER):
                return None
            owed = tuple(filter(None, sent["owed"].split(",")))
            since, until, at, tried, level = (int(sent[name]) for name in ("since", "until", "at", "tried", "level"))
            return cls(since, until, at, tried, by, owed, Level(level), text)
        except (KeyError, ValueError):
            return None

    def __str__(self) -> str:
        facts = self._asdict() | {"owed": ",".join(self.owed), "level": int(self.level)}
        return " ".join(f"{name}={value}" for name, value in facts.items())

    def over(self, now: int) -> bool:
        """The record can be deleted."""
        waits = self.owed and now - self.at < DAY or self.by == PEER and now - self.at < GRACE
        return self.until > 0 and not waits

    @property
    def event(self) -> str:
        return RECOVERY if self.until else PROBLEM


def wire_name(key: str) -> str:
    """The key as it is sent to the peer: no longer than a guest's name."""
    return key if len(key) <= 48 else f"{key[:39]}-{zlib.crc32(key.encode()):08x}"


def list_sent(sent: Mapping[str, Sent]) -> dict[str, str]:
    """For the peer: the open alarms that this node has reported, and when."""
    mine = {key: one for key, one in sent.items() if one.by == ME and not one.until and not one.owed}
    return {LISTS: "yes", **{wire_name(key): str(one.at) for key, one in mine.items()}}


def on_duty(node: NodeFacts, second: bool, mine: float, peers: float) -> bool:
    """This node sends: it has the better LAN, or else it is the first in kisscluster.conf.

    `mine` and `peers` are the seconds for which each kc-notify has run since its boot. A node that has just booted
    does not know what was sent meanwhile, and may mistake a new alarm for an old one, so nothing is left to it yet.
    """
    if node.stale or not node.alive or peers < GRACE or node.peer.hung:  # its programs may hang with its disk
        return True
    lan, peers_lan = (LANS.get(side.lan, 0) for side in (node.me, node.peer))
    return lan > peers_lan if lan != peers_lan else mine >= GRACE and not second


def changed(
    now: Mapping[str, Alarm], sent: Mapping[str, Sent], node: NodeFacts, restless: Container[str] = ()
) -> list[str]:
    """The keys of the alarms that have begun or ended. One in `restless` is flapping, and has not ended."""
    healing = {one for name, topic in TOPICS.items() for one in topic.until if one != name}
    active = {key for key, one in now.items() if one.topic not in healing}
    old = {key for key, one in sent.items() if not one.until}
    topics = {one.topic for one in now.values()}
    quiet = {key for key in old - active if key not in restless}
    over = {key for key in quiet if _is_over(topic_of(key.partition(".")[0]), topics, node)}
    return sorted(active - old | over)


def repeated(now: Mapping[str, Alarm], sent: Mapping[str, Sent], clock: int) -> list[str]:
    """The keys of the alarms that are due again. A clock that was set far back does not silence them."""
    old = {key for key, one in sent.items() if not one.until and abs(clock - one.at) >= WEEK}
    return sorted(key for key, one in now.items() if one.topic in WEEKLY and key in old)


def _is_over(topic: Topic, now: set[str], node: NodeFacts) -> bool:
    """This node can see that the problem and its consequences have ended."""
    return not node.stale and (node.alive or topic.without_peer) and now.isdisjoint(topic.until)


def _delay(alarm: Alarm) -> int:
    if alarm.asked:
        return REMINDER
    return 0 if topic_of(alarm.topic).at_once else MIN_DURATION


def due(
    now: Mapping[str, Alarm],
    sent: Mapping[str, Sent],
    changing: Mapping[str, float],
    clock: int,
    duty: bool,
    peers: float = 0.0,
    theirs: Mapping[str, str] | None = None,
) -> dict[str, Sent]:
    """The notifications to send, by key. `changing` holds the seconds for which each change has lasted.

    `peers` is how long the peer's kc-notify has run without a break; `theirs` is its list_sent(), if it has one.
    The duty may change between the two nodes' runs, so an alarm that neither has sent stays pending.
    """
    out = {}
    for key, lasted in changing.items():
        old, one = sent.get(key), now.get(key)
        if lasted < (_delay(one) if one else RECOVERY_TIME):
            continue
        if one:
            since, heard = int(clock - lasted), (theirs or {}).get(wire_name(key), "")
            done, at = heard.isdecimal() and int(heard) > since - MAX_SKEW, clock
            if old and not old.until:  # repeated: the week counts from the last message of either node
                done = heard.isdecimal() and abs(clock - int(heard)) < WEEK
                since, at = old.since, min(clock, int(heard)) if done else clock
            mine = (duty or theirs is not None and lasted >= DUTY_TIMEOUT) and not done
            if mine or done or theirs is None:
                by = ME if mine else PEER
                out[key] = Sent(since, 0, at, clock, by, (ALL,) * mine, one.level, one.text)
        elif old:
            mine = old.by == ME or duty and peers <= clock - old.at  # the node that reported it reports its end
            by, until = ME if mine else PEER, int(clock - lasted)
            out[key] = Sent(old.since, until, clock, clock, by, (ALL,) * mine, Level.NOTICE, old.text)
    for key in sent.keys() - changing.keys():
        old = sent[key]
        if old.by == PEER and duty and peers <= clock - old.at < GRACE:
            out[key] = old._replace(tried=clock, by=ME, owed=(ALL,))
        elif old.owed and not 0 <= clock - old.tried < RETRY_INTERVAL:  # a clock may be set back
            out[key] = old._replace(tried=clock)
    return out
