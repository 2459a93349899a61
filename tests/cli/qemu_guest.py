"""A real QEMU on a FakeNode. The test plays its guest, and writes through the guest's devices."""

import os
import subprocess
from pathlib import Path
from typing import IO, Any

from kisscluster.base.config import load, load_vm
from kisscluster.base.exits import Failure
from kisscluster.hypervisor import qemu
from kisscluster.hypervisor.hardware import Volumes, arguments
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.node import FakeNode, until
from tests.lab.host import require

MIB = 1 << 20
SIZES = (64 * MIB - 36864, 8 * MIB + 512)  # DRBD's metadata leaves sizes that are no whole clusters
# Boot sectors that read the disk through the BIOS: all the time, or at each of the timer's 18 ticks a second
READ_NONSTOP = bytes.fromhex("31c08ed88ec0b84002bb0080b90200ba8000cd13ebf0").ljust(510, b"\0") + b"\x55\xaa"
READ_SLOWLY = bytes.fromhex("31c08ed88ec0b84002bb0080b90200ba8000cd13fbf4ebee").ljust(510, b"\0") + b"\x55\xaa"
HALT = bytes.fromhex("faf4").ljust(510, b"\0") + b"\x55\xaa"  # a guest that takes no processor


class Guest:
    """web1 with two disks."""

    sizes: tuple[int, ...] = SIZES
    boot_sector = READ_SLOWLY
    more: tuple[str, ...] = ()  # arguments of its QEMU

    def __init__(self, node: FakeNode) -> None:
        require("qemu-system-x86_64", "qemu-img")
        self.node, self.where = node, Path(qemu.folder(str(node.run), "web1"))
        self.where.mkdir(parents=True)
        (node.base / "bin/setpriv").unlink()  # use the real one
        file = node.etc / "vm/web1.conf"
        file.write_text(file.read_text() + "accel = tcg\nhardware = 3\nmac = 52:54:00:12:34:56\n")
        self.disks = [node.base / f"disk{number}" for number in range(len(self.sizes))]
        for disk, size in zip(self.disks, self.sizes, strict=True):
            with open(disk, "wb") as stream:
                self.fill(stream, size)
        os.environ["KC_NODE"] = "node1"
        vm = load_vm(load(str(node.etc / "kisscluster.conf"), mine="node1"), "web1")._replace(bridge=(), mac=())
        self.vm = vm._replace(hardware=2)  # for the QEMU of Debian 12, too
        self.start()
        node.facts({"local/running/web1": ""})

    def fill(self, disk: IO[bytes], size: int) -> None:
        disk.write(self.boot_sector)
        disk.truncate(size)

    def start(self, keeper: str = "") -> None:
        argv = arguments(self.vm, str(self.where), [], Volumes([str(disk) for disk in self.disks], snap_to=keeper))
        self.process = subprocess.Popen(["qemu-system-x86_64", *map(self.adapt_argument, argv), *self.more])
        until(lambda: self.process.poll() is not None or listens(self.where / "qmp"))

    def adapt_argument(self, argument: str) -> str:
        """Subclasses can change each of QEMU's arguments."""
        return argument

    def ask(self, command: str, **arguments: object) -> Any:
        with Qmp(f"{self.where}/qmp", 30) as qmp:
            return qmp.request(command, arguments)

    def io(self, number: int, request: str) -> str:
        device = next(block["qdev"] for block in self.ask("query-block")
                      if block.get("inserted", {}).get("node-name", "").endswith(str(number)))
        line = f'qemu-io -d {device} "{request}"'
        return str(self.ask("human-monitor-command", **{"command-line": line}))

    def running(self) -> bool:
        return bool(self.ask("query-status")["status"] == "running")

    def is_unharmed(self) -> bool:
        """The guest runs and writes to its own disks, and its QEMU holds nothing of a backup."""
        self.io(0, "write -P 77 62M 64k")
        with open(self.disks[0], "rb") as stream:
            stream.seek(62 * MIB)
            written = stream.read(4) == bytes([77] * 4)
        nodes = {node["node-name"] for node in self.ask("query-named-block-nodes")}
        ours = [name for name in nodes if name.startswith("kc-")]
        left = ours or self.ask("query-fdsets") or self.ask("query-jobs")
        return written and not left and self.running()


class BusyGuest(Guest):
    """It almost always has a request in flight, and takes a whole processor."""

    boot_sector = READ_NONSTOP


class HaltedGuest(Guest):
    """For tests of the store. Its BIOS halts at once: emulating the real one costs as much as a backup."""

    def start(self, keeper: str = "") -> None:
        bios = self.node.base / "bios"
        bios.write_bytes(b"\xf4" * (64 << 10))
        self.more = ("-bios", str(bios))
        super().start(keeper)


def start_backup(node: FakeNode, *arguments: str, out: int | IO[bytes] = subprocess.PIPE) -> subprocess.Popen[str]:
    return subprocess.Popen(node.argv("kc-backup", "web1", *arguments), env=node.environment(), text=True,
                            stdout=out, stderr=subprocess.PIPE)


def listens(path: Path) -> bool:
    try:
        with Qmp(str(path), 10):
            return True
    except Failure:
        return False


def is_copying(guest: Guest) -> bool:
    jobs = guest.ask("query-jobs")
    return any(job["status"] == "running" and job["current-progress"] for job in jobs)


def bytes_in_image(image: Path, offset: int, size: int) -> set[int]:
    raw = image.with_suffix(".content")
    subprocess.run(["qemu-img", "convert", "-O", "raw", image, raw], check=True)
    with open(raw, "rb") as stream:
        stream.seek(offset)
        return set(stream.read(size))


def children(pid: int) -> list[int]:
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
