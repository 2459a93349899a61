"""Notice a disk that answers, but takes seconds for a request. That causes only a warning."""

from kisscluster.cluster.observe.disk_requests import Waiting

SLOW = 3.0  # seconds for a request
REPORT_AFTER = 30.0  # seconds of such requests in all, which one stall cannot reach before it counts as a hang
FORGET_AFTER = 60.0  # seconds without one


class SlowDisks:
    def __init__(self) -> None:
        self.before: dict[int, Waiting] = {}
        self.slow_for: dict[str, float] = {}
        self.last_slow: dict[str, float] = {}

    def look(self, now: float, step: float, waiting: dict[int, Waiting], waits: dict[int | str, float]) -> None:
        """`waits`: the seconds without a completed request, by minor and by disk."""
        slow = set[str]()
        for minor, one in waiting.items():
            if max(waits[minor], _mean_time(self.before.get(minor, one), one)) >= SLOW:
                slow.update([disk for disk in one.busy if waits[disk] >= SLOW] or one.busy or one.disks)
        self.before = waiting
        recent = {disk: when for disk, when in self.last_slow.items() if now - when < FORGET_AFTER}
        self.last_slow = recent | dict.fromkeys(slow, now)
        self.slow_for = {disk: self.slow_for.get(disk, 0.0) + (step if disk in slow else 0) for disk in self.last_slow}

    def names(self) -> list[str]:
        return sorted(disk for disk, seconds in self.slow_for.items() if seconds >= REPORT_AFTER)


def _mean_time(before: Waiting, now: Waiting) -> float:
    """With many requests at once, one completes every moment although each takes long."""
    completed = now.completed - before.completed
    return (now.took - before.took) / completed if completed > 0 else 0.0
