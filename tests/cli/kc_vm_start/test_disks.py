"""The options for TRIM and flushes that kc-vm-start gives a guest's disks."""

import json
import shlex
import subprocess
from pathlib import Path

import pytest

from tests.cli.node import FakeNode
from tests.cli.situations import prepare_start

NO, YES = (f"disk {{ discard-zeroes-if-aligned {value}; }}" for value in ("no", "yes"))
DATA = b"D" * (1 << 20)


def qemu_arguments(node: FakeNode, resource: str | None) -> list[str]:
    """QEMU's command line for web1, with this text in its resource file."""
    file = node.base / "root/etc/drbd.d/web1.res"
    file.parent.mkdir(parents=True, exist_ok=True)
    file.unlink(missing_ok=True)
    if resource is not None:
        file.write_text(f"resource web1 {{\n{resource}\n}}\n")
    done = node.call("kc-vm-start", "-n", "--direct", "web1")
    assert done.returncode == 0, done.stderr
    return shlex.split(done.stdout.splitlines()[-1])


def is_trimmed(argv: list[str], disk: Path) -> bool:
    """Send a TRIM to the first disk in a real QEMU."""
    disk.write_bytes(DATA)
    blockdev = argv[argv.index("-blockdev") + 1].replace("direct=on", "direct=off").replace("=native", "=threads")
    trim = {"execute": "human-monitor-command", "arguments": {"command-line": 'qemu-io disk0 "discard 0 1M"'}}
    lines = "".join(f"{json.dumps(line)}\n" for line in ({"execute": "qmp_capabilities"}, trim, {"execute": "quit"}))
    qemu = ["qemu-system-x86_64", "-M", "none", "-nodefaults", "-display", "none", "-qmp", "stdio"]
    with subprocess.Popen([*qemu, "-blockdev", blockdev], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin and process.stdout
        process.stdin.write(lines.encode())
        process.stdin.flush()  # it stays open: QEMU drops the commands that are pending at its end
        assert b"discard 1048576/1048576 bytes" in process.stdout.read()
    return disk.read_bytes() != DATA


@pytest.mark.needs("qemu-system-x86_64")
@pytest.mark.parametrize(("resource", "trimmed"), [
    (NO, False),
    (f'handlers {{ split-brain "echo #1"; }} # a comment\n{NO}', False),
    (f"{NO} on node1 {{ volume 0 {{ {YES} }} }}", True),
    (f"{NO} on node1 {{ {YES} }}", True),
    (f"{NO} on node1 {{ volume 1 {{ {YES} }} }} on node2 {{ volume 0 {{ {YES} }} }}", False),
    (f"{NO} volume 0 {{ {YES} }}", False),  # drbdadm ignores it there
    (f"protocol C; # {NO}", True),
    (None, True),
])
def test_guests_trim_reaches_the_disk_only_if_the_drbd_resource_file_allows_it(
        node: FakeNode, resource: str | None, trimmed: bool) -> None:
    """A disk must return zeroes after a TRIM. Otherwise the two copies could differ."""
    prepare_start(node)
    assert is_trimmed(qemu_arguments(node, resource), node.base / "drbd11") == trimmed


def test_trim_setting_changes_nothing_else_in_the_qemu_command(node: FakeNode) -> None:
    prepare_start(node)
    before, after = qemu_arguments(node, ""), qemu_arguments(node, NO)
    assert before != after and before == [one.replace("discard=ignore", "discard=unmap") for one in after]


def test_qemu_bypasses_the_host_cache_and_drops_no_flush(node: FakeNode) -> None:
    """Otherwise a power loss could destroy a write that the guest has seen confirmed."""
    prepare_start(node)
    argv = qemu_arguments(node, None)
    options = dict(option.split("=", 1) for option in argv[argv.index("-blockdev") + 1].split(","))
    for layer in ("", "file."):
        assert (options[f"{layer}cache.direct"], options[f"{layer}cache.no-flush"]) == ("on", "off")
