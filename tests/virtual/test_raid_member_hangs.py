"""One SCSI disk of a RAID 1 stops answering, below the kernel's DRBD and LVM."""

from __future__ import annotations

import time

from tests.lab import package, setup, virtual
from tests.lab.virtual import VirtualPair

SCSI = "/sys/bus/pseudo/drivers/scsi_debug"
HANG_TIMEOUT = 60  # seconds; Linux needs only three more than the default, which a slow node could miss
ONTO_RAID = """set -e
dd if=/dev/vg0/web1 of=/run/web1 bs=1M; lvremove --yes vg0/web1; vgreduce vg0 /dev/vdb; pvremove /dev/vdb
modprobe -a sd_mod raid1; modprobe scsi_debug dev_size_mb=16 delay=0; until test -b /dev/sda; do sleep 1; done
mdadm --create /dev/md1 --run --level=1 --raid-devices=2 --assume-clean --bitmap=none /dev/vdb /dev/sda
vgextend --yes vg0 /dev/md1; lvcreate --yes --addtag=kisscluster --size=4m --name=web1 vg0 /dev/md1
dd if=/run/web1 of=/dev/vg0/web1 bs=1M conv=fsync
"""


def status(pair: VirtualPair) -> str:
    return pair.run("node2", "sleep 3; kc-status", 60, check=False).stdout  # constant polling would stall the node


def test_guest_continues_on_its_node_once_linux_has_dropped_the_disk() -> None:
    with virtual.booted_pair(package.deb(), ["mdadm"], slower=2) as pair:
        pair.run("node1", ONTO_RAID, virtual.BOOT)
        virtual.write_config(pair, **setup.SLOW, hang_timeout=HANG_TIMEOUT, deadtime=12, interval=2)
        virtual.mirror(pair)
        virtual.start(pair)
        pair.wait(lambda: virtual.settled(pair), 120, "the pair has settled")

        pair.run("node1", f"echo 4 > {SCSI}/opts && echo 1 > {SCSI}/every_nth")
        began, dots = time.monotonic(), pair.dots("web1")
        overdue = began + HANG_TIMEOUT * pair.slower
        pair.wait(lambda: "[hung]" in status(pair), 180, "node2 reports the disk")
        pair.wait(lambda: time.monotonic() > overdue, 2 * HANG_TIMEOUT, "hang_timeout has ended")
        shown = status(pair)
        pair.wait(lambda: dots.after(overdue), 600, "web1 writes again")
        print(f"{shown}web1 wrote again after {(time.monotonic() - began) / pair.slower:.0f} s")

        assert pair.boots("node1") == 1 and not dots.after(began, "node2")
        assert "sda" in shown and "Linux may still drop that disk" in shown
        pair.wait(lambda: "software RAID is degraded" in status(pair), 180, "node2 reports the RAID")
