"""Give the guests that wait for the same decision one command."""

from kisscluster.base.problem import Problem

UNSURE = ("down:unsure", "frozen:unsure")  # the copy may well be the newest
OLD = ("down:old_copy", "down:cut_off", "frozen:old_copy", "down:unmet")  # the other copy is worth waiting for


def with_shared_commands(found: list[Problem], me: str) -> list[Problem]:
    """Each guest keeps its own problem and topic, which scripts match. Equal texts are shown as one."""
    groups: dict[str, list[str]] = {}
    for item in found:
        if item.key in UNSURE + OLD:
            groups.setdefault(item.text, []).append(item.about)
    # Without names, kc-resolve also takes the guests that another line describes
    takes_others = len(groups) > 1 or any(item.topic == "split" or item.key == "down:newest_failed" for item in found)

    def command(item: Problem) -> str:
        if item.key in UNSURE:
            return " ".join(["kc-resolve", "--keep", me, *(groups[item.text] if takes_others else ())])
        return " ".join(["kc-resolve", *groups[item.text]]) if item.key in OLD else item.command

    return [item._replace(command=command(item)) for item in found]
