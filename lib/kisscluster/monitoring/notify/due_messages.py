"""Decide which notifications are due, and which node sends them."""

from __future__ import annotations

import zlib
from collections.abc import Container, Mapping
from typing import NamedTuple

from kisscluster.base.alarm_catalogue import Level
from kisscluster.cluster.decide.facts import NEW, STEADY, NodeFacts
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
OF_LINKS = ("ip.", "ping.", "production.", "storage.", "unfit.")  # the alarms that a loose plug causes in turn
CALM = 20  # seconds without a change of the links, after which such an alarm is no longer taken for a loose plug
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
        is_retried = bool(self.owed) and now - self.at < DAY
        may_be_unsent = self.by == PEER and now - self.at < GRACE
        return self.until > 0 and not (is_retried or may_be_unsent)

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
    peer_is_reliable = peers >= GRACE and not node.peer.hung  # its programs may hang with its disk
    if node.stale or not node.alive or not peer_is_reliable:
        return True
    lan, peers_lan = (LANS.get(side.lan, 0) for side in (node.me, node.peer))
    if lan != peers_lan:
        return lan > peers_lan
    return mine >= GRACE and not second


def goes_second(node: NodeFacts, second: bool, mine: float, peers: float) -> bool:
    """After a boot both nodes can be on duty, and run in the same second. Then this one waits for one more run."""
    peer_notifies = node.alive and not node.stale and peers > 0 and not node.peer.hung
    return peer_notifies and mine < GRACE and (second or peers >= GRACE)


def held_back(now: Mapping[str, Alarm], changing: Mapping[str, float], calm: float, waits: bool) -> set[str]:
    """The new alarms that are left to a later run. `calm`: seconds since the links changed. `waits`: goes_second().

    Two runs may see two different interruptions of a link. Those are counted, and reported as flapping.
    """
    out = set()
    for key in changing.keys() & now.keys():
        may_flap = key.startswith(OF_LINKS) and calm < CALM and changing[key] < DUTY_TIMEOUT
        if may_flap or (waits and changing[key] < 2 * min(MIN_DURATION, _delay(now[key]))):
            out.add(key)
    return out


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
    return sorted((active - old) | over)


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
        delay = _delay(one) if one else RECOVERY_TIME
        if lasted < delay:
            continue
        if one:
            since, at = int(clock - lasted), clock
            heard = (theirs or {}).get(wire_name(key), "")
            if old and not old.until:  # repeated: the week counts from the last message of either node
                since = old.since
                peer_has_sent = heard.isdecimal() and abs(clock - int(heard)) < WEEK
                if peer_has_sent:
                    at = min(clock, int(heard))
            else:
                peer_has_sent = heard.isdecimal() and int(heard) > since - MAX_SKEW
            peer_is_late = theirs is not None and lasted >= DUTY_TIMEOUT
            if (duty or peer_is_late) and not peer_has_sent:
                out[key] = Sent(since, 0, at, clock, ME, (ALL,), one.level, one.text)
            elif peer_has_sent or theirs is None:
                out[key] = Sent(since, 0, at, clock, PEER, (), one.level, one.text)
        elif old:
            # The node that reported it reports its end, unless that node has restarted since
            peer_has_restarted = peers <= clock - old.at
            mine = old.by == ME or (duty and peer_has_restarted)
            by, owed = (ME, (ALL,)) if mine else (PEER, ())
            out[key] = Sent(old.since, int(clock - lasted), clock, clock, by, owed, Level.NOTICE, old.text)
    for key in sent.keys() - changing.keys():
        old = sent[key]
        may_be_unsent = old.by == PEER and peers <= clock - old.at < GRACE
        if duty and may_be_unsent:
            out[key] = old._replace(tried=clock, by=ME, owed=(ALL,))
        elif old.owed and not 0 <= clock - old.tried < RETRY_INTERVAL:  # a clock may be set back
            out[key] = old._replace(tried=clock)
    return out
