"""Turn problems into alarms, and group the alarms by cause."""

import re
from collections.abc import Iterable
from typing import NamedTuple

from kisscluster.base.alarm_catalogue import ALARMS, Level, level_of, topic_of
from kisscluster.base.problem import Problem
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.for_tools.problems import FIT_AGAIN

MAX_NAMES = 10  # in one line


class Alarm(NamedTuple):
    """Problems that are reported together: those with one key, or after causes() those of one notification."""

    problems: tuple[Problem, ...]
    level: Level
    asked: bool = False  # the administrator caused it, and only needs a reminder

    @classmethod
    def of(cls, key: str, level: Level, text: str) -> "Alarm":
        topic, _, about = key.partition(".")
        return cls((Problem(topic, about, text),), level)

    @property
    def topic(self) -> str:
        return self.problems[0].topic

    @property
    def keys(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(map(_key, self.problems)))

    @property
    def about(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(item.about for item in self.problems))

    @property
    def parts(self) -> list[tuple[tuple[str, ...], str]]:
        """Merge the names that have the same text, then the texts that have the same names."""
        names_by_text: dict[str, dict[str, None]] = {}
        for item in self.problems:
            names_by_text.setdefault(item.text, {})[item.about] = None
        texts: dict[tuple[str, ...], list[str]] = {}
        for text, about in names_by_text.items():
            texts.setdefault(tuple(about), []).append(text)
        return [(about, "; ".join(found)) for about, found in texts.items()]

    @property
    def text(self) -> str:
        return "; ".join(text for _, text in self.parts)

    def __str__(self) -> str:
        return "; ".join(_of(about, text) for about, text in self.parts)


def _key(item: Problem) -> str:
    """An alarm's name in state files and for hooks. It may contain text from the peer, so it is sanitised."""
    return re.sub(r"[^A-Za-z0-9_.-]", "_", f"{item.topic}.{item.about}")[:100]


def _merged(old: Alarm | None, new: Alarm) -> Alarm:
    return Alarm(old.problems + new.problems, min(old.level, new.level), old.asked and new.asked) if old else new


def names(about: tuple[str, ...]) -> str:
    more = len(about) - MAX_NAMES
    shown = ", ".join(about[:MAX_NAMES])
    return f"{shown} and {more} more" if more > 0 else shown


def _of(about: tuple[str, ...], text: str) -> str:
    has_subject = about == ("pair",) or re.match(rf"{re.escape(about[0])}('s)? ", text)
    return text if has_subject else f"{names(about)}: {text}"


def alarms_of(problems: list[Problem], node: NodeFacts, me: str, peer: str) -> dict[str, Alarm]:
    """The alarms by key. `me` and `peer` are the nodes' names."""
    out: dict[str, Alarm] = {}
    sides = node.me, node.peer
    meant = any(side.asked for side in sides) and not any(side.unfit and not side.asked for side in sides)
    for item in without_consequences(problems):
        about, topic, key = item.about, item.topic, item.key
        if key == "reset:again":  # it comes and goes with the node's death, which has its own alarm
            continue
        was_fenced = key == "peer:dead" and node.proven
        if topic == "peer" and node.peer.standby and node.peer.leaving and not was_fenced:
            topic, key = "unfit", "unfit:standby"  # it ran no guest, and was switched off on purpose
        is_own = not key or ALARMS[key].own
        if is_own and about in ("pair", "configuration"):
            about = me
        elif topic == "peer":
            about = peer
        elif key in FIT_AGAIN:  # a fault of that node must not inherit this reminder's age, or wait for its end
            about = peer if node.peer.asked else me
        item = item._replace(topic=topic, about=about, key=key)
        unfit_on_purpose = key in FIT_AGAIN and meant
        new = Alarm((item,), level_of(topic, key), topic_of(topic).asked or unfit_on_purpose)
        out[_key(item)] = _merged(out.get(_key(item)), new)
    return out


def without_consequences(problems: list[Problem]) -> list[Problem]:
    """Drop the problems that another one explains: a dead node causes no line for each guest's disk."""
    topics = {one.topic for one in problems}
    return [one for one in problems if topics.isdisjoint(topic_of(one.topic).after)]


def causes(found: Iterable[Alarm]) -> list[Alarm]:
    """Merge the alarms that share a notification. The worst comes first."""
    groups: dict[str, Alarm] = {}
    for alarm in found:
        group = topic_of(alarm.topic).group or alarm.topic
        groups[group] = _merged(groups.get(group), alarm)
    return sorted(groups.values(), key=lambda cause: cause.level)
