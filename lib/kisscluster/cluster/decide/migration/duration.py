"""How long a live migration takes. Sizes are in MiB, speeds in MiB/s, and times in seconds."""

from collections.abc import Iterator
from math import inf
from typing import NamedTuple

GIGABIT = 112.0  # what TCP carries over a link of 1 Gbit/s
SCAN_SPEED = 2000.0  # at which QEMU skips pages of zeroes
HANDOVER = 3.0  # to start the peer's QEMU, and to change the roles of the disks
SHORT_PAUSE, LONG_PAUSE = 0.1, 3.0  # for the last step; a busy guest gets the long one
STALLED = 0.75  # a guest that changes more than this share of what is sent is slowed down
MAX_THROTTLE = 99  # percent
NO_REPEAT = 0.9  # a guest that changes new pages at this share of its rate does not repeat itself
SYNC_TIMER = 5.0  # of QEMU 10, after the first round
MAX_ROUNDS = 60


class Link(NamedTuple):
    """The way to the peer."""

    speed: float = GIGABIT
    compression: float = 0.0  # how fast this node compresses memory; 0 if the peer takes only plain migrations
    timer: float = inf  # the sending QEMU looks for changed pages at least this often


class Weight(NamedTuple):
    """What a running guest's memory holds."""

    memory: float = 0.0
    used: float = 0.0  # not zeroes
    ratio: float = 1.0  # the share of `used` that is left after compression
    rate: float = 0.0  # at which the guest changes its memory
    changing: float = 0.0  # how much of it changes within a minute

    @property
    def hot(self) -> float:
        """The most that changes during a round. A guest that has not repeated itself within a minute may change all."""
        return self.used if self.changing > NO_REPEAT * 60 * self.rate else self.changing


def speed_of(link: Link, weight: Weight) -> float:
    """How much of this guest's memory reaches the peer in a second. It is compressed if that is quicker."""
    return max(link.speed, min(link.speed / weight.ratio, link.compression))


def next_throttle(throttle: int) -> int:
    """Each step halves the time for which the guest runs."""
    return min(MAX_THROTTLE, 100 - (100 - throttle) // 2)


def rounds(left: float, link: Link, weight: Weight, throttle: int, stalled: int) -> Iterator[tuple[float, int]]:
    """The time and the throttle of each round after the first. It sends what the guest changed during the one before.

    QEMU throttles after every second stalled round, and its timer ends such a round early.
    """
    for _ in range(MAX_ROUNDS):
        seconds = left / link.speed
        allowed_pause = LONG_PAUSE if throttle or stalled else SHORT_PAUSE
        if seconds <= allowed_pause:
            yield seconds, throttle
            return
        sent, left = left, min(weight.hot, weight.rate * (100 - throttle) / 100 * seconds)
        if left <= STALLED * sent:
            yield seconds, throttle
            continue
        yield min(seconds, link.timer), throttle
        stalled += 1
        if stalled % 2 == 0:
            throttle = next_throttle(throttle)


def sending_time(left: float, link: Link, weight: Weight, throttle: int = 0, stalled: int = 0) -> float:
    """Of the rounds after the first. `link` has the speed for this guest's memory."""
    return sum(seconds for seconds, _ in rounds(left, link, weight, throttle, stalled))


def _all_rounds(link: Link, weight: Weight) -> list[tuple[float, int]]:
    link = link._replace(speed=speed_of(link, weight))
    first = weight.used / link.speed
    return [(first, 0), *rounds(min(weight.hot, weight.rate * first), link, weight, 0, 0)]


def slowed_time(link: Link, weight: Weight) -> float:
    """For how long a migration would throttle the guest."""
    return sum(seconds for seconds, throttle in _all_rounds(link, weight) if throttle)


def duration(link: Link, weight: Weight) -> float:
    """From the request until the guest runs on the peer, if no other migration uses the link."""
    zeroes = (weight.memory - weight.used) / SCAN_SPEED
    return HANDOVER + zeroes + sum(seconds for seconds, _ in _all_rounds(link, weight))
