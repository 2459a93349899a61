"""Stock nodes use their disks when udev shows them: encrypted ones, a RAID without a member, and late ones."""

from __future__ import annotations

import contextlib
import shlex

import pytest

from tests.lab import healthy_pair, virtual
from tests.lab.manual_steps import section, steps
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, has_all_writes
from tests.lab.stock import POOL
from tests.lab.stock_desk import Desk
from tests.lab.stock_disks import MEMBERS, PATIENCE, PairWithMembers

LUKS, RAID = "/dev/mapper/guests", "/dev/md0"
IS_MISSING = "kc-status | grep -q 'its disk.* is missing'"
CHECKS = "while sleep 2; do kc-check | head -1; done > /run/checks"


def with_passphrase(heading):
    (step,) = steps(section("encryption", heading))
    assert step.where == list(NODES)
    return " && ".join(f"echo secret words | {line}" for line in step.lines).replace("/dev/disk/by-id/EMPTY_DISK", POOL)


def is_whole(pair):
    """The earlier power cuts do not count as failures of a node."""
    pair.wait_for_writes(*NODES)
    for node in NODES:
        pair.run(node, f"{healthy_pair.FORGET}; true", PATIENCE)
    for node in NODES:
        pair.wait_until(node, f"test $(ls /run/kisscluster/even | wc -l) = {len(VMS)} && kc-status -q")
    assert has_all_writes(pair)
    print("confirmed writes:", {vm: pair.acknowledged(vm) for vm in VMS})


def power_cut(pair, *members):
    """Both nodes return with these disks."""
    pair.both("sync", PATIENCE)  # the test's own files
    pair.power_off(*NODES)
    for node in NODES:
        pair.plugged[node] = set(members)
        pair.switch_on(node)
    for node in NODES:
        pair.booted(node)


def has_missed_its_disks(pair):
    for log in pair.both("journalctl -b -t kc-adjust -o short-monotonic", PATIENCE):
        print(log)
        assert log.count("is missing") == log.count("has appeared") == len(VMS)


def installation(pair, desk):
    pair.both(with_passphrase("The installation"), PATIENCE)
    for heading in ("The collection", "The inventory"):
        desk.type(steps(section("install", heading))[0].script)
    desk.type(f"sed -i s,{POOL},{LUKS}, pair.yml")
    desk.type(steps(section("install", "The installation"))[0].script)
    (scratch,) = steps(section("encryption", "The scratch folder"))
    pair.both(shlex.join(["sh", "-ec", scratch.script.replace("20G", "64M")]), PATIENCE)


def guests(pair, desk):
    pair.add_guests()
    is_whole(pair)


def one_node_is_unlocked_ten_minutes_after_the_other(pair, desk):
    power_cut(pair)
    for node in NODES:
        pair.wait_until(node, IS_MISSING)
    pair.run("node1", with_passphrase("Unlock by hand"), PATIENCE)
    unlocked = pair.uptime("node1")
    pair.let_pass("node1", unlocked + 600 - pair.uptime("node1"))
    for node in NODES:
        status = pair.run(node, "kc-status", PATIENCE, check=False).stdout
        print(status)
        assert "is missing" in status and "failed" not in status
        assert ("may have the last writes" in status) == (node == "node1")
    pair.run("node2", with_passphrase("Unlock by hand"), PATIENCE)
    is_whole(pair)
    has_missed_its_disks(pair)


def playbook_accepts_its_own_volume_group(pair, desk):
    desk.type(steps(section("install", "The installation"))[0].script + " --check")


def guests_move_to_a_raid(pair, desk):
    members = " ".join(f"/dev/disk/by-id/virtio-{name}" for name in MEMBERS)
    (recipe,) = steps(section("replace", "Move the volumes"))
    script = recipe.script.replace("/dev/disk/by-id/OLD_DISK", LUKS).replace("/dev/disk/by-id/NEW_DISK", RAID)
    places, boots = {vm: pair.dots(vm).last().node for vm in VMS}, [pair.boots(node) for node in NODES]
    for vm, node in places.items():
        mark(pair, node, vm)
    pair.both(f"systemd-run --unit=checks sh -c '{CHECKS}'", PATIENCE)
    for node in NODES:
        pair.plug(node)
        pair.wait_until(node, f"ls {members}")
        before = {vm: pair.acknowledged(vm) for vm in VMS}
        print(pair.run(node, f"mdadm --create {RAID} --run --level=1 --raid-devices=2 {members} && /usr/share/mdadm/"
                             f"mkconf > /etc/mdadm/mdadm.conf && sh -ec {shlex.quote(script)}", PATIENCE).stdout)
        assert all(pair.acknowledged(vm) > before[vm] for vm in VMS)
    is_whole(pair)
    for checks in pair.both("systemctl stop checks; cat /run/checks", PATIENCE):
        print(checks)
        assert "OK" in checks and "CRITICAL" not in checks
    assert all(marked(pair, node, vm) for vm, node in places.items()) and boots == list(map(pair.boots, NODES))
    desk.type(f"sed -i s,{LUKS},{RAID}, pair.yml")
    desk.type(steps(section("replace", "Update the inventory"))[0].script)


def disks_are_plugged_in_a_minute_late(pair, desk):
    power_cut(pair)
    pair.let_pass("node1", 60)
    for node in NODES:
        pair.wait_until(node, IS_MISSING)
    for node in NODES:
        pair.plug(node)
    is_whole(pair)
    has_missed_its_disks(pair)


def reboot_moves_the_guests_before_debian_stops_their_disks(pair, desk):
    """The other laboratories mask blk-availability."""
    node = pair.dots("web1").last().node
    mark(pair, node, "web1")
    pair.reboot(node)
    is_whole(pair)
    assert marked(pair, pair.dots("web1").last().node, "web1")


def raid_has_lost_a_member(pair, desk):
    power_cut(pair, "left")
    pair.wait_for_writes(*NODES)
    for node in NODES:
        pair.wait_until(node, f"test $(ls /run/kisscluster/even | wc -l) = {len(VMS)} && "
                              "test $(kc-status | grep ^! | grep -vc '.raid.$') = 0")
        assert "degraded" in pair.run(node, "kc-status", PATIENCE, check=False).stdout
    assert has_all_writes(pair)
    has_missed_its_disks(pair)


ACTS = (installation, guests, one_node_is_unlocked_ten_minutes_after_the_other, playbook_accepts_its_own_volume_group,
        guests_move_to_a_raid, disks_are_plugged_in_a_minute_late,
        reboot_moves_the_guests_before_debian_stops_their_disks, raid_has_lost_a_member)


@pytest.mark.hours
def test_guests_return_mirrored_after_each_power_cut() -> None:
    with contextlib.closing(PairWithMembers(max(2, virtual.clock_factor()))) as pair:
        pair.play(ACTS, Desk(pair, pair.directory / "desk"))
