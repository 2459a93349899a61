"""Shell commands that make images of disk.raw in the fixture `folder`."""

from __future__ import annotations

import random
import subprocess
from pathlib import Path

from tests.lab.host import Unavailable
from tests.unit.images.samples import MIB

RAW_DISK = bytes(510) + b"\x55\xaa" + random.Random(1).randbytes(MIB) + bytes(MIB) + b"end".ljust(MIB // 2 - 512, b".")
FLAT = "qemu-img convert -O vmdk -o subformat=monolithicFlat disk.raw shop.vmdk"
# As ESXi has it; qemu-img writes a descriptor of Workstation's kind
ESXI = f"""{FLAT}; sed -i 's/monolithicFlat/vmfs/; s/FLAT \\(".*"\\) 0/VMFS \\1/' shop.vmdk"""
SNAPSHOT = "qemu-img create -q -f vmdk -b shop.vmdk -F vmdk shop-000001.vmdk"
SECOND_SNAPSHOT = "qemu-img create -q -f vmdk -b shop-000001.vmdk -F vmdk shop-000002.vmdk"


def shell(folder: Path, line: str) -> None:
    done = subprocess.run(["sh", "-ec", line], cwd=folder, capture_output=True, text=True)
    if done.returncode == 127:
        raise Unavailable(f"{done.stderr.strip()}; type: make deps-test")
    assert done.returncode == 0, done.stderr
