"""Which causes of an open alarm were sent. A worn battery and a power cut share one alarm, and each is news once."""

import re
from collections.abc import Mapping

from kisscluster.base.alarm_catalogue import topic_of
from kisscluster.base.problem import Problem
from kisscluster.monitoring.notify.alarms import Alarm
from kisscluster.monitoring.notify.flap_counter import QUIET

Causes = Mapping[str, int]  # by name: since when it is gone, in seconds since 1970, or 0 while it lasts
COUNTED = {"storage", "production", "down", "ping", "stall"}  # other faults that flap mostly follow from these


def _names(item: Problem) -> set[str]:
    """The text is no part of a name: it has times and counts."""
    if item.topic == "restless":  # its detail lists the keys of the faults
        return {key.partition(".")[0] for key in re.split("[ +]", item.detail)} & COUNTED
    row = "" if topic_of(item.topic).staged else item.key.partition(":")[2]
    return {re.sub(r"[^A-Za-z0-9.:/-]", "_", f"{row}:{item.detail}")}


def of(alarm: Alarm) -> dict[str, int]:
    return {name: 0 for item in alarm.problems for name in sorted(_names(item))}


def in_text(alarm: Alarm, text: str) -> Causes:
    """Up to 0.6 a record has only the text. A cause counts as sent if its words before any reason or number occur."""
    named = tuple(item for item in alarm.problems if re.split(r'[:;"]| \d', item.text)[0] in text)
    return of(alarm._replace(problems=named))


def aged(sent: Causes, alarm: Alarm, clock: int) -> Causes:
    """Forget a cause that has been gone for long: the next power cut is news again, and a flapping one is not."""
    present = of(alarm)
    gone = {name: 0 if name in present else since or clock for name, since in sent.items()}
    return {name: since for name, since in gone.items() if not since or abs(clock - since) < QUIET}


def news_first(alarm: Alarm, sent: Causes) -> Alarm:
    """A subject has room only for the first cause."""
    return alarm._replace(problems=tuple(sorted(alarm.problems, key=lambda item: _names(item) <= sent.keys())))


def parse(field: str) -> Causes:
    """Raises ValueError."""
    return {name: int(since) for name, since in (word.split("@") for word in field.split(",") if word)}


def as_field(causes: Causes) -> str:
    return ",".join(f"{name}@{since}" for name, since in causes.items())
