"""The list of problems that kc-status and kc-doctor print, and that other commands repeat."""

import sys
from collections.abc import Iterator

from kisscluster.base.problem import Problem
from kisscluster.base.state import printable
from kisscluster.base.terminal import paint


def problem_lines(items: list[Problem], for_terminal: bool) -> Iterator[str]:
    """Guests with the same problem share a line, followed by their commands.

    A terminal gets each way out on a line of its own. Scripts rely on one line.
    """
    groups: dict[str, list[Problem]] = {}
    for item in items:
        groups.setdefault(item.full_text, []).append(item)
    for text, same in groups.items():
        topics, ways = " ".join(sorted({f"[{item.topic}]" for item in same})), []
        if for_terminal and len(same[0].ways) > 1:
            text, ways = same[0].text, same[0].ways
        yield f"! {', '.join(item.about for item in same)}: {text} {topics}"
        yield from (f"  - {way}" for way in ways)
        yield from dict.fromkeys(f"    {item.command}" for item in same if item.command)


def show_problems(items: list[Problem]) -> None:
    for line in map(printable, problem_lines(items, sys.stdout.isatty())):
        print(paint("!", 31) + line[1:] if line.startswith("!") else line)
