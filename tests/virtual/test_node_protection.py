"""A node opens nothing inside a guest's disk, and does not sleep: with the real udev, mdadm, LVM and systemd."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.lab import package
from tests.lab.virtual import VirtualPair
from tests.released.offer import modules

pytestmark = pytest.mark.hours

TIMEOUT = 300.0  # seconds
RESOURCE = """resource web1 {
  volume 0 { device minor 10; disk /dev/vg0/web1; meta-disk internal; }
  on node1 { address 10.0.0.1:7790; }
  on node2 { address 10.0.0.2:7790; }
}
"""
RAID = "mdadm --create /dev/md9 --run --level=1 --force --raid-devices=1 {} && udevadm settle && mdadm --stop /dev/md9"
REACTIVATE = "udevadm settle && drbdadm down web1 && udevadm settle && vgchange -an && vgchange -ay && udevadm settle"


class RoomyPair(VirtualPair):
    disks = {"first": 32, "second": 32}


def run(pair: VirtualPair, command: str) -> str:
    return pair.run("node1", command, TIMEOUT).stdout


@pytest.fixture(scope="module")
def machine() -> Iterator[VirtualPair]:
    pair = RoomyPair(deb=package.deb(), more=["mdadm"])
    try:
        pair.power_off("node2")
        pair.booted("node1")
        pair.write("node1", "/etc/drbd.d/web1.res", RESOURCE)
        pair.write("node1", "/etc/drbd.d/global_common.conf", "global { usage-count no; }\n")
        run(pair, "vgcreate vg0 /dev/vdb /dev/vdc")
        yield pair
    finally:
        pair.close()


@pytest.fixture
def node(machine: VirtualPair) -> Iterator[VirtualPair]:
    """With an empty guest's disk, /dev/drbd10."""
    run(machine, "lvcreate --yes --size 8M --name web1 vg0 && drbdadm create-md --force web1 && drbdadm up web1"
                 " && drbdadm primary --force web1")
    yield machine
    run(machine, "udevadm settle; mdadm --stop --scan; drbdadm down web1; udevadm settle; mdadm --stop --scan;"
                 " lvremove --yes vg0")


def test_node_assembles_its_own_raid_but_not_that_of_a_guest(node: VirtualPair) -> None:
    run(node, f"lvcreate --yes --size 8M --name own vg0 && {RAID.format('/dev/vg0/own')}")
    run(node, f"{RAID.format('/dev/drbd10')} && udevadm settle && mdadm --stop --scan && {REACTIVATE}")
    assert run(node, "cat /sys/block/md*/slaves/*/dm/name").split() == ["vg0-own"]
    assert "UpToDate" in run(node, "drbdadm up web1 && drbdadm dstate web1")
    assert run(node, "for name in own web1; do /usr/lib/os-probes/05kisscluster /dev/vg0/$name; echo $?; done"
               ).split() == ["1", "0"]


def test_guests_label_does_not_replace_that_of_the_nodes_own_volume_while_its_disk_grows(node: VirtualPair) -> None:
    run(node, "lvcreate --yes --size 4M --name own vg0 && mkswap -L data /dev/vg0/own && mkswap -L data /dev/drbd10")
    run(node, "udevadm trigger --settle /dev/vg0/own")  # udev does not watch a volume while it handles its event
    for step in ("udevadm settle", "lvextend --size +4M vg0/web1 && udevadm trigger --settle /dev/vg0/web1"):
        run(node, step)
        assert run(node, "lsblk -dno NAME /dev/disk/by-label/data").split() == ["vg0-own"], step


def test_lvm_filter_keeps_out_drbd_although_the_owners_filter_accepts_everything(node: VirtualPair) -> None:
    assert "drbd10" in run(node, "pvcreate --yes /dev/drbd10 >&2 && pvs")
    files = {"lvm.conf": 'devices {\n global_filter = [ "a|.*|" ]\n}\n', "lvmlocal.conf": ""}
    for name, text in modules()["lvm_filter"].wanted(files).items():
        node.write("node1", f"/root/lvm/{name}", text)
    assert run(node, "LVM_SYSTEM_DIR=/root/lvm pvs --noheadings -o pv_name").split() == ["/dev/vdb", "/dev/vdc"]


def test_machine_may_sleep_with_the_package_but_not_once_the_target_was_started(machine: VirtualPair) -> None:
    ask = "busctl call org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager CanSuspend"
    assert '"yes"' in run(machine, f"systemctl unmask systemd-logind && systemctl start systemd-logind && {ask}")
    run(machine, "systemctl start kisscluster.target; systemctl stop kisscluster.target")
    machine.wait(lambda: '"yes"' not in run(machine, ask), 30, "logind refuses to suspend")
    assert '"yes"' in run(machine, f"dpkg --remove kisscluster >&2 && {ask}")
