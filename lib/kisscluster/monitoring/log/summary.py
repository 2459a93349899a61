"""Shorten a reworded timeline: one line for each guest's start, freeze or migration, and each cause once.

Only known steps are merged, and only into the success that directly follows them. Every other line stays.
"""

from collections import defaultdict
from math import floor

from kisscluster.monitoring.log.events import BOOTS, DECISIONS, Event
from kisscluster.monitoring.log.wording import ALONE, FROZEN, MIGRATED, RECEIVING, SENDING, START, STOP

RUNS, STARTED, CONTINUES, UNMIRRORED = "its QEMU runs", "started", "continues", " without the other copy"
UNFINISHED = f"{START}, but no start is logged"
TURN = "it waits for its turn in the start order [turn]"
MAX_DELAY = 60.0  # seconds; a start or freeze that takes longer is shown step by step
PROMOTED = "its disk is primary here"  # why kc-failover repeats a request; it is not the cause of the start


def summary(events: list[Event]) -> list[Event]:
    lines = Lines()
    for event in events:
        lines.add(event)
    return _causes_once(lines.finish())


def _cause(event: Event) -> str:
    return event.text.partition(": ")[2]


def _with_cause(text: str, cause: str) -> str:
    return f"{text}: {cause}" if cause else text


class Lines:
    """The lines so far. A new event may replace the last lines of its guest."""

    def __init__(self) -> None:
        self.lines: list[tuple[int, Event]] = []  # those that are final, each with its place in the timeline
        self.open = defaultdict[str, dict[str, list[tuple[int, Event]]]](dict)  # the others, by node and guest
        self.count = 0

    def add(self, event: Event) -> None:
        if not event.vm and event.text == BOOTS:
            self._close(event.node)
        if self._is_repetition(event):
            return
        if event.text == RUNS:
            event = self._started(event)
        elif event.text.startswith(f"{ALONE}: "):  # with a reason, it is the answer that ends a freeze
            event = self._continued(event)
        elif event.text.startswith(MIGRATED):
            event = self._migrated(event)
        self.count += 1
        self._of(event).append((self.count, event))

    def finish(self) -> list[Event]:
        for node in list(self.open):
            self._close(node)
        return [event for _, event in sorted(self.lines)]

    def _of(self, event: Event) -> list[tuple[int, Event]]:
        return self.open[event.node].setdefault(event.vm, [])

    def _steps(self, event: Event, *beginnings: str) -> list[Event]:
        """The guest's last lines on that node, as far back as they have one of these beginnings."""
        steps = []
        for _, step in reversed(self._of(event)):
            if not step.text.startswith(beginnings):
                break
            steps.append(step)
        return steps[::-1]

    def _drop(self, steps: list[Event]) -> None:
        for step in steps:
            self._of(step).pop()

    def _is_repetition(self, event: Event) -> bool:
        """kc-failover logs a request again until QEMU runs, and may notice the missing copy after DRBD has."""
        last = self._steps(event, STARTED, CONTINUES)[-1:]
        if not last or event.time - last[0].time > MAX_DELAY:
            return False
        if event.text.startswith(START):
            return last[0].text.startswith(STARTED)
        return event.text == ALONE and UNMIRRORED in last[0].text

    def _started(self, event: Event) -> Event:
        steps = self._steps(event, TURN, START, ALONE)
        text = STARTED + UNMIRRORED if any(step.text.startswith(ALONE) for step in steps) else STARTED
        causes = [_cause(step) for step in steps if step.text.startswith(START) and _cause(step) != PROMOTED]
        if all(step.text == TURN or event.time - step.time <= MAX_DELAY for step in steps):
            self._drop(steps)
        return event._replace(text=_with_cause(text, causes[-1] if causes else ""))

    def _continued(self, event: Event) -> Event:
        steps = self._steps(event, FROZEN, ALONE)
        freezes = [step for step in steps if step.text.startswith(FROZEN)]
        if sum(step.times for step in freezes) != 1 or event.time - steps[0].time > MAX_DELAY:
            return event
        self._drop(steps)
        seconds = floor(10 * (event.time - freezes[0].time)) / 10  # writes already wait before DRBD notices the fault
        length = f"for at least {seconds:.1f} s" if seconds else "briefly"
        return event._replace(text=f"{CONTINUES}{UNMIRRORED}; its writes were frozen {length}")

    def _migrated(self, event: Event) -> Event:
        at_target = event._replace(node=event.text.rpartition(" ")[2])
        self._drop(self._steps(at_target, RECEIVING)[-1:])
        steps = self._steps(event, SENDING)[-1:]
        if not steps or steps[0].times > 1:
            return event
        self._drop(steps)
        return event._replace(text=_with_cause(f"{event.text} in {event.time - steps[0].time:.0f} s", _cause(steps[0])))

    def _close(self, node: str) -> None:
        """The node's boot or the period has ended. Mark the requests that no start has followed."""
        for lines in self.open.pop(node, {}).values():
            has_started = False
            for place, event in reversed(lines):
                has_started |= event.text.startswith(STARTED)
                is_unfinished = event.text.startswith(START) and not has_started
                text = _with_cause(UNFINISHED, _cause(event)) if is_unfinished else event.text
                self.lines.append((place, event._replace(text=text)))


def _causes_once(events: list[Event]) -> list[Event]:
    """Leave out a guest's cause if its node's last decision, or the start before it, has shown the same."""
    shown, lines = dict[str, str](), []
    for event in events:
        what, _, cause = event.text.partition(": ")
        is_start = what.startswith((START, STARTED))
        has_cause = is_start or what.startswith((STOP, SENDING, MIGRATED))
        lines.append(event._replace(text=what) if has_cause and cause == shown.get(event.node) else event)
        is_decision = not event.vm and what in (*DECISIONS.values(), BOOTS)
        if is_decision or (is_start and cause not in ("", PROMOTED)):
            shown[event.node] = cause
    return lines
