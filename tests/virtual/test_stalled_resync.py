"""Races in DRBD that keep a resync from its start or from its end. A slow disk makes them certain."""

import pytest

from tests.lab import setup, virtual
from tests.lab.long_resync import Site

pytestmark = pytest.mark.hours
IDLE = virtual.SEVERAL - 1
VOLUME = f"/dev/drbd/by-res/web1/{IDLE}"
WRITE = f"dd if=/dev/urandom of={VOLUME} oflag=direct status=none"
DISK = setup.backing_disk(virtual.DISKS["web1"], IDLE)
SLOW_FIRST_BLOCK = f"""set -e; modprobe dm-delay; set -- $(dmsetup table {DISK})
printf '%s\\n' "0 8 delay $4 $5 0 $4 $5 3000" "8 $(($2 - 8)) linear $4 $(($5 + 8))" | dmsetup load {DISK}
dmsetup resume --noudevsync {DISK}"""
SLOW_READS = f"""set -e; modprobe dm-delay; dmsetup table {DISK} > /run/fast; set -- $(cat /run/fast)
dmsetup load {DISK} --table "0 $2 delay $4 $5 8000 $4 $5 0"; dmsetup resume --noudevsync {DISK}"""
FAST_READS = f"dmsetup load {DISK} /run/fast && dmsetup resume --noudevsync {DISK}"


def test_both_nodes_report_a_resync_that_ends_only_on_its_target_and_the_suggested_command_ends_it(shared):
    """The guest overwrites the last old block, and the target's disk is faster."""
    site, shared.spoiled = Site(shared.take()), True
    site.type("node1", SLOW_FIRST_BLOCK)
    blocks = int(site.type("node1", f"blockdev --getsize64 {VOLUME}")) // 4096
    site.type("node2", f"drbdadm disk-options --c-plan-ahead=0 --resync-rate=1k web1/{IDLE}")
    site.type("node2", f"drbdadm invalidate web1/{IDLE}")
    site.until("node2", "grep -q SyncTarget /proc/drbd")
    site.type("node1", f"{WRITE} bs=4k seek=1 count={blocks - 1}")
    site.type("node1", f"{WRITE} bs=4k count=1")
    site.until("node2", "kc-status | grep -F 'node1 has missed the end of the resync'")
    assert "[resync]" in site.type("node1", "kc-status", 1)
    site.type("node2", site.type("node2", "kc-status", 1).splitlines()[-1])
    site.is_whole()


def test_disk_that_is_attached_while_the_peer_connects_is_reported_and_the_manuals_commands_resync_it(shared):
    site, shared.spoiled = Site(shared.take()), True
    site.type("node1", "kc-maintenance on")
    site.type("node2", "drbdadm detach web1")
    site.type("node1", f"drbdadm disconnect web1 && {WRITE} bs=4k count=9")
    site.type("node2", SLOW_READS)
    site.type("node2", f"systemd-run --quiet drbdadm attach web1/{IDLE}")
    site.until("node2", "grep -q ds:Attaching /proc/drbd")
    site.type("node1", "drbdadm connect web1")
    site.until("node1", "grep -q cs:WFBitMapS /proc/drbd")
    site.type("node2", f"{FAST_READS} && drbdadm attach web1/0 web1/1")
    site.type("node1", "kc-maintenance off")
    site.until("node2", "kc-status | grep -F 'the copy on node2 is Negotiating, and no resync starts'")
    assert "[resync]" in site.type("node1", "kc-status", 1)
    site.type("node2", "drbdadm detach web1 && kc-adjust web1")
    site.is_whole()
