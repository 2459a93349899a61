"""The list of problems that kc-status and kc-doctor print."""

from kisscluster.base.terminal import clean, paint
from kisscluster.monitoring.status.guest_row import Facts


def show_problems(items: list[Facts]) -> None:
    """Guests with the same problem share a line, followed by their commands."""
    groups: dict[str, list[Facts]] = {}
    for item in clean(items):
        groups.setdefault(item["text"], []).append(item)
    for text, same in groups.items():
        topics = " ".join(sorted({f"[{item['topic']}]" for item in same}))
        print(f"{paint('!', 31)} {', '.join(item['about'] for item in same)}: {text} {topics}")
        for command in dict.fromkeys(item["command"] for item in same if item["command"]):
            print(f"    {command}")
