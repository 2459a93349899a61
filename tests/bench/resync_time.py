"""The resync after a crash on the kernel's DRBD, when 1 % of the blocks in the activity log have changed."""

from __future__ import annotations

import re
import subprocess
from contextlib import closing
from typing import NamedTuple

from kisscluster.cluster.decide.drbd_config import options
from tests.lab import drbd_common, package
from tests.lab.pair import NODES, STORAGE
from tests.lab.virtual import VirtualPair

DISKS, MIB = 6, 16  # of each resource
BLOCKS = MIB * 256 - 10  # of 4 KiB, without DRBD's meta-data
CABLE = 1  # MiB/s: an emulated processor hashes about ten times as much, as a real one does at 1 Gbit/s
SLOW = 600  # seconds
FOR_SPEED = re.compile(r"common (disk|net) (al-extents|c-.*|csums-.*|max-buffers)")
WRITER = f"""\
import mmap, os, random, sys
random.seed(1)
blocks, data = {BLOCKS}, mmap.mmap(-1, 4096)
for device in sys.argv[2:]:
    disk, count = os.open(device, os.O_WRONLY | os.O_DIRECT), round(blocks / 100)
    start = random.randrange(blocks - count)
    for block in dict(log=range(0, blocks, 1024), adjacent=range(start, start + count),
                      scattered=random.sample(range(blocks), count))[sys.argv[1]]:
        data[:] = os.urandom(4096)
        os.pwrite(disk, data, block * 4096)
    os.fsync(disk)
"""


class Resync(NamedTuple):
    seconds: float
    mib: float  # on the storage link, in both directions


class Case(NamedTuple):
    name: str
    first: int  # minor
    common: str
    changes: str

    @property
    def minors(self) -> range:
        return range(self.first, self.first + DISKS)

    def resource(self) -> str:
        """With the installation's options for speed. DRBD's default timeouts suit the narrow link."""
        speed = {"disk": "", "net": ""}
        for key, value in options(self.common).items():
            if found := FOR_SPEED.fullmatch(key):
                speed[found[1]] += f"{found[2]} {value}; "
        lines = [f"{section} {{ {text}}}" for section, text in speed.items()]
        lines += [f"volume {volume} {{ device minor {minor}; disk /dev/loop{minor}; meta-disk internal; }}"
                  for volume, minor in enumerate(self.minors)]
        lines += [f"on {node} {{ address {STORAGE[node]}:{7800 + self.first}; }}" for node in NODES]
        return "\n".join([f"resource {self.name} {{", *lines, "}\n"])


class Pair(VirtualPair):
    disks = {"all": 3 * DISKS * MIB + 1}
    boot_seconds = SLOW

    def divide_disk(self, node: str) -> None:
        size = MIB << 20
        self.run(node, f"modprobe -a drbd loop && for n in $(seq 0 {3 * DISKS - 1}); do "
                       f"losetup -o $((n * {size})) --sizelimit {size} /dev/loop$n /dev/vdb || exit; done", SLOW)

    def until(self, state: str, disks: int) -> None:
        for node in NODES:
            self.run(node, f"until test $(grep -c '{state}' /proc/drbd) = {disks}; do sleep 2; done", SLOW)

    def change(self, node: str, case: Case, how: str) -> None:
        self.write(node, "/run/writer.py", WRITER)
        devices = " ".join(f"/dev/drbd{minor}" for minor in case.minors)
        self.run(node, f"drbdadm primary {case.name} && python3 /run/writer.py {how} {devices}", SLOW)

    def narrow(self) -> None:
        for node in NODES:
            limit = f"root tbf rate {CABLE}mibps burst 64k latency 100ms"
            words = f"tc qdisc replace dev {self.net.port(node, 'storage')} {limit}".split()
            subprocess.run(self.net.enter(*words), check=True)

    def traffic(self) -> float:
        card = f"set -- $(ip -o address show to {STORAGE['node2']}/32)"
        counters = self.run("node2", f"{card}; cat /sys/class/net/$2/statistics/?x_bytes").stdout
        return sum(map(int, counters.split())) / (1 << 20)

    def crash(self, cases: list[Case]) -> None:
        """node2 loses power with all of each disk in its activity log. node1 continues, and node2 boots."""
        for node in NODES:
            self.booted(node)
            self.divide_disk(node)
            self.write(node, "/etc/drbd.d/bench.res", "".join(case.resource() for case in cases))
        self.both("drbdadm -- --force --peer-max-bio-size=1M create-md all && drbdadm up all && sync", SLOW)
        self.until("cs:Connected", len(cases) * DISKS)
        volumes = " ".join(f"{case.name}/{volume}" for case in cases for volume in range(DISKS))
        self.run("node2", f"drbdadm new-current-uuid --clear-bitmap {volumes}", SLOW)
        self.until("ds:UpToDate/", len(cases) * DISKS)
        self.run("node2", "drbdadm disconnect all && drbdadm connect all", SLOW)  # docs/dev/drbd.md, "Meta-data"
        self.until("UpToDate/UpToDate", len(cases) * DISKS)
        for case in cases:
            self.change("node2", case, "log")
        self.power_off("node2")
        self.switch_on("node2")
        self.run("node1", "drbdadm disconnect --force all", SLOW)
        for case in cases:
            self.change("node1", case, case.changes)
        self.booted("node2")
        self.divide_disk("node2")

    def resync(self, case: Case) -> Resync:
        self.run("node2", f"drbdadm up {case.name} && dmesg --clear", SLOW)
        before = self.traffic()
        self.run("node1", f"drbdadm connect {case.name}", SLOW)
        self.until("cs:Connected.*UpToDate/UpToDate", DISKS)
        sent, log = self.traffic() - before, self.run("node2", "dmesg").stdout
        assert log.count(f"will sync {BLOCKS * 4} KB") == log.count("Began resync") == DISKS, log
        times = [float(time) for time in re.findall(r"\[ *([\d.]+)\].*(?:Began resync|Resync done)", log)]
        data = f"bs=1M count={BLOCKS * 4}K iflag=direct,count_bytes"
        sums = "; ".join(f"dd if=/dev/loop{minor} {data} | md5sum" for minor in case.minors)
        assert len(set(self.both(sums, SLOW))) == 1, f"{case.name}: the copies differ"
        for node in NODES:
            self.run(node, f"drbdadm down {case.name}", SLOW)
        return Resync(times[-1] - times[0], sent)


def measure() -> list[Resync]:
    """With the options of 0.4, with today's, and with today's if the changed blocks are scattered.

    A low c-max-rate makes DRBD compare smaller pieces, which would flatter the last case. So that has a real link's.
    """
    cases = [Case("old", 0, drbd_common.installed(CABLE), "adjacent"),
             Case("new", DISKS, drbd_common.with_checksums(CABLE), "adjacent"),
             Case("scattered", 2 * DISKS, drbd_common.with_checksums(), "scattered")]
    with closing(Pair(deb=package.deb())) as pair:
        pair.crash(cases)
        pair.narrow()
        return [pair.resync(case) for case in cases]
