"""The user and the tap devices of a guest's QEMU."""

from __future__ import annotations

from pathlib import Path

import pytest

from kisscluster.hypervisor import qemu
from kisscluster.hypervisor.hardware import Volumes, arguments
from tests.unit.hypervisor.machine import VM, assert_qemu_starts, needs_qemu


@needs_qemu
@pytest.mark.needs("root")
@pytest.mark.parametrize("cpus", [1, 8])
@pytest.mark.needs("bridges")
def test_qemu_opens_the_tap_devices_with_their_queues(cpus: int, tmp_path: Path) -> None:
    vm = VM._replace(hardware=4, cpus=cpus, bridge=("br0", "br0"), mac=(*VM.mac, "02:00:00:00:00:02"))
    argv = arguments(vm, str(tmp_path), ["web1.0", "web1.1"], Volumes([""]))
    made = "\n".join(["link add br0 type bridge", *qemu.taps(vm)])
    assert_qemu_starts(argv, "unshare", "--net", "sh", "-ec", f"echo '{made}' | ip -batch - && exec \"$@\"", "sh")


def test_each_guest_gets_a_user_id_of_its_own() -> None:
    """systemd's UIDS-GIDS lists 1879048192 to 2147483647 as unused."""
    users = {qemu.user(VM._replace(name=f"vm{index}")) for index in range(500)}
    assert len(users) == 500 and all(1879048192 <= int(user) <= 2147483647 for user in users)
    assert qemu.user(VM._replace(hardware=1)) == "_kisscluster-vm"
