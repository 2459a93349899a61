"""A failover of the reference site's twenty guests."""

from __future__ import annotations

import json

import pytest

from tests.bench.container_failover import crowd, power_loss_seconds
from tests.container.checks import assert_no_write_lost
from tests.lab import isolate
from tests.lab.pair import VMS

pytestmark = pytest.mark.hours
KERNEL = "/usr/share/kisscluster/lib/kisscluster/cluster/observe/kernel.py"


def test_twenty_guests_that_start_at_once_cause_one_failover_and_no_false_fault() -> None:
    isolate.enter()
    with crowd(20) as pair:
        pair.run("node2", f"echo 'def processors(): return 10' >> {KERNEL}")  # as a server with ten threads
        cursor = pair.run("node2", "journalctl -n0 --show-cursor -q").stdout.split()[-1]
        seconds = power_loss_seconds(pair)
        log = pair.run("node2", f"journalctl -o cat --after-cursor='{cursor}'").stdout.splitlines()
        decisions = [line for line in log if line.startswith("kc-quorum: decision:")]
        handlers = [line for line in log if "DRBD asks for its promotion" in line]
        status = json.loads(pair.run("node2", "kc-status --json", check=False).stdout)
        print(f"{seconds:.1f} s; {len(handlers)} handlers; {decisions}")
        assert not any("waits for its turn" in line for line in log)
        assert len(decisions) == 1 and "all:" in decisions[0]
        assert len(handlers) <= len(VMS)
        assert {problem["topic"] for problem in status["problems"]} == {"peer"}
        for vm in VMS:
            assert_no_write_lost(pair, vm, "node2")
