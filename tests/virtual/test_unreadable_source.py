"""The way out of docs/trouble.md, if the source of a resync has an unreadable sector."""

import time

from tests.lab import virtual
from tests.virtual.conftest import SharedPair

SLOW = 300  # seconds
BLOCK = 700  # of 4 KiB


def test_guest_continues_and_the_resync_ends_once_the_sector_is_overwritten(shared: SharedPair) -> None:
    pair = shared.take(volumes=1)
    disk = pair.run("node1", "drbdadm sh-ll-dev web1/0", SLOW).stdout.strip()
    whole = pair.run("node1", f"dmsetup table {disk}", SLOW).stdout
    _, length, _, device, offset = whole.split()
    bad, rest = 8 * BLOCK, 8 * BLOCK + 8

    def load(table: str) -> None:
        pair.write("node1", "/run/table", table)
        pair.run("node1", f"dmsetup load {disk} /run/table && dmsetup resume {disk}", SLOW)

    load(f"0 {bad} linear {device} {offset}\n{bad} 8 error\n"
         f"{rest} {int(length) - rest} linear {device} {int(offset) + rest}\n")
    pair.run("node2", "drbdadm invalidate web1", SLOW)
    pair.run("node1", "until drbdadm dstate web1/0 | grep -x Diskless/Inconsistent; do sleep 1; done", SLOW)
    assert "[disk]" in pair.run("node1", "kc-status", SLOW, check=False).stdout
    load(whole)  # a real disk replaces the sector when it is written
    pair.run("node1", f"dd if=/dev/zero of={disk} bs=4096 count=1 oflag=direct seek={BLOCK}", SLOW)
    begun = time.monotonic()
    pair.run("node1", "kc-adjust web1", SLOW)
    pair.wait(lambda: pair.dots("web1").after(begun, "node1"), SLOW, "the guest writes")
    pair.wait(lambda: virtual.all_up_to_date(pair, "node1"), SLOW, "two good copies")
