"""Stock nodes boot with only the member that Linux has dropped from their RAID 1. udev and mdadm start that array."""

from __future__ import annotations

import contextlib

import pytest

from tests.lab import package, setup, stock_mirror, virtual
from tests.lab.pair import NODES, PRODUCTION, STORAGE, SWITCH, VMS, has_all_writes
from tests.lab.stock_disks import MEMBERS, PATIENCE, PairWithMembers
from tests.lab.stock_image import LAN_CARD, STORAGE_CARD

GOOD, DROPPED = MEMBERS
DISK = "/dev/disk/by-id/virtio-{}"
IDLE = virtual.SEVERAL - 1  # no guest writes to this volume, so a partial resync leaves it alone
INTERFACES = f"""\
auto lo br0 {STORAGE_CARD}
iface lo inet loopback
iface br0 inet static
    pre-up ip link add br0 type bridge stp_state 0 forward_delay 0 && ip link set {LAN_CARD} up master br0
    address {{}}/24
iface {STORAGE_CARD} inet static
    address {{}}/24
"""


def status(pair, node):
    shown = pair.run(node, "kc-status", PATIENCE, check=False).stdout
    print(shown, flush=True)
    return shown


def write_to_idle_volumes(pair, word):
    for vm in VMS:
        pair.run(pair.dots(vm).last().node, f"echo {word} | dd of=/dev/drbd/by-res/{vm}/{IDLE} bs=4k seek=100 "
                                            "conv=sync,fsync oflag=direct", PATIENCE)


def is_whole(pair, word=""):
    pair.wait_for_writes(*NODES)
    for node in NODES:
        pair.wait_until(node, f"test $(ls /run/kisscluster/even | wc -l) = {len(VMS)}")
    assert has_all_writes(pair)
    for disk in (setup.backing_disk(virtual.DISKS[vm], IDLE) for vm in VMS if word):
        assert pair.both(f"dd if={disk} bs=4k skip=100 count=1 iflag=direct | head -1", PATIENCE) == [f"{word}\n"] * 2
    print("confirmed writes:", {vm: pair.acknowledged(vm) for vm in VMS})


def drop_a_member(pair, node, word):
    """Only the other member gets that word."""
    write_to_idle_volumes(pair, "monday")
    pair.run(node, f"mdadm /dev/$(ls /sys/block | grep ^md) --fail {DISK.format(DROPPED)}", PATIENCE)
    pair.wait_until(node, "cd /run/kisscluster; test -e local/wrong/raid -a last/kc-housekeeping -nt local/wrong/raid")
    write_to_idle_volumes(pair, word)


def switch_off(pair, node):
    pair.run(node, "systemctl poweroff", PATIENCE, check=False)  # the agent may end before it answers
    pair.wait(lambda: not pair.is_on(node), PATIENCE, "the shutdown")


def boot(pair, node, member):
    pair.plugged[node] = {member}
    pair.power_on(node)


def is_refused(pair, node):
    pair.wait_until(node, f"test $(cat /run/kisscluster/local/missing/* | grep -c stale) = {len(VMS)} || "
                          "grep ds: /proc/drbd")
    print(pair.run(node, "cat /proc/mdstat /var/lib/kisscluster/raid/*", PATIENCE, check=False).stdout)
    assert "ds:" not in pair.run(node, "cat /proc/drbd", PATIENCE, check=False).stdout
    for one in NODES:
        pair.wait_until(one, f"kc-status | grep 'its disk on {node} has old data'")
        assert "the right disk" in (shown := status(pair, one)) and "kc-adjust --discard-stale web1" in shown


def installation(pair):
    """By hand, because the playbook takes emulated nodes a long time."""
    deb, members = package.deb(), " ".join(map(DISK.format, MEMBERS))
    pair.servers.append(stock_mirror.serve_folder(pair.net, 81, pair.directory / "package.log", deb.parent))
    pair.both(f"wget -q http://{SWITCH}:81/{deb.name} && apt-get install -y --no-install-recommends ./{deb.name} && "
              f"ifdown {LAN_CARD}", PATIENCE)
    for node in NODES:
        pair.write(node, "/etc/network/interfaces", INTERFACES.format(PRODUCTION[node], STORAGE[node]))
        pair.plug(node)
    setup.write_config(pair, {}, **setup.SLOW)
    pair.both(f"ifup -a && udevadm wait {members} && mdadm --create /dev/md0 --run --level=1 --raid-devices=2 "
              f"--bitmap=internal {members} && /usr/share/mdadm/mkconf > /etc/mdadm/mdadm.conf && "
              "vgcreate vg0 /dev/md0 && systemctl enable --now kisscluster.target", PATIENCE)
    pair.add_guests()
    is_whole(pair)


def good_member_dies_in_a_power_cut(pair):
    assert pair.dots("web1").last().node == "node1"
    drop_a_member(pair, "node1", "friday")
    pair.both("sync", PATIENCE)  # the test's own files
    pair.power_off(*NODES)
    pair.switch_on("node2")
    boot(pair, "node1", DROPPED)
    pair.booted("node2")
    is_refused(pair, "node1")
    for vm in VMS:
        pair.wait_until("node1", f"grep -E ' (Consistent|UpToDate)/' /run/kisscluster/peer/drbd/{vm}")
        pair.run("node1", f"kc-adjust --timeout 300 --discard-stale {vm}", PATIENCE)
    is_whole(pair, "friday")


def wrong_disk_is_pulled(pair):
    drop_a_member(pair, "node2", "sunday")
    switch_off(pair, "node2")
    boot(pair, "node2", DROPPED)
    is_refused(pair, "node2")
    pair.wait_for_writes("node1")


def raid_without_its_stale_member_starts_by_itself(pair):
    pair.power_off("node2")
    boot(pair, "node2", GOOD)
    is_whole(pair, "sunday")
    assert "old data" not in status(pair, "node2")


ACTS = (installation, good_member_dies_in_a_power_cut, wrong_disk_is_pulled,
        raid_without_its_stale_member_starts_by_itself)


@pytest.mark.hours
def test_raid_that_starts_from_its_dropped_member_loses_no_write() -> None:
    with contextlib.closing(PairWithMembers(max(2, virtual.clock_factor()))) as pair:
        pair.play(ACTS)
