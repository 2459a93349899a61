"""A failover while the survivor's network lock (RTNL) is held, as during the reset of a network card.

The real lock is shared with the whole machine, so a file lock stands in for it. net/test_system_calls.py checks that
the loop has no other call that needs the real one.
"""

import fcntl
import re
import time
from pathlib import Path

import pytest

from tests.container.checks import assert_no_write_lost, wrote_since
from tests.container.conftest import healthy
from tests.lab.container import ContainerPair
from tests.lab.pair import VMS

WRAPPER = "/run/heartbeat-with-lock.py"
WAITS_FOR_LOCK = f"""
import fcntl, runpy, sys
SIOCGIFCONF = 0x8912

def wait_for_lock(event, arguments):
    if event == "fcntl.ioctl" and arguments[1] == SIOCGIFCONF:
        with open("{WRAPPER}") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH)

sys.addaudithook(wait_for_lock)
runpy.run_path("/usr/bin/kc-heartbeat", run_name="__main__")
"""


def has_waiter(lock: Path) -> bool:
    return bool(re.search(rf"-> FLOCK .*:{lock.stat().st_ino} ", Path("/proc/locks").read_text()))


@pytest.mark.hours  # in CI, net/test_system_calls.py fails if the loop itself calls SIOCGIFCONF
def test_guests_fail_over_while_the_survivors_network_lock_is_held(cluster: ContainerPair) -> None:
    cluster.spoiled = True
    cluster.write("node2", WRAPPER, WAITS_FOR_LOCK)
    cluster.write("node2", "/run/systemd/system/kc-heartbeat.service.d/lock.conf",
                  f"[Service]\nExecStart=\nExecStart=/usr/bin/python3 -IS {WRAPPER}\n")
    cluster.run("node2", "systemctl daemon-reload && systemctl restart kc-heartbeat")
    cluster.wait(lambda: healthy(cluster), 30, "the pair is healthy")
    lock = cluster.nodes["node2"].root_path(WRAPPER)
    with lock.open() as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        cluster.wait(lambda: has_waiter(lock), 10, "kc-heartbeat asks for the lock")
        cluster.power_off("node1")
        for vm in VMS:
            cluster.wait(wrote_since(cluster, vm, time.monotonic(), "node2"), 15, f"{vm} runs on node2")
            assert_no_write_lost(cluster, vm, "node2")
