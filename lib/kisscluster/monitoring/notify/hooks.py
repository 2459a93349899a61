"""Run the notification hooks in parallel, each with a timeout."""

from collections.abc import Iterable
from typing import NamedTuple

from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed, run


class Notification(NamedTuple):
    """A notification: the hook's arguments, its environment and its standard input."""

    words: tuple[str, ...]
    facts: dict[str, str]
    text: str


def _one_after_the_other(program: str, notes: Iterable[Notification], timeout: float) -> list[Completed]:
    """After one timeout the hook's other notifications are skipped: each would take as long."""
    out: list[Completed] = []
    for note in notes:
        hung = bool(out) and out[-1].status == Exit.TIMEOUT
        out.append(out[-1] if hung else run([program, *note.words], timeout, note.text, note.facts, group=True))
    return out


def call_all(folder: str, notes: dict[str, dict[int, Notification]], timeout: float) -> dict[str, list[Completed]]:
    """The result of each hook for each of its notifications. `notes` is keyed by the hook's name."""
    if not notes:
        return {}
    from concurrent.futures import ThreadPoolExecutor  # rarely needed

    with ThreadPoolExecutor(len(notes)) as pool:
        ends = pool.map(lambda name: _one_after_the_other(f"{folder}/{name}", notes[name].values(), timeout), notes)
        return dict(zip(notes, ends, strict=True))
