"""Measure the processor time of a script on a node, or of a process on this machine."""

from __future__ import annotations

import os
import re
import shlex
from pathlib import Path

from tests.lab.container import ContainerPair


def processor_seconds(pair: ContainerPair, command: str, times: int = 1) -> float:
    """Mean processor seconds of a command on node1, with all that it starts. The command must succeed."""
    script = f"set -e; for i in $(seq {times}); do {command}; done"
    children = pair.run("node1", f"bash -c {shlex.quote(f'{script}; times')}", timeout=900).stdout.splitlines()[-1]
    return sum(60 * int(minutes) + float(rest) for minutes, rest in re.findall(r"(\d+)m([\d.]+)s", children)) / times


def process_seconds(pid: int) -> float:
    """Processor seconds that a process has used so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
