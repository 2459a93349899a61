"""A process that the kernel and the state files show as a guest's QEMU."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from tests.cli.node import FakeNode, put

PROGRAM = """
import sys, time
open("/proc/self/comm", "w").write(sys.argv[1])
memory = b"x" * (32 << 20)
with open(sys.argv[2], "wb") as disk:
    disk.write(bytes(1 << 20))
while time.process_time() < 0.25:
    pass
print(flush=True)
while True:
    pass
"""


@contextmanager
def busy_guest(node: FakeNode, name: str) -> Iterator[int]:
    """It occupies 32 MiB, has written 1 MiB, and keeps a processor busy. Yields its process ID."""
    for tap in (f"{name}.0", f"{name}.1", f"{name}0.0"):  # the last is another guest's
        for counter, value in (("tx_bytes", "7000"), ("rx_bytes", "300")):
            put(node.base / f"root/sys/class/net/{tap}/statistics/{counter}", value)
    argv = ["/usr/bin/python3", "-IS", "-c", PROGRAM, f"kc-{name}", str(node.base / "written")]
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout and process.stdout.readline()
            node.facts({f"vm/{name}/pid": str(process.pid)})
            yield process.pid
        finally:
            process.kill()
