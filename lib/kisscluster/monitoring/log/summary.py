"""Shorten a timeline: one line for each guest's start, freeze or migration, and each cause once.

Only known steps are merged, and only into the success that directly follows them. Every other line stays.
"""

from collections import defaultdict
from math import floor

from kisscluster.base.journal import AGAIN, ALONE, FROZEN, TURN
from kisscluster.cluster.decide.migration.protocol import MOVED
from kisscluster.cluster.decide.plan import Verb
from kisscluster.monitoring.log.events import BOOT, DECISION, RUNS, Event

RUNS_ALONE, CONTINUES = "runs alone", "continues"  # the keys of merged lines
REQUESTS, STARTS, UNMIRRORED = (Verb.START, AGAIN), (RUNS, RUNS_ALONE), (ALONE, Verb.AHEAD)
MAX_DELAY = 60.0  # seconds; a start or freeze that takes longer is shown step by step


def summary(events: list[Event]) -> list[Event]:
    lines = Lines()
    for event in events:
        lines.add(event)
    return _causes_once(lines.finish())


class Lines:
    """The lines so far. A new event may replace the last lines of its guest."""

    def __init__(self) -> None:
        self.lines: list[tuple[int, Event]] = []  # those that are final, each with its place in the timeline
        self.open = defaultdict[str, dict[str, list[tuple[int, Event]]]](dict)  # the others, by node and guest
        self.count = 0

    def add(self, event: Event) -> None:
        if event.key == BOOT:
            self._close(event.node)
        if self._is_repetition(event):
            return
        if event.key == RUNS:
            event = self._started(event)
        elif event.key == ALONE:
            event = self._continued(event)
        elif event.key == MOVED:
            event = self._migrated(event)
        self.count += 1
        self._of(event).append((self.count, event))

    def finish(self) -> list[Event]:
        for node in list(self.open):
            self._close(node)
        return [event for _, event in sorted(self.lines)]

    def _of(self, event: Event) -> list[tuple[int, Event]]:
        return self.open[event.node].setdefault(event.vm, [])

    def _steps(self, event: Event, *keys: str) -> list[Event]:
        """The guest's last lines on that node, as far back as they have one of these keys."""
        steps = []
        for _, step in reversed(self._of(event)):
            if step.key not in keys:
                break
            steps.append(step)
        return steps[::-1]

    def _drop(self, steps: list[Event]) -> None:
        for step in steps:
            self._of(step).pop()

    def _is_repetition(self, event: Event) -> bool:
        """kc-failover logs a request again until QEMU runs, and may notice the missing copy after DRBD has."""
        last = self._steps(event, *STARTS, CONTINUES)[-1:]
        if not last or event.time - last[0].time > MAX_DELAY:
            return False
        if event.key in REQUESTS:
            return last[0].key in STARTS
        return event.key == Verb.AHEAD and last[0].key != RUNS

    def _started(self, event: Event) -> Event:
        steps = self._steps(event, TURN, *REQUESTS, *UNMIRRORED)
        cause = next((step.cause for step in reversed(steps) if step.key == Verb.START), "")
        if all(step.key == TURN or event.time - step.time <= MAX_DELAY for step in steps):
            self._drop(steps)
        if any(step.key in UNMIRRORED for step in steps):
            return event._replace(key=RUNS_ALONE, what="started without the other copy", cause=cause)
        return event._replace(what="started", cause=cause)

    def _continued(self, event: Event) -> Event:
        steps = self._steps(event, FROZEN, *UNMIRRORED)
        freezes = [step for step in steps if step.key == FROZEN]
        if sum(step.times for step in freezes) != 1 or event.time - steps[0].time > MAX_DELAY:
            return event
        self._drop(steps)
        seconds = floor(10 * (event.time - freezes[0].time)) / 10  # writes already wait before DRBD notices the fault
        length = f"for at least {seconds:.1f} s" if seconds else "briefly"
        what = f"continues without the other copy; its writes were frozen {length}"
        return event._replace(key=CONTINUES, what=what, cause="")

    def _migrated(self, event: Event) -> Event:
        for target in self.open.keys() - {event.node}:
            self._drop(self._steps(event._replace(node=target), Verb.TAKE)[-1:])
        steps = self._steps(event, Verb.SEND)[-1:]
        if not steps or steps[0].times > 1:
            return event
        self._drop(steps)
        return event._replace(what=f"{event.what} in {event.time - steps[0].time:.0f} s", cause=steps[0].cause)

    def _close(self, node: str) -> None:
        """The node's boot or the period has ended. Mark the requests that no start has followed."""
        for lines in self.open.pop(node, {}).values():
            has_started = False
            for place, event in reversed(lines):
                has_started |= event.key in STARTS
                is_unfinished = event.key in REQUESTS and not has_started
                what = f"{event.what}, but no start is logged" if is_unfinished else event.what
                self.lines.append((place, event._replace(what=what)))


def _causes_once(events: list[Event]) -> list[Event]:
    """Leave out a guest's cause if its node's last decision, or the start before it, has shown the same."""
    shown, lines = dict[str, str](), []
    for event in events:
        is_start = event.key in (Verb.START, *STARTS)
        has_cause = is_start or event.key in (Verb.STOP, Verb.SEND, MOVED)
        lines.append(event._replace(cause="") if has_cause and event.cause == shown.get(event.node) else event)
        if event.key in (DECISION, BOOT) or (is_start and event.cause):
            shown[event.node] = event.cause
    return lines
