"""Guests with a size, and how QEMU sends their memory. tests/container/test_migrate_busy_guest.py checks it.

Sizes are in MiB, speeds in MiB/s.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from kisscluster.cluster.decide.migration.compression import choose
from kisscluster.cluster.decide.migration.duration import Weight
from kisscluster.cluster.decide.migration.pace import Pace, Report, parameters

STEP = 0.1  # seconds
MIB_PER_MBIT = 0.112  # after the headers of Ethernet, IP and TCP
SCAN = 2500.0  # pages of zeroes
SYNC_TIMER = 5.0  # QEMU 10 looks for changed pages this often after the first round
PAGES = 256  # in a MiB
# The parameters of a new QEMU
DEFAULTS = {"downtime-limit": 300, "cpu-throttle-initial": 20, "cpu-throttle-increment": 10, "max-cpu-throttle": 99}


@dataclass
class Load:
    """A guest's memory: it keeps rewriting `hot` at `rate`. Compression leaves the share `ratio`."""

    memory: float
    used: float
    ratio: float = 0.41
    rate: float = 0.0
    hot: float = 0.0

    def weight(self) -> Weight:
        return Weight(self.memory, self.used, self.ratio, min(self.rate, self.hot / 5), min(self.hot, self.rate * 60))


@dataclass
class Hardware:
    """Of both nodes. `compression`: how fast their free processors compress, 0 for a pair that does not."""

    mbit: float = 1000.0
    compression: float = 400.0
    qemu: int = 10

    @property
    def speed(self) -> float:
        return self.mbit * MIB_PER_MBIT


@dataclass
class Transfer:
    """One migration, as migration/ram.c does it."""

    load: Load
    hardware: Hardware
    compressed: bool = False
    parameters: dict[str, Any] = field(default_factory=lambda: dict(DEFAULTS))
    seconds: float = 0.0
    sent: float = 0.0
    skipped: float = 0.0
    changed: float = 0.0  # since the last sync
    dirty_rate: float = 0.0
    throttle: int = 0
    high: int = 0  # periods in which the guest changed more than half of what was sent
    syncs: int = 1
    synced: float = 0.0
    period: tuple[float, float, float] = (0.0, 0.0, 0.0)  # when it began, what was sent by then, what has changed since

    def __post_init__(self) -> None:
        self.left, self.zeroes = self.load.used, self.load.memory - self.load.used

    def speed(self, wire: float) -> float:
        return min(wire / self.load.ratio, self.hardware.compression) if self.compressed else wire

    def step(self, wire: float) -> float | None:
        """STEP passes on a link that gives it `wire`. Return the pause, once QEMU stops the guest."""
        speed = self.speed(wire)
        self.seconds += STEP
        self.changed = min(self.load.hot, self.changed + self.load.rate * (100 - self.throttle) / 100 * STEP)
        if self.zeroes and self.left <= self.load.used / 2:
            skipped = min(self.zeroes, SCAN * STEP)
            self.zeroes, self.skipped = self.zeroes - skipped, self.skipped + skipped
            return None
        sent = min(self.left, speed * STEP)
        self.left, self.sent = self.left - sent, self.sent + sent
        allowed = self._counted(speed) * self.parameters["downtime-limit"] / 1000
        timer = self.hardware.qemu >= 10 and self.syncs > 1 and self.seconds - self.synced >= SYNC_TIMER
        if not self.zeroes and (self.left <= allowed or timer):
            self._sync()
            if self.left <= allowed:
                return self.left / speed
        return None

    def _counted(self, size: float) -> float:
        """QEMU 7.2 counts what it sends before compression, and 10 after it."""
        return size * self.load.ratio if self.compressed and self.hardware.qemu >= 10 else size

    def _sync(self) -> None:
        new = max(0.0, min(self.changed, self.load.hot - self.left)) if self.syncs > 1 else self.changed
        self.left, self.changed, self.syncs, self.synced = self.left + new, 0.0, self.syncs + 1, self.seconds
        began, before, dirty = self.period[0], self.period[1], self.period[2] + new
        self.period = began, before, dirty
        if self.seconds - began < 1:
            return
        self.period, self.dirty_rate = (self.seconds, self.sent, 0.0), dirty / (self.seconds - began)
        self.high += dirty > self._counted(self.sent - before) / 2
        if self.high >= 2:
            first, step, most = (self.parameters[name] for name in list(DEFAULTS)[1:])
            self.high, self.throttle = 0, min(self.throttle + step, most) if self.throttle else first

    def report(self) -> dict[str, Any]:
        """As query-migrate."""
        ram = {"remaining": int((self.left + self.zeroes) * 2**20), "normal": int(self.sent * PAGES),
               "duplicate": int(self.skipped * PAGES), "dirty-pages-rate": int(self.dirty_rate * PAGES)}
        return {"total-time": int(self.seconds * 1000), "ram": ram, "cpu-throttle-percentage": self.throttle}


def steered(load: Load, hardware: Hardware, link: Callable[[float], float] = lambda seconds: 1.0) -> Iterator[Pace]:
    """One migration under kc-migrate's rules, without a cluster around it. Yields what kc-migrate sees.

    `link`: the share of the link that it gets at each time.
    """
    compressed = choose(hardware.speed, hardware.compression).compressed
    pace, transfer = Pace(), Transfer(load, hardware, compressed, parameters(Pace()))
    while transfer.step(hardware.speed * link(transfer.seconds)) is None:
        pace = pace.after(Report.parse(transfer.report()))
        transfer.parameters = parameters(pace)
        yield pace
