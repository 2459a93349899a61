"""One or two virtual machines as Debian's installer leaves them. They boot by their own GRUB."""

from __future__ import annotations

import subprocess
from collections.abc import Sequence
from pathlib import Path

from tests.lab import stock_image, stock_mirror
from tests.lab.pair import NODES
from tests.lab.virtual import VirtualPair
from tests.lab.virtual_node import accelerator, machine

MEMORY = 1536
POOL = "/dev/disk/by-id/virtio-pool"


class StockPair(VirtualPair):
    """Each node has its address on stock_image.LAN_CARD, an unused second card, and the empty disk POOL."""

    disks = {"pool": 8192}
    boot_seconds = 600.0

    def __init__(self, release: int = 13, nodes: Sequence[str] = NODES, more: Sequence[str] = (), slower: int = 1
                 ) -> None:
        """`more`: packages that are installed beforehand, such as stock_mirror.ON_NODES."""
        self.nodes = nodes
        self.images = {node: stock_image.system_disk(release, node, more) for node in nodes}
        self.servers: list[subprocess.Popen[bytes]] = []
        packages = stock_mirror.packages(release)
        super().__init__(slower=slower)
        try:
            self.servers.append(stock_mirror.serve_folder(self.net, 80, self.directory / "mirror.log", packages))
            for node in nodes:
                self.booted(node)
            self.both("apt-get update", self.boot_seconds)  # the installer leaves the mirror's lists
        except BaseException:
            self.close()
            raise

    def _root(self, node: str, deb: Path | None) -> Path:
        return self.images[node]

    def _machine(self, node: str) -> list[str]:
        # Debian's GRUB needs a graphics card. Its slot leaves the names of the network cards alone.
        return [*machine(accelerator(self.base), MEMORY), "-device", "VGA,addr=10"]

    def reboot(self, *nodes: str) -> None:
        """Reboot these nodes at the same time, and wait until they have booted."""
        before = {node: self.boots(node) for node in nodes}
        for node in nodes:
            self.run(node, "systemctl reboot", self.boot_seconds, check=False)  # the agent may end before it answers
        self.wait(lambda: all(self.boots(node) > before[node] for node in nodes), self.boot_seconds, "the shutdown")
        for node in nodes:
            self.booted(node)

    def close(self) -> None:
        for server in self.servers:
            server.kill()
            server.wait()
        super().close()
