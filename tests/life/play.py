"""Play a story on a new site, and shorten one that has a finding."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from kisscluster.base import clock
from kisscluster.configure import act
from tests.lab import isolate
from tests.life.commands import import_product
from tests.life.judge import Finding
from tests.life.stores import system
from tests.life.user import NODES, User


@contextmanager
def _folder() -> Iterator[Path]:
    """A mount of its own, which takes those of the stores with it. It is in memory if QEMU can use that."""
    isolate.enter()
    with TemporaryDirectory(prefix="life", dir="/var/tmp") as base:
        system("mount", "-t", "tmpfs", "-o", "size=100G,mode=755", "life", base)
        try:
            os.close(os.open(f"{base}/probe", os.O_CREAT | os.O_DIRECT))
        except OSError:  # before Linux 6.6
            system("umount", base)
            system("mount", "--bind", base, base)
        try:
            yield Path(base)
        finally:
            system("umount", "--lazy", base)


def play(story: Sequence[str], to_the_end: bool = False) -> User:
    """Stop at the first step with a finding, unless `to_the_end`."""
    import_product()
    with _folder() as base:
        user = User(base)
        try:
            with patch.object(clock, "wall", user.wall), patch.object(act, "START_TIMEOUT", 0):
                for number, line in enumerate(story):
                    _take(user, line, NODES[number % 2])
                    if user.findings and not to_the_end:
                        break
        except Exception as error:
            error.add_note("\n".join(user.diary))
            raise
        finally:
            for pair in filter(None, (user.pair, user.second, user.spare)):
                pair.close()
    return user


def _take(user: User, line: str, node: str) -> None:
    step, *words = line.split()
    user.diary.append(line)
    getattr(user, step)(*words)
    user.note_wishes()
    user.check_disks({})
    user.check_status(node)
    user.check_listing(node)


def steps(diary: Sequence[str]) -> list[str]:
    return [line for line in diary if not line.startswith(" ")]


def shortened(user: User) -> User:
    """Leave out the steps without which the same promise is still broken. The first one names the store."""
    promise, size = user.findings[0].promise, len(steps(user.diary))
    while size := size // 2:
        at = 1
        while at + size < len(story := steps(user.diary)):
            shorter = play(story[:at] + story[at + size:])
            if promise in [one.promise for one in shorter.findings]:
                user = shorter
            else:
                at += size
    return user


def report(user: User, finding: Finding) -> str:
    """The story up to a finding, and the output of its last step."""
    diary = user.diary[:finding.line]
    last = max(number for number, line in enumerate(diary) if not line.startswith(" "))
    lines = ["; ".join(steps(diary)), *diary[last + 1:], f"BROKEN: {finding.promise}: {finding.text}"]
    return "\n".join(lines).replace(str(user.base), "")
