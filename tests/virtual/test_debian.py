"""A Debian guest with UEFI, a TPM and a database runs under KVM on the kernel's DRBD."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

from tests.demo import real
from tests.lab import debian_guest, package, setup, virtual
from tests.lab.pair import NODES, wait
from tests.lab.say import say
from tests.lab.virtual import VirtualPair

LATE, LOOK = 900, 5  # seconds; the guest's processor is emulated twice over
GUEST = {"memory": 256, "disk": "scsi", "cpu": "x86-64-v2", "firmware": "uefi", "tpm": "yes", "stop_timeout": 300}
# QEMU's emulator aborts if a nested guest writes CR8 while an interrupt is pending. The UEFI firmware writes CR8 at the
# end of each timer interrupt, so the next one must be far away.
RARE_TIMER = "echo 1000000 > /sys/module/kvm/parameters/min_timer_period_us"
POOL, IMAGES = "/dev/vdd", {0: "/dev/vde", 1: "/dev/vdf"}
FIRMWARE_MIB = {100: 4, 101: 8}  # the volumes for its variables and its TPM


class Pair(VirtualPair):
    """Each node also has an empty disk, and both of the guest's images."""

    disks = {**VirtualPair.disks, "pool": 1024, "start": 0, "system": 0}

    def _make_disk(self, path: Path) -> None:
        images = dict(zip(("start", "system"), debian_guest.disks(), strict=True))
        if path.stem in images:
            shutil.copy(images[path.stem], path)
        else:
            super()._make_disk(path)


def create_guest(nodes: VirtualPair) -> None:
    """It takes the name, port and first minor of web1."""
    sizes = {number: (image.stat().st_size >> 20) + 4 for number, image in enumerate(debian_guest.disks())}
    lines, volumes = [RARE_TIMER, f"vgcreate vg1 {POOL}"], []
    for minor, (number, size) in enumerate({**sizes, **FIRMWARE_MIB}.items(), 10):
        lines.append(f"lvcreate --yes --size={size}m --name=web1.{number} vg1")
        volumes.append(f"volume {number} {{ device minor {minor}; disk /dev/vg1/web1.{number}; meta-disk internal; }}")
    for number, image in IMAGES.items():
        lines.append(f"dd if={image} of=/dev/vg1/web1.{number} bs=4M iflag=direct oflag=direct")
    nodes.both(" && ".join(lines), LATE)
    setup.write_config(nodes, {"web1": ""}, {**setup.KVM_GUESTS, **GUEST}, **real.settings(real.DEADTIME))
    resource = re.sub(r"volume 0 .*", "\n  ".join(volumes), setup.drbd_resource("web1", ""))
    for node in NODES:
        nodes.write(node, "/etc/drbd.d/web1.res", resource)
    virtual.mirror(nodes, {"web1": [*sizes, *FIRMWARE_MIB]})


def serial(nodes: VirtualPair, node: str) -> str:
    """What the guest has printed on that node."""
    return "".join((nodes.files(node, ["/run/serial.web1"], LATE) or {}).values())


def rows(nodes: VirtualPair, node: str) -> list[int]:
    return [int(row) for row in re.findall(r"^has (\d+)\r?\n", serial(nodes, node), re.M)]


def commits(nodes: VirtualPair, node: str) -> None:
    before = len(rows(nodes, node))

    def has_committed() -> bool:
        assert not nodes.files(node, ["/run/kisscluster/local/unready/web1"], LATE), "the guest cannot start"
        return len(rows(nodes, node)) > before + 2

    wait(has_committed, LATE * nodes.slowdown, f"the guest commits rows on {node}", LOOK)
    say(f"the guest commits rows on {node}")


def wait_until_ready(nodes: VirtualPair) -> None:
    """Each node could take over."""
    def is_ready(node: str) -> bool:
        return bool(nodes.files(node, ["/run/kisscluster/even/web1"], LATE)) and virtual.is_steady(nodes, node)

    wait(lambda: all(map(is_ready, NODES)), LATE * nodes.slowdown, "both nodes are ready", LOOK)


def test_it_boots_migrates_and_fails_over() -> None:
    with virtual.booted_pair(package.deb(), kind=Pair, slower=real.clock_factor()) as nodes:
        create_guest(nodes)
        nodes.both("systemctl enable --now kisscluster.target && sync", LATE)
        commits(nodes, "node1")
        first_boot = serial(nodes, "node1")
        variable = re.search(r"firmware keeps [\da-f-]{36}", first_boot)
        assert variable and "tpm 2" in first_boot and "finds ok 0" in first_boot
        nodes.run("node2", "kc-rehearse web1", LATE)
        wait_until_ready(nodes)

        nodes.run("node1", "kc-migrate web1", LATE)
        commits(nodes, "node2")
        assert "finds" not in serial(nodes, "node2"), "it has booted"
        wait_until_ready(nodes)

        committed = rows(nodes, "node2")[-1]
        nodes.run("node1", "rm /run/serial.web1")
        nodes.power_off("node2")
        commits(nodes, "node1")
        second_boot = serial(nodes, "node1")
        found = re.search(r"finds ok (\d+)", second_boot)
        assert found and int(found[1]) >= committed
        assert variable[0] in second_boot and "tpm 2" in second_boot
