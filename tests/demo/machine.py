"""Find out whether this machine can run the virtual pair."""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
from pathlib import Path

from tests.lab import build

MEMORY, DISK = 3, 3  # GiB
# Each script runs in namespaces of its own, and leaves nothing behind.
TRIALS = {
    "true": "this machine permits no namespaces",
    "mount -t tmpfs lab /run": "this machine permits no mounts",
    "ip tuntap add lab mode tap": "this machine has no tun device",
    "ip link add lab type bridge": "this machine's kernel has no bridges",
    "nft add table bridge lab": "this machine's kernel has no nftables for bridges",
}


def obstacle() -> str:
    """The first reason why it cannot, or nothing."""
    if os.geteuid() != 0:
        return "you are not root (for the real thing: sudo make demo)"
    if platform.machine() != "x86_64":
        return f"this machine is {platform.machine()}, not x86_64"
    for script, reason in TRIALS.items():
        if subprocess.run(["unshare", "--mount", "--net", "sh", "-c", script], capture_output=True).returncode:
            return reason
    if not (build.CHECKOUT / ".git").exists():
        return "this folder is not a git clone"
    if _available_memory() < MEMORY << 30:
        return f"this machine has less than {MEMORY} GiB of free memory"
    if shutil.disk_usage(build.lab_dir()).free < DISK << 30:
        return f"{build.lab_dir()} has less than {DISK} GiB free"
    return ""


def _available_memory() -> int:
    sizes = dict(line.split()[:2] for line in Path("/proc/meminfo").read_text().splitlines())
    return int(sizes["MemAvailable:"]) << 10
