"""Compose a notification: text for the administrator, variables for the hook."""

import re
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.alarm_catalogue import Level, topic_of
from kisscluster.base.config import Config
from kisscluster.base.state import as_value
from kisscluster.monitoring.notify.alarms import Alarm, causes, names
from kisscluster.monitoring.notify.due_messages import PROBLEM, RECOVERY, Sent
from kisscluster.monitoring.notify.hooks import Notification
from kisscluster.monitoring.notify.wrap import WAS, WIDTH, shortened, wrap_command, wrapped

TEST = "test"
ALL_RUN = "all guests run"
MAX_COMMANDS = 10  # per message; kc-status lists them all
MIN_SUBJECT = 30  # characters of the subject that are reserved for the problem
MAX_VARIABLE_LENGTH = 8000  # the kernel refuses a variable of more than 128 KiB
MAX_KEYS = 1000  # for the same reason; a key has up to 100 characters


class Message(NamedTuple):
    event: str
    cause: Alarm
    since: int
    until: int
    owed: tuple[str, ...] = ()  # the hooks that have yet to get it
    more: tuple[str, ...] = ()  # further lines
    guests: str = ""  # their state, unless the message is about guests
    stopped: tuple[str, ...] = ()  # the guests whose alarm has ended with their stop

    def __str__(self) -> str:
        if self.event == RECOVERY:
            lasted = duration(self.until - self.since)
            well = tuple(name for name in self.cause.about if name not in self.stopped)
            ends = [f"{names(well)} recovered"] if well else []
            if self.stopped:
                ends.append(f"{names(self.stopped)} {'were' if self.stopped[1:] else 'was'} stopped")
            return f"{' and '.join(ends)} after {lasted}; {WAS}{self.cause.text}"
        return str(self.cause)


def duration(seconds: int) -> str:
    for name, size in (("days", 86400), ("hours", 3600), ("minutes", 60)):
        if seconds >= 2 * size:
            return f"{seconds // size} {name}"
    return "a second" if seconds == 1 else f"{max(0, seconds)} seconds"


def messages(news: dict[str, Sent], now: dict[str, Alarm]) -> list[Message]:
    """One message for each cause. An alarm that has ended keeps the text with which it was reported."""
    groups: dict[tuple[str, tuple[str, ...]], list[Alarm]] = {}
    for key, record in news.items():
        one = now.get(key) if record.event == PROBLEM else None
        groups.setdefault((record.event, record.owed), []).append(one or Alarm.of(key, record.level, record.text))
    out = []
    for (event, owed), found in groups.items():
        for cause in causes(found):
            records = [news[key] for key in cause.keys]
            since, until = min(one.since for one in records), max(one.until for one in records)
            out.append(Message(event, cause, since, until, owed))
    return out


def moment(seconds: int) -> str:
    return clock.format_time(seconds, "%Y-%m-%d %H:%M:%S %z")


def sample_message(config: Config) -> Message:
    alarm = Alarm.of(f"{TEST}.{config.me.name}", Level.NOTICE, "this is only a test")
    return Message(TEST, alarm, int(clock.wall()), 0)


def subject_of(config: Config, message: Message) -> str:
    """What has happened, and whether guests are down."""
    level = f"{message.cause.level.name.lower()}: " if message.event == PROBLEM else ""
    head = f"{config.cluster}: {level}"
    end = f"; {message.guests}" if message.guests else ""
    text = as_value(str(message))
    about = message.cause.parts[0][0]
    begins_with_names = text.startswith(f"{names(about)}: ")
    room = max(MIN_SUBJECT, WIDTH - len(head + end))
    names_hide_it = begins_with_names and len(about) > 1 and len(names(about)) > room - MIN_SUBJECT
    if names_hide_it:
        text = f"{len(about)} guests{text.removeprefix(names(about))}"
    return head + shortened(text, room, least=2 if begins_with_names else 1) + end


def advice_of(message: Message) -> list[str]:
    """What to do besides the commands, and how urgent it is."""
    advice = dict.fromkeys("; ".join(item.advice.splitlines()) for item in message.cause.problems if item.advice)
    out = [f"{line[0].upper()}{line[1:]}." for line in advice]
    if message.event == PROBLEM and message.cause.level == Level.WARNING:
        if not (topic_of(message.cause.topic).asked or message.guests.startswith("down")):
            out.append("This can wait until morning.")
    elif message.guests == ALL_RUN:
        out.append("All guests run. If anything else fails now, some may stay down.")
    return out


def compose(config: Config, message: Message) -> Notification:
    """The hook's input, as kc-notify(8) specifies it."""
    cause = message.cause
    commands = list(dict.fromkeys((item.command, bool(item.there)) for item in cause.problems if item.command))
    is_cut = len(commands) > MAX_COMMANDS
    if message.event == PROBLEM and (is_cut or not commands):
        commands = [*commands[:MAX_COMMANDS], ("kc-status", False)]
    facts = {
        "KC_EVENT": message.event,
        "KC_LEVEL": cause.level.name.lower(),
        "KC_CLUSTER": config.cluster,
        "KC_SENDER": config.me.name,
        "KC_KEY": " ".join(sorted(cause.keys)[:MAX_KEYS]),
        "KC_ABOUT": " ".join(cause.about)[:MAX_VARIABLE_LENGTH],
        "KC_SUBJECT": subject_of(config, message),
        "KC_SINCE": str(message.since),
        "KC_COMMAND": "\n".join(command for command, _ in commands)[:MAX_VARIABLE_LENGTH],
    }
    paragraphs = (str(message), *advice_of(message), *message.more)
    lines = [line for text in paragraphs for line in wrapped(text)]
    for there, node in ((False, config.me.name), (True, config.peer.name)):
        typed = [line for command, on_peer in commands if on_peer == there for line in wrap_command(command)]
        if typed:
            lines += ["", f"Commands to type on {node}:", *typed]
    lines += ["", f"Since:   {moment(message.since)}"]
    if message.event == RECOVERY:
        lines.append(f"Until:   {moment(message.until)}")
    lines += [*wrapped(names(cause.about), "About:   "), f"Sent by: {config.me.name}, of the pair {config.cluster}"]
    plain = {name: _plain(value) for name, value in facts.items()}
    return Notification((message.event, plain["KC_SUBJECT"]), plain, _plain("\n".join(lines)) + "\n")


def _plain(text: str) -> str:
    """Some text comes from the peer, and a NUL in it would keep the hook from starting."""
    return re.sub(r"[^ -~\n]", "?", text)
