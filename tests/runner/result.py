"""The results of a pytest, read from its events."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from pathlib import Path

LABORATORIES = ("tests/container/", "tests/lab/", "tests/net/", "tests/virtual/")


@dataclass
class Outcome:
    """One test: how long it took with its fixtures, how it ended, and why it failed first or was skipped."""

    name: str
    seconds: float = 0
    outcome: str = "unfinished"
    text: str = ""

    @property
    def is_laboratory(self) -> bool:
        """Does it play real faults, whose moments depend on the machine?"""
        return self.name.startswith(LABORATORIES)

    @property
    def reason(self) -> str:
        """The first line of pytest's explanation, which it marks with an E."""
        lines = [line[1:].strip() for line in self.text.splitlines() if line.startswith("E ")]
        return next(filter(None, lines), "no explanation")[:200]


@dataclass
class Result:
    """Of one pytest, as far as it has come."""

    planned: int = 0
    running: str = ""
    tests: dict[str, Outcome] = field(default_factory=dict)

    def failed(self) -> list[Outcome]:
        return [test for test in self.tests.values() if test.outcome in ("failed", "unfinished")]

    def count(self, outcome: str) -> int:
        return sum(test.outcome == outcome for test in self.tests.values())


def read(file: Path) -> Result:
    """A line that is not complete yet is left for the next time."""
    result = Result()
    text = file.read_text(encoding="utf-8") if file.exists() else ""
    for line in text[:text.rfind("\n") + 1].splitlines():
        event = json.loads(line)
        if "planned" in event:
            result.planned = event["planned"]
            continue
        test = result.tests.setdefault(event["test"], Outcome(event["test"]))
        result.running = test.name
        if "phase" in event:
            _add(test, event["phase"], event["outcome"], event["seconds"], event["text"])
    return result


def _add(test: Outcome, phase: str, outcome: str, seconds: float, text: str) -> None:
    test.seconds += seconds
    if outcome != "passed" or phase == "call":
        test.outcome = outcome if test.outcome != "failed" else "failed"
        test.text = test.text or text
