"""A resync gets its share of the storage link while a guest writes all the time."""

from __future__ import annotations

import re
import subprocess
import time
from collections.abc import Iterator

import pytest

from tests.lab import drbd_common, package
from tests.lab.pair import NODES
from tests.lab.virtual import VirtualPair

MIB, SECONDS = 96, 12.0
CABLE = 9  # MiB a second: under tcg the processors carry little more
RES = """resource big {
  protocol C;
  disk { fencing resource-and-stonith; on-io-error detach; RATES }
  volume 0 { device minor 50; disk /dev/vdd; meta-disk internal; }
  on node1 { address 10.0.0.1:7799; }
  on node2 { address 10.0.0.2:7799; }
}
"""
WRITER = """touch /run/go; : > /run/wrote
setsid sh -c 'while test -e /run/go; do
  dd if=/dev/zero of=/dev/drbd50 bs=64k count=16 oflag=direct 2> /dev/null; echo >> /run/wrote
done' > /dev/null 2>&1 < /dev/null &"""


class Pair(VirtualPair):
    """A pair with one more disk, which no guest uses."""

    disks = {**VirtualPair.disks, "big": MIB}

    def narrow(self, *rate: str) -> None:
        """Limit the storage link to that rate."""
        for node in NODES:
            words = ["tc", "qdisc", "replace", "dev", self.net.port(node, "storage"), "root", "tbf", "rate", *rate]
            subprocess.run(self.net.enter(*words, "latency", "100ms"), check=True)

    def state(self) -> tuple[str, int]:
        """DRBD's connection state, and the KiB by which the copies differ."""
        found = re.search(r"50: cs:(\S+).*?oos:(\d+)", self.read("node1", "/proc/drbd"), re.S)
        assert found
        return found[1], int(found[2])


@pytest.fixture
def pair() -> Iterator[Pair]:
    made = Pair(deb=package.deb())
    try:
        for node in NODES:
            made.booted(node)
        made.both("modprobe drbd; rm -f /etc/drbd.d/*.res")
        yield made
    finally:
        made.close()


def rates() -> str:
    """The rate options that the playbook `install` writes for such a link."""
    return " ".join(re.findall(r"c-(?:max-rate|min-rate|fill-target) \w+;", drbd_common.installed(CABLE)))


def measured(pair: Pair, options: str) -> tuple[float, float]:
    """MiB/s of the resync, and of a writer that runs meanwhile."""
    for node in NODES:
        pair.write(node, "/etc/drbd.d/big.res", RES.replace("RATES", options))
    pair.both("drbdadm adjust big")
    pair.run("node2", "drbdadm invalidate big")
    pair.wait(lambda: pair.state()[0] == "SyncSource", 30, "the resync has begun")
    pair.run("node1", WRITER)
    pair.wait(lambda: pair.read("node1", "/run/wrote").count("\n") > 1, 60, "the writer writes")
    before, wrote, began = pair.state(), pair.read("node1", "/run/wrote").count("\n"), time.monotonic()
    time.sleep(SECONDS)                                            # the measurement
    after, now, took = pair.state(), pair.read("node1", "/run/wrote").count("\n"), time.monotonic() - began
    pair.run("node1", "rm -f /run/go")
    pair.narrow("800mbit", "burst", "640k")
    pair.wait(lambda: pair.state()[0] == "Connected", 300, "the copies are the same")
    pair.narrow(f"{CABLE * 8}mbit", "burst", "64k")
    return (before[1] - after[1]) / 1024 / took, (now - wrote) / took


def test_resync_gets_a_fifth_of_the_link_beside_a_busy_guest(pair: Pair) -> None:
    for node in NODES:
        pair.write(node, "/etc/drbd.d/big.res", RES.replace("RATES", ""))
    pair.both("drbdadm create-md --force big && drbdadm up big")
    pair.wait(lambda: pair.state()[0] == "Connected", 30, "DRBD connected")
    pair.run("node1", "drbdadm new-current-uuid --clear-bitmap big/0")
    pair.wait(lambda: "ds:UpToDate/" in pair.read("node1", "/proc/drbd"), 20, "this copy UpToDate")
    pair.run("node1", "drbdadm disconnect big && drbdadm connect big")  # docs/dev/drbd.md, "Meta-data"
    pair.wait(lambda: "UpToDate/UpToDate" in pair.read("node1", "/proc/drbd"), 20, "both copies UpToDate")
    pair.run("node1", "drbdadm primary big")
    pair.narrow(f"{CABLE * 8}mbit", "burst", "64k")
    default, ours = measured(pair, ""), measured(pair, rates())
    print(f"a cable of {CABLE} MiB/s: resync beside a writer {ours[0]:.1f}, writer {ours[1]:.1f}; "
          f"with DRBD's defaults {default[0]:.1f} and {default[1]:.1f}")
    assert ours[0] > CABLE / 5 > default[0]
    assert ours[1] > 0
