"""The source misses the end of a resync if the guest overwrites the last old block, and the target's disk is faster."""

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


def test_both_nodes_report_a_resync_that_ends_only_on_its_target_and_the_suggested_command_ends_it(shared):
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
