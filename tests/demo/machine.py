"""Find out whether this machine can run the virtual pair."""

from __future__ import annotations

import os
import platform
import shutil
from pathlib import Path

from tests.lab import build, host

MEMORY, DISK = 3, 3  # GiB


def obstacle() -> str:
    """The first reason why it cannot, or nothing."""
    if os.geteuid() != 0:
        return "you are not root (for the real thing: sudo make demo)"
    if platform.machine() != "x86_64":
        return f"this machine is {platform.machine()}, not x86_64"
    if reason := host.obstacle("networks"):
        return reason
    if _available_memory() < MEMORY << 30:
        return f"this machine has less than {MEMORY} GiB of free memory"
    if shutil.disk_usage(build.lab_dir()).free < DISK << 30:
        return f"{build.lab_dir()} has less than {DISK} GiB free"
    return ""


def _available_memory() -> int:
    sizes = dict(line.split()[:2] for line in Path("/proc/meminfo").read_text().splitlines())
    return int(sizes["MemAvailable:"]) << 10
