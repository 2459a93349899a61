"""Steer a running migration: how long the guest may pause, how much it is slowed down, and when to give up.

Sizes are in MiB, speeds in MiB/s, and times in seconds. QEMU decides when it throttles, and these rules how much.
"""

from math import inf
from typing import Any, NamedTuple

from kisscluster.base.durations import about
from kisscluster.cluster.decide.migration.deadline import TOLERANCE, Budget
from kisscluster.cluster.decide.migration.duration import (
    LONG_PAUSE,
    MAX_THROTTLE,
    SHORT_PAUSE,
    STALLED,
    Link,
    Weight,
    next_throttle,
    sending_time,
)
from kisscluster.cluster.decide.migration.reasons import TOO_BUSY, Cause, Reason
from kisscluster.cluster.decide.migration.stages import COPYING

PAGES = 256  # in a MiB
SMOOTHING = 2.0  # the speed is an average over about this time
MAX_OVERDUE = 20.0  # seconds for which the forecast may be too long: DRBD takes the link in bursts
MIN_SPEED = 0.01
HEAVY = 50  # percent of throttle
MAX_SLOWED = 55.0  # for a migration that nobody needs now; giving up takes a moment more
MAX_CRAWL = 60.0  # at the highest throttle without progress
TOO_FAST = Reason(Cause.PERMANENT, f"it changes its memory too fast, even when it is slowed down by {MAX_THROTTLE} %")
MIN_RETRY, MAX_RETRY = 3600.0, 12 * 3600.0


class Report(NamedTuple):
    """QEMU's answer to query-migrate."""

    seconds: float = 0.0
    left: float = 0.0  # of this round
    sent: float = 0.0
    zeroes: float = 0.0  # skipped
    dirtied: float = 0.0  # in a second; 0 during the first round
    throttle: int = 0

    @classmethod
    def parse(cls, info: dict[str, Any]) -> "Report":
        ram = info["ram"] if isinstance(info.get("ram"), dict) else {}
        throttle = min(MAX_THROTTLE, int(_number(info, "cpu-throttle-percentage")))
        sent, zeroes, dirtied = (_number(ram, key) / PAGES for key in ("normal", "duplicate", "dirty-pages-rate"))
        left = _number(ram, "remaining") / 2**20
        return cls(_number(info, "total-time") / 1000, left, sent, zeroes, dirtied, throttle if throttle > 1 else 0)


def _number(answer: dict[str, Any], key: str) -> float:
    """Untrusted: a guest may have broken into its QEMU."""
    value = answer.get(key)
    return value if isinstance(value, int | float) and 0 <= value < 1e18 else 0


class Pace(NamedTuple):
    """The last report, and what the earlier ones add to it."""

    now: Report = Report()
    speed: float = 0.0
    rounds: int = 0
    round_size: float = 0.0
    slowed: float = 0.0  # time under a heavy throttle
    crawled: float = 0.0  # time at the highest one, while that did not help
    fitted: float = 0.0  # the last time at which the forecast fitted into the budget

    def after(self, new: Report) -> "Pace":
        passed = new.seconds - self.now.seconds
        if passed <= 0:
            return self
        speed = max(0.0, new.sent + new.zeroes - self.now.sent - self.now.zeroes) / passed
        share = min(1.0, passed / min(SMOOTHING, new.seconds))
        is_new_round = new.left > self.now.left or new.dirtied != self.now.dirtied
        is_crawling = self.now.throttle == MAX_THROTTLE and self.stalled
        return Pace(
            now=new,
            speed=self.speed + (speed - self.speed) * share,
            rounds=self.rounds + 1 if is_new_round else self.rounds,
            round_size=new.left if is_new_round else self.round_size,
            slowed=self.slowed + passed if self.now.throttle >= HEAVY else self.slowed,
            crawled=self.crawled + passed if is_crawling else 0.0,
            fitted=self.fitted if self.now.seconds else new.seconds,
        )

    def judged(self, left: float, time: Budget) -> "Pace":
        return self._replace(fitted=self.now.seconds) if left <= TOLERANCE * time.seconds else self

    @property
    def stalled(self) -> bool:
        """The guest changes its memory almost as fast as it is sent."""
        return self.now.dirtied > STALLED * self.speed

    @property
    def is_busy(self) -> bool:
        return self.stalled or self.now.throttle > 0


