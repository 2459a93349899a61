"""kc-drill on the real kernel: a loop device, the real DRBD, and a reset by sysrq."""

from __future__ import annotations

import json
import time

from tests.bench.virtual_failover import power_losses
from tests.lab import virtual
from tests.lab.pair import NODES
from tests.virtual.conftest import SharedPair

TIMEOUT = 300  # seconds
LEFTOVERS = ("losetup --list; grep 15999: /proc/drbd; "
             "find /etc/kisscluster /etc/drbd.d /var/lib/kisscluster -name '*drill*' ! -name drilled")


def test_drill_leaves_nothing_behind_and_its_failover_time_is_within_30_percent_of_the_benchmarks(
        shared: SharedPair) -> None:
    pair = shared.take()
    shared.spoiled = True
    pair.run("node1", "kc-vm-stop --now web1", TIMEOUT)  # as in the bench, one other guest loads node2's only processor
    before, start = pair.boots("node1"), time.monotonic()
    pair.run("node1", "kc-drill --yes --no-wait", TIMEOUT)
    # node1 is off in the bench. Its boot would slow node2, because both share this machine's processors
    pair.wait(lambda: pair.boots("node1") > before, TIMEOUT, "node1 resets itself")
    pair.pause("node1")
    pair.run("node2", "until test -e /var/lib/kisscluster/words/drilled; do sleep 2; done", TIMEOUT)
    pair.resume("node1")
    seconds = json.loads(pair.run("node2", "kc-drill --wait --json", TIMEOUT).stdout)["seconds"]
    took, pause = time.monotonic() - start, pair.dots("web2").longest_pause(start)
    print(f"drill: {seconds} s, {took:.0f} s in all; web2 paused {pause:.2f} s")
    assert pair.boots("node1") == before + 1
    assert not pair.run("node2", "journalctl -b -t kc-fence-peer -o cat | grep '^web.*frozen'", check=False).stdout

    def is_as_before(node: str) -> bool:
        probe = f"kc-status | grep -q 'last failover: .*, {seconds} s' && kc-status -q"
        return not pair.run(node, LEFTOVERS).stdout and not pair.run(node, probe, check=False).returncode

    pair.wait(lambda: all(map(is_as_before, NODES)), 60, "nothing is left, and both nodes know the result")
    written = pair.acknowledged("web2")
    assert virtual.counts(pair, "web2", "node2") and pair.counter("node2", "web2") >= written
    shared.close()
    benched = next(power_losses())[1]
    print(f"bench: {benched:.2f} s")
    assert abs(seconds - benched) < 0.3 * benched
