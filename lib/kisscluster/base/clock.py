"""Clocks and sleep. Call them through this module, so that the simulator can replace them.

base/ itself uses the real clocks: it waits for files and programs, which are not simulated.
"""

import time
from collections.abc import Iterable

POLL_INTERVAL = 0.1  # seconds between two checks of a condition that a command waits for


def boottime() -> float:
    """Seconds since boot, including suspend, and never stepped. Safety decisions and `alive` use only this clock."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def monotonic() -> float:
    """For timeouts, which must not expire while the machine is suspended."""
    return time.monotonic()


def processor_time() -> float:
    """Seconds for which this thread has run."""
    return time.thread_time()


def wall() -> float:
    """Seconds since 1970. This clock can be set."""
    return time.time()


def format_time(seconds: float, form: str = "%Y-%m-%d %H:%M") -> str:
    return time.strftime(form, time.localtime(seconds))


def recent_times(times: Iterable[str], now: float, days: int) -> tuple[float, ...]:
    """Return when the local clock showed these times (HH:MM) in the last `days` days, oldest first."""
    year, month, today = time.localtime(now)[:3]
    found = {
        time.mktime((year, month, today - ago, int(text[:2]), int(text[3:]), 0, 0, 0, -1))
        for text in times
        for ago in range(days + 1)
    }
    return tuple(sorted(moment for moment in found if moment <= now))


def sleep(seconds: float) -> None:
    time.sleep(seconds)
