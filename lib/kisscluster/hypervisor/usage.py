"""What the guests on this node have used since their QEMUs started.

Only /proc and /sys are read: QEMU does not answer while its disk hangs, and its socket serves one client at a time.
"""

import os
from collections.abc import Iterable
from contextlib import suppress
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.config_text import contents
from kisscluster.base.state import RunState, State, system_path
from kisscluster.base.state_names import Run
from kisscluster.hypervisor import qemu

USER_TIME, SYSTEM_TIME, RESIDENT = 11, 12, 21  # fields of /proc/PID/stat, counted from the one after the name


class Usage(NamedTuple):
    """Seconds and bytes. A counter is None if the kernel does not show it."""

    pid: int
    moment: float
    cpu: float
    resident: int
    read: int | None
    written: int | None
    received: int | None  # by the guest
    sent: int | None


class Rates(NamedTuple):
    """The names are keys of kc-list --json."""

    cpu_percent: int | None = None  # of one processor
    disk_rate: int | None = None  # bytes a second, in both directions
    network_rate: int | None = None


def read(run: RunState, names: Iterable[str]) -> dict[str, Usage]:
    """A guest is left out if it has no QEMU here, or if this user may not read its pid file."""
    found, interfaces = {}, State(system_path("/sys/class/net")).names(".")
    for name in names:
        with suppress(OSError, ValueError, IndexError):  # QEMU may end at any moment
            pid = int(run.read(Run.PID.of(name)) or "")
            if qemu.is_qemu(pid, name):
                fields = contents(f"/proc/{pid}/stat").rpartition(b")")[2].split()
                cpu = (int(fields[USER_TIME]) + int(fields[SYSTEM_TIME])) / os.sysconf("SC_CLK_TCK")
                resident = int(fields[RESIDENT]) * os.sysconf("SC_PAGE_SIZE")
                network = _network(qemu.own_interfaces(name, interfaces))
                found[name] = Usage(pid, clock.monotonic(), cpu, resident, *_disk(pid), *network)
    return found


def _disk(pid: int) -> tuple[int | None, int | None]:
    with suppress(OSError):
        counters = dict(line.split(b": ") for line in contents(f"/proc/{pid}/io").splitlines())
        return int(counters[b"read_bytes"]), int(counters[b"write_bytes"])
    return None, None


def _network(taps: list[str]) -> tuple[int | None, int | None]:
    """What a tap sends, its guest receives."""

    def total(counter: str) -> int:
        return sum(int(contents(system_path(f"/sys/class/net/{tap}/statistics/{counter}"))) for tap in taps)

    with suppress(OSError):
        if taps:
            return total("tx_bytes"), total("rx_bytes")
    return None, None


def rates(first: Usage, last: Usage) -> Rates:
    """Unknown if the guest was restarted in between."""
    seconds = last.moment - first.moment
    if first.pid != last.pid or seconds <= 0:
        return Rates()

    def rate(*counters: tuple[int | None, int | None]) -> int | None:
        growth = [new - old for old, new in counters if old is not None and new is not None and new >= old]
        return round(sum(growth) / seconds) if len(growth) == len(counters) else None

    return Rates(
        round(100 * (last.cpu - first.cpu) / seconds),
        rate((first.read, last.read), (first.written, last.written)),
        rate((first.received, last.received), (first.sent, last.sent)),
    )
