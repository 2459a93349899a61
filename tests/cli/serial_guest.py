"""The sockets and the QEMU command line of a small guest, for kc-monitor, kc-console and kc-vm-start."""

from pathlib import Path

from kisscluster.base.config import Vm
from kisscluster.hypervisor import qemu
from kisscluster.hypervisor.hardware import Volumes
from tests.cli.node import FakeNode

VM = Vm("web1", "node1", 32, 1, (), (), 50, 120.0, "virtio", "tcg", "", "utc", "")
TIMEOUT = 60.0  # seconds, on a slow machine


def vm_folder(node: FakeNode) -> Path:
    path = node.run / "vm/web1"
    path.mkdir(parents=True, exist_ok=True)
    return path


def qemu_command(node: FakeNode, vm: Vm, disk: Path) -> list[str]:
    """QEMU's command line, adapted to any user and any file system."""
    command = qemu.command(vm, str(node.run), Volumes([str(disk)]))
    return [word.replace("cache.direct=on", "cache.direct=off").replace("aio=native", "aio=threads")
            for word in command[command.index("--") + 1 :]]
