"""A node's block devices, mounts and swap, as the kernel lists them."""

from pathlib import Path

from tests.cli.node import put

SWAPS = "Filename\tType\tSize\tUsed\tPriority"


class BlockDevices:
    """The system is on sda1. A guest's volume is in the group `my-vg`, on LUKS unless `encrypted` is false."""

    def __init__(self, root: Path, encrypted: bool = True) -> None:
        self.root, self.block = root, root / "sys/class/block"
        self.add("sda1")
        self.add("sdb")
        if encrypted:
            self.add("dm-0", "sdb", uuid="CRYPT-LUKS2-0123-guests", link="mapper/guests")
        self.physical = "dm-0" if encrypted else "sdb"
        self.add("dm-1", self.physical, name="my--vg-web1")
        self.add("drbd10", "dm-1")
        put(root / "proc/mounts", "/dev/sda1 / ext4 rw 0 0")
        self.swap()

    def add(self, device: str, *below: str, uuid: str = "LVM-0123", name: str = "", link: str = "") -> None:
        for path in ("", *below):
            (self.block / device / "slaves" / path).mkdir(parents=True, exist_ok=True)
        if device.startswith("dm-"):
            put(self.block / device / "dm/uuid", uuid)
            put(self.block / device / "dm/name", name)
        if link:
            (self.root / "dev" / link).parent.mkdir(parents=True, exist_ok=True)
            (self.root / "dev" / link).symlink_to(f"../{device}")

    def add_scratch_volume(self) -> str:
        self.add("dm-2", self.physical, link="my-vg/kc_scratch")
        return "/dev/my-vg/kc_scratch"

    def mount(self, source: str, folder: Path | str, kind: str = "ext4") -> None:
        with (self.root / "proc/mounts").open("a") as mounts:
            mounts.write(f"{source} {folder} {kind} rw 0 0\n")

    def swap(self, *areas: str) -> None:
        """Each is a path and its type."""
        put(self.root / "proc/swaps", "\n".join([SWAPS, *(f"{area} 1024 0 -2" for area in areas)]))
