"""Measure the processor time of a script on a node, or of a process on this machine."""

from __future__ import annotations

import os
import re
import shlex
import time
from pathlib import Path

from tests.lab.container import ContainerPair
from tests.lab.pair import Pair

CALM, SPAN = 75.0, 120.0  # seconds: until the minute after a change is over, and of the measurement
# Each process with the children that it has waited for. The guests and the imitation of DRBD do not count.
TICKS = r"""for p in /proc/[0-9]*; do
    grep -qsaE 'qemu-syste[m]|standi[n]' $p/cmdline || sed 's/.*) //' $p/stat 2>/dev/null
done | awk '{ sum += $12 + $13 + $14 + $15 } END { print sum }'"""


def idle_share(pair: Pair) -> float:
    """The share of one processor that node1 takes while nothing happens, with systemd's work."""
    time.sleep(CALM)
    before = int(pair.run("node1", TICKS).stdout)
    time.sleep(SPAN)
    return (int(pair.run("node1", TICKS).stdout) - before) / os.sysconf("SC_CLK_TCK") / SPAN


def processor_seconds(pair: ContainerPair, command: str, times: int = 1) -> float:
    """Mean processor seconds of a command on node1, with all that it starts. The command must succeed."""
    script = f"set -e; for i in $(seq {times}); do {command}; done"
    children = pair.run("node1", f"bash -c {shlex.quote(f'{script}; times')}", timeout=900).stdout.splitlines()[-1]
    return sum(60 * int(minutes) + float(rest) for minutes, rest in re.findall(r"(\d+)m([\d.]+)s", children)) / times


def process_seconds(pid: int) -> float:
    """Processor seconds that a process has used so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
