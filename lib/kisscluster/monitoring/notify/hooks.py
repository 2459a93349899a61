"""Find the notification hooks, and run them in parallel, each with a timeout."""

import os
import re
from collections.abc import Iterable
from typing import NamedTuple

from kisscluster.base.config import Config
from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed, run
from kisscluster.base.state import system_path


class Notification(NamedTuple):
    """A notification: the hook's arguments, its environment and its standard input."""

    words: tuple[str, ...]
    facts: dict[str, str]
    text: str


def hook_folder(config: Config) -> str:
    return f"{os.path.dirname(config.file)}/notify.d"


def programs(folder: str) -> list[str]:
    """The programs that run-parts(8) would run for root, in its order."""
    names = os.listdir(folder) if os.path.isdir(folder) else []
    paths = {name: f"{folder}/{name}" for name in names if re.fullmatch(r"[A-Za-z0-9_-]+", name)}
    return sorted(name for name, path in paths.items() if os.path.isfile(path) and os.stat(path).st_mode & 0o111)


def can_notify(config: Config) -> bool | None:
    """This node has a hook of the administrator's, or ours and a mail server. None if the hooks cannot be read."""
    try:
        hooks = set(programs(hook_folder(config)))
    except OSError:
        return None
    can_mail = "mail" in hooks and os.path.exists(system_path("/usr/sbin/sendmail"))
    return can_mail or bool(hooks - {"mail", "picture"})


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
