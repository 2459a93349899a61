"""`make worlds` and `make rare`: the tests that have not yet passed with today's sources.

The events of earlier runs are the only record. Each pytest writes them as it goes, so they survive any interruption.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Mapping
from pathlib import Path

from tests.lab import build
from tests.runner import part, result

MARKS = {"worlds": "hours and not rare", "rare": "rare"}
# For PART=NAME. A file belongs to the first one whose pattern it matches.
NAMED = {
    "scenarios": r"/test_scenarios\.py",
    "maintenance": r"/virtual/test_(playbooks|stock_disks|stock_stale_raid|encryption_page)",
    "installations": r"/virtual/test_(whole_way|stock_\w+)|/stock/",
    "volumes": r"/virtual/test_(\w*volumes|failed_disk|long_resync|good_copy|drbd_model)",
    "kernel": r"/virtual/",
    "playbooks": r"/container/\w*(playbook|install|upgrade|repository|releases|_page|managers|one_machine)",
    "containers": r"/(container|lab)/",
    "commands": r"",
}
PAGES = ("docs/", "man/", "debian/NEWS")
HANGS = 4 * 3600  # seconds; a single test may take an hour
# These miss their limits beside other parts: they keep both processors busy, or boot guests at the lowest priority
ALONE = ("tests/virtual/", "tests/stock/", "tests/container/test_prove_debian.py")
# Each test of these files builds on the one before, so they are repeated whole
WHOLE = ("tests/virtual/test_lvm_instructions.py", "tests/virtual/test_playbooks.py",
         "tests/container/test_upgrade_playbook.py")


def records() -> Path:
    return part.LOGS / "worlds"


def record() -> Path:
    """The folder for the sources as they are now: all that git knows or would add, except the pages."""
    names = [name for name in build.source_names() if not name.startswith(PAGES) and not name.endswith(".md")]
    return records() / build.digest_files(part.ROOT, [part.ROOT / name for name in names])


class Recorded(part.Part):
    """Tests of one file, whose events are kept."""

    def __init__(self, target: str, file: str, tests: list[str]) -> None:
        super().__init__(f"{target}-{part.name_of(file)}", tests, MARKS[target])
        self.alone, self.hangs = file.startswith(ALONE), HANGS

    def start(self) -> None:
        folder = record()  # the sources may have changed since the run began
        folder.mkdir(parents=True, exist_ok=True)
        self.events = folder / f"{self.name}-{time.time_ns()}.events"
        super().start()


def forget(target: str, files: Iterable[str]) -> None:
    for file in files:
        for events in records().glob(f"*/{target}-{part.name_of(file)}-*.events"):
            events.unlink()


def passed() -> set[str]:
    """The tests whose last run with these sources passed."""
    last: dict[str, result.Outcome] = {}
    for file in sorted(record().glob("*.events")):
        last |= result.read(file).tests
    return {name for name, test in last.items() if test.outcome == "passed"}


def named_part(file: str) -> str:
    return next(name for name, pattern in NAMED.items() if re.search(pattern, file))


def remaining(target: str, files: Mapping[str, list[str]], afresh: bool = False) -> list[part.Part]:
    """One pytest for each file. Those that run alone come last. `files` has the names of each file's tests."""
    if afresh:
        forget(target, files)
    known, parts, total, count = passed(), [], 0, 0
    for file, tests in files.items():
        left = [test for test in tests if test not in known]
        if left and file in WHOLE:
            left = tests
        if left:
            parts.append(Recorded(target, file, [file] if left == tests else left))
        total, count = total + len(tests), count + len(left)
    if count < total:
        print(f"{total - count} of {total} tests have passed with these sources. "
              "To repeat them, add AFRESH=1", flush=True)
    return sorted(parts, key=lambda one: one.alone)
