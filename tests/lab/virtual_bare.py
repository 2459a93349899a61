"""Two virtual machines without KISScluster: ssh, Python, one address, an empty disk."""

from __future__ import annotations

from pathlib import Path

from tests.lab.pair import NODES, PRODUCTION
from tests.lab.virtual import VirtualPair
from tests.lab.virtual_image import bare_disk

POOL = 256  # MiB
REACHABLE = (
    "ip link set eth0 up && ip address add {address}/24 dev eth0 && "
    "ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key && "
    "systemctl stop ssh.service && systemctl reset-failed ssh.service && systemctl start ssh.service"
)


class BarePair(VirtualPair):
    """Their disk for guests is /dev/vdb, their networks eth0 and eth1."""

    disks = {"pool": POOL}
    boot_seconds = 600.0

    def __init__(self, slower: int = 1) -> None:
        super().__init__(slower=slower)
        try:
            for node in NODES:
                self.booted(node)
                self.run(node, REACHABLE.format(address=PRODUCTION[node]), timeout=120)
        except BaseException:
            self.close()
            raise

    def _root(self, node: str, deb: Path | None) -> Path:
        return bare_disk(self.base)

    def new_disk(self, node: str) -> None:
        """Switch the node off, replace its disk for guests by an empty one, and boot it."""
        self.power_off(node)
        self._make_disk(self.directory / node / "pool.raw")
        self.power_on(node)
        self.booted_without_volumes(node, self.boot_seconds)
