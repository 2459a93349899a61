"""Read and edit files in the syntax of interfaces(5), and read those of systemd-networkd and NetworkManager."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

STARTS = re.compile(r"auto|allow-.*")
KEYWORD = re.compile(r"auto|allow-.*|iface|mapping|rename|source|source-dir(ectory)?|no-auto-down|no-scripts")
# a comment, or a line with its continuations
LINE = re.compile(r"[ \t]*#.*\n?|(?:.*\\[ \t\r]*\n)*.+\n?|\n")
DISABLED = "#kisscluster# "


class Line(NamedTuple):
    number: int
    text: str
    words: list[str]  # none in a comment

    @property
    def key(self) -> str:
        return self.words[0].replace("_", "-")


class Stanza(NamedTuple):
    head: Line
    options: list[Line]

    @property
    def name(self) -> str:
        """Empty unless it is an iface stanza."""
        return self.head.words[1] if self.head.key == "iface" and self.head.words[1:] else ""

    @property
    def method(self) -> str:
        return "".join(self.head.words[3:4])

    def value(self, key: str) -> str:
        return next((" ".join(line.words[1:]) for line in self.options if line.key == key), "")


def lines(text: str) -> Iterator[Line]:
    number = 1
    for line in LINE.findall(text):
        yield Line(number, line, [] if line.lstrip().startswith("#") else re.sub(r"\\[ \t\r]*\n", "", line).split())
        number += line.count("\n")


def stanzas(text: str) -> list[Stanza]:
    found: list[Stanza] = []
    for line in lines(text):
        if line.words and (not found or KEYWORD.fullmatch(line.key)):
            found.append(Stanza(line, []))
        elif line.words:
            found[-1].options.append(line)
    return found


def disable(text: str, goes: Callable[[Stanza], bool], stays_down: Callable[[str], bool]) -> str:
    """Turn stanzas into comments, and take names out of the lines that start interfaces. All other bytes stay."""
    numbers = {line.number for one in stanzas(text) if goes(one) for line in (one.head, *one.options)}
    edited = ""
    for line in lines(text):
        started = line.words[1:] if line.words and STARTS.fullmatch(line.key) else []
        remaining = [name for name in started if not stays_down(name)]
        if line.number not in numbers and remaining == started:
            edited += line.text
            continue
        edited += "".join(f"{DISABLED}{part}\n" for part in line.text.removesuffix("\n").split("\n"))
        if remaining:
            edited += f"{line.key} {' '.join(remaining)}\n"
    return edited


def settings(text: str) -> Iterator[tuple[int, str]]:
    """Each setting of an ini file as `section.key=value`, with its line's number."""
    section = ""
    for line in lines(text):
        content = " ".join(line.words)
        if content.startswith("["):
            section = content.strip("[]")
        elif content and not content.startswith(";"):
            key, _, value = content.partition("=")
            yield line.number, f"{section}.{key.strip()}={value.strip()}"


def unknown_settings(path: str, text: str, known: str) -> list[str]:
    """The places of the settings that the pattern does not match. A value is left out: it may be a password."""
    return [f"{path}, line {number}: {setting.partition('=')[0]}"
            for number, setting in settings(text) if not re.match(known, setting, re.VERBOSE)]


def names(line: str, interface: str) -> bool:
    """Also by a firewall's wildcard, such as en+. eno1.10 and eno10 are other interfaces than eno1."""
    prefixes = re.findall(r'(?:-[io] |ifname (?:!= )?")(\w+)[+*]', line)
    return interface.startswith(tuple(prefixes)) or bool(re.search(whole(interface), line))


def whole(interface: str) -> str:
    return rf"(?<![\w-]){re.escape(interface)}(?![\w-]|\.\d)"


def lines_without_twin(text: str, old: str, new: str) -> list[int]:
    """The numbers of the lines that hold for one interface, while no line gives the same to the other."""
    rules = {" ".join(line.words): line.number for line in lines(text)}
    return [number for rule, number in rules.items() if names(rule, old) and not names(rule, new)
            and re.sub(rf"{whole(old)}|\w+[+*]", new, rule) not in rules]
