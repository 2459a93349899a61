"""Count short, repeated faults: a loose plug, a switch port, a guest that keeps crashing."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import NamedTuple

THRESHOLD = 5  # times; a boot also takes the links down and up
QUIET = 600  # seconds without a repetition that end a series
MAX_SHOWN = 3


class Series(NamedTuple):
    seen: int = 0  # the counter's last value
    times: int = 0
    first: int = 0
    last: int = 0
    text: str = ""

    @classmethod
    def parse(cls, line: str | None) -> Series | None:
        fields = (line or "").split(" ", 4)
        if len(fields) < 5 or not all(field.isdecimal() for field in fields[:4]):
            return None
        seen, times, first, last = map(int, fields[:4])
        return cls(seen, times, first, last, fields[4])

    def __str__(self) -> str:
        return " ".join(map(str, self))

    def counted(self, number: int, now: int, judged: bool = True) -> Series:
        """`number` is a counter, or 1 while the fault lasts. An increase is ignored unless `judged`."""
        more = max(0, number - self.seen) if judged else 0
        if not more:
            return self._replace(seen=number)
        if now - self.last >= QUIET:
            return self._replace(seen=number, times=more, first=now, last=now)
        return self._replace(seen=number, times=self.times + more, last=now)

    def is_flapping(self, now: int) -> bool:
        return self.times >= THRESHOLD and 0 <= now - self.last < QUIET  # a clock may be set back

    def over(self, now: int) -> bool:
        """The record can be deleted."""
        return not self.seen and now - self.last >= QUIET


def describe(found: Iterable[Series], now: int, since: Callable[[int], str]) -> str:
    """The series that are flapping, most frequent first. `since` formats a time."""
    worst = sorted((one for one in found if one.is_flapping(now)), key=lambda one: -one.times)
    lines = [f"{one.text}: {one.times} times since {since(one.first)}" for one in worst[:MAX_SHOWN]]
    if len(worst) > MAX_SHOWN:
        lines.append(f"and {len(worst) - MAX_SHOWN} more")
    return "; ".join(lines)
