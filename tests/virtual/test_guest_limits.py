"""The recipe of docs/guests.md, "Limit a guest", on the kernel's DRBD."""

import re
import time

import pytest

from kisscluster.base.config import HUNG_AFTER
from tests.lab import manual_steps, package, setup, virtual

LIMIT, LIFT = manual_steps.steps(manual_steps.section("guests", "Limit a guest"))
IN_CGROUP = 'cd "/sys/fs/cgroup$(systemctl show -P ControlGroup kc-vm@web1)"'
RATE, SECONDS = 100_000, int(1.5 * HUNG_AFTER)  # bytes a second, and how long the writer should need
# It writes behind the guest's counter. Each of its 64 open requests waits for over six seconds.
WRITER = (f"qemu-img bench -w -n -tnone -d64 -s10240 -c{RATE * SECONDS // 10240} --image-opts driver=raw,offset=1M,"
          "size=2048000,file.driver=host_device,file.locking=off,file.filename=/dev/drbd/by-res/web1/0")


@pytest.fixture
def pair():
    with virtual.booted_pair(package.deb(), slower=virtual.clock_factor()) as nodes:
        virtual.write_config(nodes, **setup.SLOW)
        virtual.mirror(nodes)
        virtual.start(nodes)
        yield nodes


def limits(pair, node):
    return pair.run(node, f"{IN_CGROUP} && cat cpu.max io.max", check=False).stdout


@pytest.mark.hours
def test_limited_guest_is_slowed_but_not_taken_for_a_hung_disk_and_keeps_its_limits_on_the_peer(pair):
    pair.both(LIMIT.script.replace("40M", str(RATE)), 60)
    assert pair.run("node1", "stat -Lc %Hr:%Lr /dev/vg0/web1").stdout.strip() in limits(pair, "node1").split()

    began = time.monotonic()
    as_guest = f"{IN_CGROUP} && echo 0 > cgroup.procs && exec {WRITER}"
    output = pair.run("node1", as_guest, 2 * SECONDS * pair.slower).stdout
    status = pair.run("node2", "kc-status", 60, check=False).stdout
    assert 0.9 < float(re.search(r"completed in ([\d.]+)", output)[1]) / SECONDS < 1.3
    assert "web1" in status and "disk" not in status
    assert "hangs" not in pair.run("node1", "journalctl -t kc-heartbeat", 60).stdout
    assert pair.boots("node1") == 1 and not pair.dots("web1").after(began, "node2")

    pair.run("node1", "kc-migrate web1", 300)
    assert {"150000", f"wbps={RATE}", "rbps=100000000", "wiops=2000"} <= set(limits(pair, "node2").split())
    pair.both(LIFT.script, 60)
    assert not re.search(r"150000|ps=\d", limits(pair, "node2"))
