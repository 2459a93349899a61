"""Turn problems into alarms, and group the alarms by cause."""

import re
from collections.abc import Iterable
from typing import NamedTuple

from kisscluster.base.alarm_catalogue import Level, level_of
from kisscluster.base.problem import Problem
from kisscluster.cluster.decide.facts import NodeFacts


class Topic(NamedTuple):
    """How kc-notify relates a topic to the others."""

    own: bool = False  # it is about the node that found it, although kc-status there prints "pair"
    without_peer: bool = False  # a node can see its end without hearing the peer
    after: tuple[str, ...] = ()  # it is hidden while one of these causes is reported
    until: tuple[str, ...] = ()  # it has ended only once these consequences have
    group: str = ""  # topics of one group share a notification
    at_once: bool = False  # it has lasted a while when it appears, and little time is left to act


CAUSES = ("peer", "storage")
TOPICS = {
    **dict.fromkeys("backup down drill duplicate frozen maintenance power unseen".split(), Topic(without_peer=True)),
    **dict.fromkeys("fence qemu secret".split(), Topic(own=True)),
    **dict.fromkeys("bridged config facts firewall heartbeat".split(), Topic(own=True, without_peer=True)),
    **dict.fromkeys("kernel raid restless run space standby state".split(), Topic(own=True, without_peer=True)),
    **dict.fromkeys("bond uplink".split(), Topic(own=True, without_peer=True)),
    **dict.fromkeys("ip ping production".split(), Topic(group="links")),
    **dict.fromkeys("apart resync".split(), Topic(after=(*CAUSES, "hung"), group="disks")),
    "notify": Topic(own=True, without_peer=True, after=("facts", "run")),
    "hung": Topic(at_once=True),
    "idle": Topic(own=True, after=("hung",)),
    "tick": Topic(own=True, after=("hung",)),
    "reset": Topic(group="peer"),
    "storage": Topic(until=("resync",), group="links"),
    "peer": Topic(without_peer=True, until=("resync",)),
    "disk": Topic(until=("disk", "resync")),  # one physical disk holds the copies of many guests
    "unfit": Topic(after=("hung", "qemu", "run", "state", "standby")),
}
FLAGS = ("maintenance", "standby")
MAX_NAMES = 10  # in one line


def topic_of(topic: str) -> Topic:
    return TOPICS.get(topic, Topic())


class ShellCommand(NamedTuple):
    line: str
    there: bool = False  # on the peer


class Alarm(NamedTuple):
    """The problems of one topic for one guest, one node or the pair."""

    topic: str
    about: str
    level: Level
    text: str
    commands: tuple[ShellCommand, ...] = ()
    advice: tuple[str, ...] = ()
    asked: bool = False  # the administrator caused it, and only needs a reminder

    @property
    def key(self) -> str:
        """Its name in state files. It may contain text from the peer, so it is sanitised."""
        return re.sub(r"[^A-Za-z0-9_.-]", "_", f"{self.topic}.{self.about}")[:100]


class Cause(NamedTuple):
    """The alarms of one notification. `parts` holds each text with the names that it is about."""

    level: Level
    about: tuple[str, ...]
    parts: tuple[tuple[tuple[str, ...], str], ...]
    commands: tuple[ShellCommand, ...] = ()
    keys: tuple[str, ...] = ()
    advice: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        return "; ".join(text for _, text in self.parts)

    def __str__(self) -> str:
        return "; ".join(_of(about, text) for about, text in self.parts)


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
        if topic == "peer" and node.peer.standby and node.peer.leaving:
            topic, key = "unfit", "unfit:standby"  # it ran no guest, and was switched off on purpose
        if topic_of(topic).own and about in ("pair", "configuration"):
            about = me
        elif topic == "peer":
            about = peer
        text = item.text
        commands: tuple[ShellCommand, ...] = (ShellCommand(item.command, bool(item.there)),) if item.command else ()
        advice: tuple[str, ...] = (item.advice,) if item.advice else ()
        unfit_on_purpose = topic == "unfit" and meant
        wanted = topic in FLAGS or unfit_on_purpose
        new = Alarm(topic, about, level_of(topic, key), text, commands, advice, wanted)
        old = out.get(new.key)
        if old:
            merged = old.text if text in old.text else f"{old.text}; {text}"
            level = min(old.level, new.level)
            commands, advice = old.commands + commands, old.advice + advice
            new = old._replace(level=level, text=merged, commands=commands, advice=advice)
        out[new.key] = new
    return out


def without_consequences(problems: list[Problem]) -> list[Problem]:
    """Drop the problems that another one explains: a dead node causes no line for each guest's disk."""
    topics = {one.topic for one in problems}
    return [one for one in problems if topics.isdisjoint(topic_of(one.topic).after)]


def causes(found: Iterable[Alarm]) -> list[Cause]:
    """The worst comes first."""
    groups: dict[str, list[Alarm]] = {}
    for one in found:
        groups.setdefault(topic_of(one.topic).group or one.topic, []).append(one)
    out = [
        Cause(
            min(one.level for one in group),
            tuple(dict.fromkeys(one.about for one in group)),
            _parts(group),
            tuple(dict.fromkeys(command for one in group for command in one.commands)),
            tuple(one.key for one in group),
            tuple(dict.fromkeys(advice for one in group for advice in one.advice)),
        )
        for group in groups.values()
    ]
    return sorted(out, key=lambda cause: cause.level)


def _parts(group: list[Alarm]) -> tuple[tuple[tuple[str, ...], str], ...]:
    """Merge the names that have the same text, then the texts that have the same names."""
    names_by_text: dict[str, dict[str, None]] = {}
    for one in group:
        names_by_text.setdefault(one.text, {})[one.about] = None
    texts: dict[tuple[str, ...], list[str]] = {}
    for text, about in names_by_text.items():
        texts.setdefault(tuple(about), []).append(text)
    return tuple((about, "; ".join(found)) for about, found in texts.items())
