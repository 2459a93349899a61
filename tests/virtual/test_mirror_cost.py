"""What the kernel's DRBD costs a guest, with the files that the product writes; and a resync as kc-status shows it."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from kisscluster.cluster.decide.drbd_config import options
from kisscluster.configure.decide import resource_text
from kisscluster.configure.decide.facts import Volume
from kisscluster.monitoring.rehearsal.kc_rehearse import resources_digest
from tests.lab import drbd_common, package, setup
from tests.lab.pair import NODES, STORAGE
from tests.lab.virtual import VirtualPair
from tests.released.offer import modules

VOLUMES = [Volume(0, 50, "/dev/vdb"), Volume(1, 51, "/dev/vdc")]
EXTENTS = 4096  # of 4 MiB: 16 GiB
WRITER = """\
import mmap, os, random, sys, time
disk, block = os.open("/dev/drbd50", os.O_WRONLY | os.O_DIRECT), mmap.mmap(-1, 4096)
def write(extent): os.pwrite(disk, block, extent << 22)
random.seed(1)
if sys.argv[1] == "each":
    for extent in range(int(sys.argv[2])): write(extent)
elif sys.argv[1] == "random":
    for _ in range(1000): write(random.randrange(4096))
else:
    longest = 0
    while not os.path.exists("/run/enough"):
        began = time.monotonic()
        write(random.randrange(4096))
        if not longest: open("/run/writes", "w").close()
        longest = max(longest, time.monotonic() - began)
    print(longest)
"""


class Pair(VirtualPair):
    """One guest with two disks. Its QEMU does not run: a script writes instead."""

    disks = {"large": 17 << 10, "small": 2 << 10}

    def apply(self, common: str) -> None:
        for node in NODES:
            self.write(node, drbd_common.PATH, common)
        self.both("drbdadm adjust web1")

    def all_are(self, state: str) -> bool:
        return all(text.count(state) == len(VOLUMES) for text in self.both("cat /proc/drbd"))

    def cost(self, written: int) -> dict[str, tuple[int, int]]:
        """Each node's writes and flushes for 1,000 random writes, by a guest that has `written` to so many extents."""
        self.run("node1", f"python3 /run/writer.py each {written}", 300)
        before = self.both("cat /sys/block/vdb/stat")
        self.run("node1", "python3 /run/writer.py random", 300)
        after = self.both("cat /sys/block/vdb/stat")
        grown = [[int(new) - int(old) for old, new in zip(*map(str.split, stats), strict=True)]
                 for stats in zip(before, after, strict=True)]
        found = {node: (stat[4], stat[15]) for node, stat in zip(NODES, grown, strict=True)}
        print("writes and flushes:", found)
        return found

    def resync(self, node: str) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(self.run(node, "kc-status --json", 60, check=False).stdout)
        return dict(found["vms"][0]["resync"])

    def left(self) -> int:
        """KiB of the large disk."""
        return int(re.findall(r"oos:(\d+)", self.read("node2", "/proc/drbd"))[0])


@pytest.fixture(scope="module")
def pair() -> Iterator[Pair]:
    with closing(Pair(deb=package.deb())) as made:
        for node in NODES:
            made.booted(node)
            text = resource_text.text("web1", 7790, VOLUMES, STORAGE, {node: [] for node in NODES})
            made.write(node, "/etc/drbd.d/web1.res", text)
            made.write(node, setup.CONFIG, setup.kisscluster_conf())
            made.write(node, "/etc/kisscluster/vm/web1.conf", setup.vm_conf("web1"))
        made.write("node1", "/run/writer.py", WRITER)
        made.both("modprobe drbd && drbdadm -- --force --peer-max-bio-size=1M create-md web1 && drbdadm up web1")
        made.wait(lambda: made.all_are("cs:Connected"), 60, "DRBD connected")
        made.run("node1", "drbdadm new-current-uuid --clear-bitmap web1/0 web1/1")
        made.wait(lambda: made.all_are("ds:UpToDate/"), 30, "each copy UpToDate")
        if not made.all_are("ds:UpToDate/UpToDate"):  # docs/dev/drbd.md, "Meta-data"
            made.run("node1", "drbdadm disconnect web1 && drbdadm connect web1")
            made.wait(lambda: made.all_are("ds:UpToDate/UpToDate"), 30, "both copies UpToDate")
        made.run("node1", "drbdadm primary web1")
        yield made