def parameters(pace: Pace) -> dict[str, int]:
    """For migrate-set-parameters. QEMU's next step goes straight to the throttle that is allowed here."""
    throttle = next_throttle(pace.now.throttle) if pace.stalled else max(1, pace.now.throttle)
    return {
        "downtime-limit": round(1000 * (LONG_PAUSE if pace.is_busy else SHORT_PAUSE)),
        "cpu-throttle-initial": throttle,
        "cpu-throttle-increment": MAX_THROTTLE,
        "max-cpu-throttle": throttle,
    }


def time_left(pace: Pace, weight: Weight, timer: float = inf) -> float:
    """The rest of this round, and the rounds that follow. `timer`: as in Link."""
    now = pace.now
    if not now.dirtied:
        speed = max(MIN_SPEED, now.sent / (now.seconds or inf))
        by_pages = now.left / max(MIN_SPEED, (now.sent + now.zeroes) / (now.seconds or inf))
        # The zeroes may come first or last, so each forecast can be far too long
        rest = min(by_pages, (weight.used - now.sent) / speed) if weight.used > now.sent else by_pages
        changed = min(weight.hot, weight.rate * (now.seconds + rest))
        return rest + sending_time(changed, Link(speed, timer=timer), weight)
    speed = max(MIN_SPEED, pace.speed, now.sent / (now.seconds or inf))  # a dip passes
    running = (100 - now.throttle) / 100
    # QEMU counts a page once in a round. It misses the rewrites of a stalled guest, and those in the long first round
    rate = max(now.dirtied / running, weight.rate if pace.stalled or pace.rounds <= 2 else 0.0)
    seen = weight._replace(rate=rate, changing=pace.round_size)
    changed = min(pace.round_size, rate * running * pace.round_size / speed)
    rest = min(now.left / speed, timer if changed > STALLED * pace.round_size else inf)
    return rest + sending_time(changed, Link(speed, timer=timer), seen, now.throttle, stalled=int(pace.stalled))


def give_up(pace: Pace, left: float, time: Budget, needed: bool) -> Reason | None:
    """Why the migration must end. `left`: the forecast. `needed`: it is not only a failback."""
    slowed_too_long = pace.now.throttle >= HEAVY and pace.slowed + left > MAX_SLOWED
    if slowed_too_long and not needed:
        return TOO_BUSY
    if pace.crawled > MAX_CRAWL:
        return TOO_FAST
    if time.binding and pace.now.seconds - pace.fitted >= MAX_OVERDUE:
        return Reason(Cause.OTHER, f"it would take {about(left)} more, and only {about(time.seconds)} are left")
    return None


def is_quieter(before: float, rate: float, waited: float) -> bool:
    """True if a failback that was TOO_BUSY gets another try. `before`: the guest's rate of change at that time."""
    has_calmed_down = waited >= MIN_RETRY and rate < before / 2
    return has_calmed_down or waited >= MAX_RETRY


class Progress(NamedTuple):
    """The state file local/progress/VM of a migration that lasts."""

    left: float = 0.0
    speed: float = 0.0
    seconds: float = 0.0  # the forecast
    throttle: float = 0.0
    slowed: float = 0.0

    @classmethod
    def parse(cls, line: str | None) -> "Progress | None":
        words = (line or "").split()[: len(cls._fields)]
        valid = len(words) == len(cls._fields) and all(word.isdecimal() and len(word) < 20 for word in words)
        return cls(*map(float, words)) if valid else None

    def __str__(self) -> str:
        return " ".join(f"{value:.0f}" for value in self)

    @property
    def sentence(self) -> str:
        parts = [f"{COPYING}: {self.left:.0f} MiB left", f"{self.speed:.0f} MiB/s"]
        if self.seconds:
            parts.append(f"about {about(self.seconds)}")
        if self.throttle:
            parts.append(f"slowed down by {self.throttle:.0f} %")
        return ", ".join(parts)
