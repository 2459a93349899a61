"""kc-compare compares and repairs the copies of a running guest's disk, on the real DRBD."""

from __future__ import annotations

import time

import pytest

from tests.lab import virtual
from tests.lab.pair import NODES, other
from tests.lab.virtual import VirtualPair
from tests.virtual.conftest import SharedPair

SLOW = 200.0  # seconds: under tcg a disk of 4 MiB takes 30 of them
FAILOVER_TIME = 60.0  # seconds under tcg, on a busy machine; it takes 20
DEAD = 3.0  # seconds until a peer counts as dead; until then web1 writes nothing
DISK, PLACE = virtual.DISKS["web1"], 100  # web1's backing volume, and the first block that is corrupted
START_SSH = "systemctl start ssh.service"


def copies(pair: VirtualPair) -> list[str]:
    """A checksum of those blocks on each node."""
    return pair.both(f"dd if={DISK} bs=4k skip={PLACE} count=3 iflag=direct status=none | md5sum")


@pytest.mark.hours
def test_kc_compare_finds_a_corrupted_disk_copy_and_repairs_it_from_the_one_in_use(shared: SharedPair) -> None:
    pair = shared.take(volumes=1)
    shared.spoiled = True
    pair.both(START_SSH)
    pair.run("node1", "kc-compare --share 100 web1", SLOW)  # a difference in the first one would count as old data
    dots, began, good = pair.dots("web1"), time.monotonic(), copies(pair)[0]
    pair.run("node2", f"dd if=/dev/urandom of={DISK} bs=4k seek={PLACE} count=3 oflag=direct")
    assert copies(pair)[1] != good
    done = pair.run("node1", "kc-compare --share 100 web1", SLOW, check=False)
    assert (done.returncode, done.stdout) == (1, "vm=web1 same=no differing=3\n"), done.stderr
    for node in NODES:
        assert "kc-compare --mend web1" in pair.run(node, "kc-status", SLOW, check=False).stdout
    found = time.monotonic()
    pair.run("node1", "kc-compare --mend web1", SLOW)
    print(f"found in {found - began:.0f} s, mended in {time.monotonic() - found:.0f} s")
    assert copies(pair) == [good, good]
    assert pair.run("node1", "kc-compare --share 100 web1", SLOW).stdout == "vm=web1 same=yes differing=0\n"
    assert pair.both("drbdsetup show web1 | grep -c verify-alg || true") == ["0\n", "0\n"]
    assert dots.longest_pause(began) < 5 * pair.slower, "the guest writes all the time"


@pytest.mark.parametrize("dies", NODES)
def test_guest_runs_on_the_survivor_and_is_mirrored_again_after_a_node_dies_during_kc_compare(
        shared: SharedPair, dies: str) -> None:
    """The nodes connect again afterwards, even if only one had set the verify algorithm."""
    pair = shared.take(volumes=1)
    shared.spoiled = True
    pair.both(START_SSH)
    pair.run("node1", "systemd-run --unit compared --property RemainAfterExit=yes kc-compare --share 100 web1")
    pair.wait(lambda: "VerifyS" in pair.read("node1", "/proc/drbd"), SLOW, "the copies are being compared")
    pair.power_off(dies)
    lost, stays = time.monotonic(), other(dies)
    pair.wait(lambda: pair.dots("web1").after(lost + DEAD, stays), FAILOVER_TIME * pair.slower,
              f"web1 continues on {stays}")
    print(f"{dies} died: web1 stood still for {pair.dots('web1').longest_pause(lost - 1):.1f} s")
    pair.power_on(dies)
    pair.run(dies, START_SSH)
    pair.wait(lambda: all(virtual.all_up_to_date(pair, node) for node in NODES), SLOW, "the copies are the same again")
    if dies != "node1":  # it has not waited for the dead node
        assert pair.run("node1", "systemctl show --value --property ExecMainStatus compared").stdout == "75\n"
    assert pair.both("drbdsetup show web1 | grep -c verify-alg || true") == ["0\n", "0\n"]


ALONE = 30  # seconds
READER = """\
import mmap, os, random, sys, time
disk = os.open("/dev/drbd/by-res/web1/0", os.O_RDONLY | os.O_DIRECT)
blocks, room, reads, begun = os.lseek(disk, 0, os.SEEK_END) >> 12, mmap.mmap(-1, 4096), 0, time.monotonic()
while os.path.exists("/run/go"):
    reads += bool(os.preadv(disk, [room], random.randrange(blocks) << 12))
print(reads / (time.monotonic() - begun))
"""


def test_guest_keeps_a_quarter_of_its_read_rate_while_its_disk_copies_are_compared(shared: SharedPair) -> None:
    """This comparison runs without the rests that usually take nine tenths of its time."""
    pair = shared.take(volumes=1)
    shared.spoiled = True
    pair.both(START_SSH)
    pair.write("node1", "/root/reader.py", READER)

    def reads(command: str) -> float:
        """Reads per second while that command runs."""
        beside = "touch /run/go; python3 /root/reader.py > /run/reads & "
        return float(pair.run("node1", f"{beside}{command}; rm /run/go; wait; cat /run/reads", SLOW).stdout.split()[-1])

    lines = (f"sleep {ALONE}", "kc-compare --share 100 web1", f"sleep {ALONE}")
    before, beside, after = map(reads, lines)
    alone = (before + after) / 2
    print(f"reads a second: {alone:.0f} alone, {beside:.0f} while the copies are compared: "
          f"{10 * (1 - beside / alone):.1f} % fewer with rests")
    assert beside > alone / 4
