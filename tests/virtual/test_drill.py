"""kc-drill on the real kernel: a loop device, the real DRBD, and a reset by sysrq."""

from __future__ import annotations

import json
import time

import pytest

from tests.lab import virtual
from tests.lab.pair import NODES
from tests.lab.virtual import VirtualPair
from tests.virtual.conftest import SharedPair

TIMEOUT = 300  # seconds
SLACK = 1.5  # seconds; the drill and the test both poll, on an emulated processor
LEFTOVERS = ("losetup --list; grep 15999: /proc/drbd; "
             "find /etc/kisscluster /etc/drbd.d /var/lib/kisscluster -name '*drill*' ! -name drilled")


def appears(pair: VirtualPair, path: str) -> float:
    """Wait for a file on node2, and return the time on this machine's clock."""
    pair.run("node2", f"until test -e {path}; do sleep 0.5; done", TIMEOUT)
    return time.monotonic()


@pytest.mark.hours
def test_drill_leaves_nothing_behind_and_reports_the_time_that_its_failover_took(shared: SharedPair) -> None:
    """The test times the same failover from outside. Two emulated failovers differ too much to be compared."""
    pair = shared.take(volumes=1)
    shared.spoiled = True
    pair.run("node1", "kc-vm-stop --now web1", TIMEOUT)  # node2's only processor gets no second real guest
    before, start = pair.boots("node1"), time.monotonic()
    pair.run("node1", "kc-drill --yes --no-wait", TIMEOUT)
    pair.wait(lambda: pair.boots("node1") > before, TIMEOUT, "node1 resets itself")
    reset = time.monotonic()
    pair.pause("node1")  # its boot would slow node2, because both share this machine's processors
    started = appears(pair, "/run/kisscluster/vm/kc-drill/qmp") - reset
    recorded = appears(pair, "/var/lib/kisscluster/words/drilled") - reset
    pair.resume("node1")
    seconds = json.loads(pair.run("node2", "kc-drill --wait --json", TIMEOUT).stdout)["seconds"]
    took, pause = time.monotonic() - start, pair.dots("web2").longest_pause(start)
    print(f"drill: {seconds} s, {took:.0f} s in all; web2 paused {pause:.2f} s")
    print(f"QEMU started after {started:.1f} s, and the result was recorded after {recorded:.1f} s")
    assert started / pair.slower - SLACK < seconds < recorded / pair.slower + SLACK
    assert pair.boots("node1") == before + 1
    assert not pair.run("node2", "journalctl -b -t kc-fence-peer -o cat | grep '^web.*frozen'", check=False).stdout

    def is_as_before(node: str) -> bool:
        probe = f"kc-status | grep -q 'last failover: .*, {seconds} s' && kc-status -q"
        return not pair.run(node, LEFTOVERS).stdout and not pair.run(node, probe, TIMEOUT, check=False).returncode

    pair.wait(lambda: all(map(is_as_before, NODES)), 60, "nothing is left, and both nodes know the result")
    written = pair.acknowledged("web2")
    assert virtual.counts(pair, "web2", "node2") and pair.counter("node2", "web2") >= written
