"""How slowly this machine computes at the moment. Time limits for emulated nodes grow with that.

Containers use pair.slowness() instead, because they spend their time on starting programs.
"""

from __future__ import annotations

import subprocess
import sys
import time

from tests.lab.pair import NODES

WORK = "sum(range(15_000_000))"
REFERENCE = 0.25  # seconds for that work on an idle AMD EPYC of 2 GHz


def slowdown() -> float:
    """Time a computation in one process for each node, so that a busy machine counts too."""
    started = time.monotonic()
    for process in [subprocess.Popen([sys.executable, "-I", "-S", "-c", WORK]) for _ in NODES]:
        process.wait()
    return (time.monotonic() - started) / REFERENCE
