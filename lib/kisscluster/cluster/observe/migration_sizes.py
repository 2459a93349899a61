"""The speed of the storage link and the weight of a guest, as input for cluster/decide/migration/duration.py.

Nothing here waits or raises, also for a user who is not root. cluster/migration/weighing.py writes the files.
"""

import os
from contextlib import suppress
from math import inf
from typing import NamedTuple

from kisscluster.base.config import Vm
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import RunFile, Whose
from kisscluster.cluster.decide.migration.duration import GIGABIT, SYNC_TIMER, Link, Weight
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode

MIN_RATIO = 0.01
MEASUREMENT_AGE = 86400.0  # seconds


def numbers(text: str | None, count: int) -> list[float]:
    """The first numbers of a line, or zeroes if it is invalid."""
    with suppress(ValueError):
        found = [float(word) for word in (text or "").split()[:count]]
        if len(found) == count and all(0 <= number < 1e12 for number in found):
            return found
    return [0.0] * count


class LinkRecord(NamedTuple):
    """The state file `link`. 0 means unknown."""

    card: float = 0.0  # Mbit/s
    measured: float = 0.0  # MiB/s

    def __str__(self) -> str:
        return f"{self.card:.0f} {self.measured:.2f}"

    @classmethod
    def parse(cls, text: str | None) -> "LinkRecord":
        return cls(*numbers(text, 2))


class Sample(NamedTuple):
    """The state file `weight/VM`: a guest's weight, and its QEMU's process and resident MiB at that time."""

    pid: int
    resident: float
    weight: Weight

    def __str__(self) -> str:
        return " ".join([str(self.pid), *(f"{number:.3f}" for number in (self.resident, *self.weight))])

    @classmethod
    def parse(cls, text: str | None) -> "Sample | None":
        pid, resident, memory, used, ratio, rate, changing = numbers(text, 7)
        weight = Weight(memory, used, max(MIN_RATIO, ratio), rate, changing)
        return cls(int(pid), resident, weight) if memory else None


def _read(local: LocalNode, name: RunFile) -> str | None:
    with suppress(OSError):
        return local.run.read(name)
    return None


def compression_speed(local: LocalNode, whose: Whose = Whose.MINE) -> float:
    """MiB/s at which a node compresses. 0 if it does not."""
    return numbers(_read(local, Run.ZSTD.at(whose)), 1)[0]


def link(local: LocalNode) -> Link:
    """The last measurement, or else what the network card reports.

    A measurement expires: if a bad one kept all guests from migrating, nothing would measure again.
    """
    record = LinkRecord.parse(_read(local, Run.LINK_SPEED))
    if record.card and (local.run.age(Run.LINK_SPEED) or 0.0) > MEASUREMENT_AGE:
        record = LinkRecord(record.card)
    speed = record.measured or GIGABIT * record.card / 1000 or GIGABIT
    version = numbers((_read(local, Run.QEMU) or "").partition(".")[0], 1)[0]
    compression = compression_speed(local) if compression_speed(local, Whose.PEERS) else 0.0
    return Link(speed, compression, SYNC_TIMER if version >= 10 else inf)


def pid_of(local: LocalNode, name: str) -> int:
    """Of the guest's QEMU. 0 if there is none, or this user may not know."""
    return int(numbers(_read(local, Run.PID.of(name)), 1)[0])


def resident(pid: int) -> float:
    """MiB of a process that are in memory, or 0."""
    return numbers(kernel.text_of(f"/proc/{pid}/statm"), 2)[1] * os.sysconf("SC_PAGESIZE") / (1 << 20)


def sample(local: LocalNode, name: str) -> Sample | None:
    """The last sample, unless it is of an earlier QEMU."""
    found = Sample.parse(_read(local, Run.WEIGHT / name))
    return found if found and pid_of(local, name) in (0, found.pid) else None


def weight(local: LocalNode, vm: Vm) -> Weight:
    """The last sample of a guest that runs here, or else all memory that its QEMU has touched."""
    if found := sample(local, vm.name):
        grown = max(0.0, resident(found.pid) - found.resident)
        return found.weight._replace(used=min(found.weight.memory, found.weight.used + grown))
    return Weight(vm.memory, min(vm.memory, resident(pid_of(local, vm.name)) or vm.memory))
