"""A small guest, and a check that the real QEMU accepts a command line."""

from __future__ import annotations

import subprocess

import pytest

from kisscluster.base.config import Vm

VM = Vm("web1", "node1", 64, 1, ("br0",), ("02:00:00:00:00:01",), 50, 120.0, "scsi", "tcg", "", "utc", "", hardware=2)
needs_qemu = pytest.mark.needs("qemu-system-x86_64")


def assert_qemu_starts(argv: list[str], *before: str) -> None:
    """Start QEMU paused, and quit. It exits with 1 if it rejects a device."""
    command = [*before, "qemu-system-x86_64", *argv, "-S", "-qmp", "stdio"]
    commands = '{"execute": "qmp_capabilities"} {"execute": "quit"}'
    done = subprocess.run(command, input=commands, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    assert '"SHUTDOWN"' in done.stdout and "doesn't support" not in done.stderr


def _listing(*versions: str, deprecated: str = "") -> str:
    title = "Standard PC (Q35 + ICH9, 2009)"
    lines = [f"{'pc-q35-' + one:20} {title}{' (deprecated)' if one == deprecated else ''}\n" for one in versions]
    return f"Supported machines are:\n{'q35':20} {title} (alias of pc-q35-{versions[0]})\n{''.join(lines)}"


# `-machine help` by QEMU's major version, shortened. 11 and 14 follow QEMU's announced schedule.
LISTINGS = {7: _listing("7.2", "7.1"), 10: _listing("10.0", "7.2"),
            11: _listing("11.1", "10.0", "7.2", deprecated="7.2"), 14: _listing("14.0", "10.0", deprecated="10.0")}