def test_drbd_options_of_kisscluster_0_3_cause_extra_disk_writes_and_are_upgraded_without_a_disconnect(
        pair: Pair) -> None:
    old = drbd_common.of_version_0_3()
    pair.apply(old)
    assert pair.cost(1237)["node1"][0] > 1500
    pair.both("dmesg --clear")
    pair.run("node1", "setsid python3 /run/writer.py busy > /run/longest 2>&1 < /dev/null &")
    pair.wait(lambda: not pair.run("node1", "test -e /run/writes", check=False).returncode, 30, "the guest writes")
    for node in NODES:
        pair.write(node, drbd_common.PATH, modules()["drbd_speed"].with_speed(old))
        dumps = pair.both("drbdadm dump")
        assert len({resources_digest(options(dump), ["web1"]) for dump in dumps}) == 1, "kc-status would report it"
        pair.run(node, "drbdadm adjust web1")
        assert pair.both("drbdadm -d adjust web1") == ["", ""], "kc-doctor would report a difference"
    pair.run("node1", "touch /run/enough")
    pair.wait(lambda: pair.read("node1", "/run/longest"), 30, "the guest has ended")
    print("the longest write took", longest := float(pair.read("node1", "/run/longest")))
    assert longest < 2 * pair.slowdown and not any("conn(" in log for log in pair.both("dmesg"))
    for shown in pair.both("drbdsetup show web1"):
        assert re.search(r"al-extents\s+6433;", shown) and re.search(r"max-buffers\s+8000;", shown)


def test_1000_random_guest_writes_cause_at_most_1050_disk_writes(pair: Pair) -> None:
    pair.apply(drbd_common.installed())
    assert 1000 <= pair.cost(EXTENTS)["node1"][0] <= 1050


@pytest.fixture(scope="module")
def in_resync(pair: Pair) -> Pair:
    """It would take hours, so the tests that use this come last."""
    pair.apply(re.sub(r"max-buffers \d+", "max-buffers 64", drbd_common.installed()))
    pair.run("node2", "drbdadm invalidate web1")
    pair.wait(lambda: pair.all_are("sync'ed"), 60, "the resync has begun")
    return pair


@pytest.mark.parametrize("buffers", [64, 192])
def test_resync_speed_is_proportional_to_max_buffers(in_resync: Pair, buffers: int) -> None:
    """It needs 52 buffers for each MiB/s. An emulated node does not reach the 40 MiB/s of DRBD's 2,048 buffers."""
    pair = in_resync
    pair.both(f"drbdadm net-options --max-buffers={buffers} web1")
    before, began = pair.left(), time.monotonic()
    time.sleep(8)  # the measurement
    speed = (before - pair.left()) / 1024 / (time.monotonic() - began)
    print(f"max-buffers {buffers}: {speed:.2f} MiB/s")
    assert 0.6 < speed / (buffers / 51.2) < 1.1


def test_both_nodes_show_the_progress_of_a_resync(in_resync: Pair) -> None:
    pair = in_resync
    for node in NODES:
        found = pair.resync(node)
        assert found["state"] == "running" and 16 << 30 < found["bytes_left"] < 19 << 30
        assert found["percent"] < 10 and 600 < found["seconds_left"] < 36000
    pair.run("node1", "drbdadm pause-sync web1")
    pair.wait(lambda: pair.all_are("PausedSync"), 30, "the resync has paused")
    for node in NODES:
        assert re.search(r"web1 .* resync paused: 1\d\.\d GiB left\n", pair.run(node, "kc-status; true", 60).stdout)
