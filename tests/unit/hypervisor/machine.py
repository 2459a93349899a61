"""A small guest, and a check that the real QEMU accepts a command line."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from kisscluster.base.config import Vm

VM = Vm("web1", "node1", 64, 1, ("br0",), ("02:00:00:00:00:01",), 50, 120.0, "scsi", "tcg", "", "utc", "", hardware=2)
needs_qemu = pytest.mark.skipif(not shutil.which("qemu-system-x86_64"), reason="no QEMU")


def assert_qemu_starts(argv: list[str], *before: str) -> None:
    """Start QEMU paused, and quit. It exits with 1 if it rejects a device."""
    command = [*before, "qemu-system-x86_64", *argv, "-S", "-qmp", "stdio"]
    commands = '{"execute": "qmp_capabilities"} {"execute": "quit"}'
    done = subprocess.run(command, input=commands, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    assert '"SHUTDOWN"' in done.stdout and "doesn't support" not in done.stderr
