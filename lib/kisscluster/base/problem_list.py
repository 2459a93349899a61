"""The list of problems that kc-status and kc-doctor print."""

from kisscluster.base.problem import Problem
from kisscluster.base.state import printable
from kisscluster.base.terminal import paint


def show_problems(items: list[Problem]) -> None:
    """Guests with the same problem share a line, followed by their commands."""
    groups: dict[str, list[Problem]] = {}
    for item in items:
        groups.setdefault(item.full_text, []).append(item)
    for text, same in groups.items():
        topics = " ".join(sorted({f"[{item.topic}]" for item in same}))
        print(paint("!", 31), printable(f"{', '.join(item.about for item in same)}: {text} {topics}"))
        for command in dict.fromkeys(item.command for item in same if item.command):
            print(f"    {printable(command)}")
