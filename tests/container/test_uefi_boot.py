"""How often the containers' OVMF writes to its volume in one boot. A loop device counts in place of DRBD."""

from __future__ import annotations

import os
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from kisscluster.hypervisor import hardware
from tests.cli.serial_guest import VM
from tests.lab import container_root
from tests.lab.pair import wait

LIMIT = 500
FIRST, END = 0x64, 0x40000  # the room for variables in the store
DELETED = struct.pack("<HBxI28xII16s", 0x55AA, 0x3C, 7, 4, 192, b"x" * 16) + b"A\0\0\0" + bytes(192)  # a variable
NEARLY_FULL = (END - FIRST - 2000) // len(DELETED)


@contextmanager
def loop_device(file: Path) -> Iterator[Path]:
    if not os.path.exists("/dev/loop-control"):
        pytest.skip("this machine has no loop devices")
    device = subprocess.check_output(["/sbin/losetup", "--find", "--show", file], text=True).strip()
    with open(device, "rb"):
        subprocess.run(["/sbin/losetup", "--detach", device], check=True)  # as soon as it is closed
        yield Path(device)


def writes(device: Path) -> int:
    return int(Path("/sys/block", device.name, "stat").read_text().split()[4])


@pytest.mark.hours
@pytest.mark.parametrize("deleted", [0, NEARLY_FULL], ids=["empty", "full"])
def test_uefi_boot_writes_fewer_than_500_times_to_its_volume(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch, deleted: int) -> None:
    monkeypatch.setattr(hardware, "FIRMWARE", f"{container_root.layers(None)[0]}{hardware.FIRMWARE}")
    store, console = tmp_path / "store", tmp_path / "console"
    data = bytearray(Path(f"{hardware.FIRMWARE}VARS_4M.fd").read_bytes())
    data[FIRST : FIRST + deleted * len(DELETED)] = deleted * DELETED
    store.write_bytes(data)
    console.touch()
    vm = VM._replace(memory=256, hardware=9, firmware="uefi", disk="scsi")
    with loop_device(store) as device:
        before = writes(device)
        words = hardware.arguments(vm, ".", [], hardware.Volumes([""], str(device)), str(console))
        with subprocess.Popen(["qemu-system-x86_64", *words], cwd=tmp_path) as qemu:
            try:
                wait(lambda: b"BdsDxe" in console.read_bytes() or writes(device) - before >= LIMIT or qemu.poll(),
                     900, "the firmware looks for a loader", 1)
            finally:
                qemu.terminate()
        count, saved = writes(device) - before, store.read_bytes()[:END]
    print(f"{count} writes")
    assert 0 < count < LIMIT
    assert "BootOrder".encode("utf-16-le") in saved and DELETED not in saved
