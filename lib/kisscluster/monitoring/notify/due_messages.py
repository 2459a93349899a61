"""Decide which notifications are due. Each node decides alone: neither can know whether its peer's mail arrives."""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import NamedTuple

from kisscluster.base.alarm_catalogue import TOPICS, Level, Topic, topic_of
from kisscluster.cluster.decide.facts import BOOT_TIME, NodeFacts
from kisscluster.monitoring.notify import sent_causes
from kisscluster.monitoring.notify.alarms import Alarm

PROBLEM, RECOVERY = "wrong", "well"
ALL = "*"  # in `owed`: every hook
MIN_DURATION = 30  # seconds that a problem must last; the timer fires every 40
REMINDER = 4 * 3600  # the same for maintenance and standby
RECOVERY_TIME = 120  # seconds that it must be gone, so that a flapping problem is reported once
RETRY_INTERVAL = 300  # seconds until a failed hook is retried
DAY = 86400  # after this the end of an alarm is no longer retried
WEEK = 7 * DAY
CALM = 20  # seconds without a change of the links, after which their alarm is no longer taken for a loose plug
MAX_HOLD = 300  # seconds for which it waits for that


class Sent(NamedTuple):
    """The last notification of an alarm. Times are seconds since 1970."""

    since: int  # when the problem began
    until: int  # when it ended, or 0
    at: int  # when the notification was first sent
    tried: int  # when failed hooks were last retried
    owed: tuple[str, ...]  # the hooks that have yet to get it, or ALL
    level: Level
    text: str
    causes: sent_causes.Causes | None = None  # None in a record of 0.6 or older

    @classmethod
    def parse(cls, line: str | None) -> Sent | None:
        """None for a damaged record, so that the notification is sent again."""
        head, found, text = (line or "").partition(" text=")
        sent = dict(field.partition("=")[::2] for field in head.split())
        try:
            if not found:
                return None
            # Up to 0.5 a node left notifications to its peer, so its own hooks have yet to get those
            owed = (ALL,) if sent.get("by") == "peer" else tuple(filter(None, sent["owed"].split(",")))
            since, until, at, tried, level = (int(sent[name]) for name in ("since", "until", "at", "tried", "level"))
            causes = sent_causes.parse(sent["causes"]) if "causes" in sent else None
            return cls(since, until, at, tried, owed, Level(level), text, causes)
        except (KeyError, ValueError):
            return None

    def __str__(self) -> str:
        times = f"since={self.since} until={self.until} at={self.at} tried={self.tried}"
        causes = "" if self.causes is None else f" causes={sent_causes.as_field(self.causes)}"
        return f"by=me {times} owed={','.join(self.owed)} level={int(self.level)}{causes} text={self.text}"

    def known(self, alarm: Alarm) -> sent_causes.Causes:
        """The causes that are no news."""
        if self.until:
            return {}
        return sent_causes.in_text(alarm, self.text) if self.causes is None else self.causes

    def over(self, now: int) -> bool:
        """The record can be deleted."""
        is_retried = bool(self.owed) and now - self.at < DAY
        return self.until > 0 and not is_retried

    @property
    def event(self) -> str:
        return RECOVERY if self.until else PROBLEM


def held_back(now: Mapping[str, Alarm], changing: Mapping[str, float], calm: float) -> set[str]:
    """The new alarms that are left to a later run. `calm`: seconds since the links changed.

    Two runs may see two different interruptions of a link. Those are counted, and reported as flapping.
    """
    of_links = {key for key in changing.keys() & now.keys() if topic_of(key).of_links}
    return {key for key in of_links if calm < CALM and changing[key] < MAX_HOLD}


def awaiting_boot(now: Mapping[str, Alarm], changing: Mapping[str, float], of_peer: bool) -> set[str]:
    """The new alarms that wait while a node reboots. A guest that is down meanwhile has an alarm of its own."""
    recent = {key: now[key] for key in changing.keys() & now.keys() if changing[key] < BOOT_TIME}
    return {key for key, alarm in recent.items()
            if (of_peer and alarm.topic == "peer") or alarm.problems[0].key == "apart:leaving"}


def changed(
    now: Mapping[str, Alarm], sent: Mapping[str, Sent], node: NodeFacts, lasting: Container[str] = ()
) -> list[str]:
    """The keys of the alarms that have begun or ended. One in `lasting` has not ended, even if it is not seen now."""
    healing = {one for name, topic in TOPICS.items() for one in topic.until if one != name}
    active = {key for key, one in now.items() if one.topic not in healing}
    old = {key for key, one in sent.items() if not one.until}
    topics = {one.topic for one in now.values()}
    quiet = {key for key in old - active if key not in lasting}
    over = {key for key in quiet if _is_over(topic_of(key), topics, node)}
    return sorted((active - old) | over)


def repeated(now: Mapping[str, Alarm], sent: Mapping[str, Sent], clock: int) -> list[str]:
    """The keys of the open alarms that are due again: they are now critical or have a new cause, or a week passed."""
    out = []
    for key, old in sent.items():
        if key in now and not old.until:
            is_week_over = abs(clock - old.at) >= WEEK  # a clock that was set far back does not silence it
            has_new_cause = sent_causes.of(now[key]).keys() - old.known(now[key]).keys()
            if now[key].level < old.level or has_new_cause or (topic_of(key).weekly and is_week_over):
                out.append(key)
    return sorted(out)


def _is_over(topic: Topic, now: set[str], node: NodeFacts) -> bool:
    """This node can see that the problem and its consequences have ended."""
    return not node.stale and (node.alive or topic.without_peer) and now.isdisjoint(topic.until)


def _delay(alarm: Alarm) -> int:
    if alarm.asked:
        return REMINDER
    return 0 if topic_of(alarm.topic).at_once else MIN_DURATION


def due(
    now: Mapping[str, Alarm], sent: Mapping[str, Sent], changing: Mapping[str, float], clock: int
) -> dict[str, Sent]:
    """The notifications to send, by key. `changing` holds the seconds for which each change has lasted."""
    out = {}
    for key, lasted in changing.items():
        old, alarm = sent.get(key), now.get(key)
        if lasted < (_delay(alarm) if alarm else RECOVERY_TIME):
            continue
        if alarm:
            since = old.since if old and not old.until else int(clock - lasted)
            causes = {**(old.known(alarm) if old else {}), **sent_causes.of(alarm)}
            out[key] = Sent(since, 0, clock, clock, (ALL,), alarm.level, alarm.text, causes)
        elif old:
            out[key] = Sent(old.since, int(clock - lasted), clock, clock, (ALL,), Level.NOTICE, old.text)
    for key in sent.keys() - changing.keys():
        old = sent[key]
        if old.owed and not 0 <= clock - old.tried < RETRY_INTERVAL:  # a clock may be set back
            out[key] = old._replace(tried=clock)
    return out
