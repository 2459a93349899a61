"""Migrations of busy and large guests with real QEMUs over a slow link, compared with the simulator's model."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.container.conftest import make_healthy, ready, runs
from tests.lab import migration, package, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, other
from tests.scenario.sim.transfer import Hardware, Load, steered

VM, CONF = "web1", "/etc/kisscluster/vm/web1.conf"
PATIENCE = 60.0  # seconds
MBIT, USED, TICKS = 32, 24, 18.2  # the link; the busy guest's MiB; its timer ticks in a second
SLOW = 12  # Mbit/s at which a round lasts much longer than the timer of QEMU 10
QEMU = {"node1": 10, "node2": 7}
# It runs beside the guests, and keeps the machine on after the cluster has stopped
SLOW_TO_STOP = """\
[Unit]
After=network.target
Before=kc-heartbeat.service
[Service]
RemainAfterExit=yes
ExecStart=/bin/true
ExecStop=/bin/sleep 600
TimeoutStopSec=700
"""


@pytest.fixture(scope="module")
def pair() -> Iterator[ContainerPair]:
    with closing(ContainerPair(package.deb(), suites={"node2": "bookworm"})) as nodes:
        yield nodes


def state(pair, node, name):
    return pair.run(node, f"cat /run/kisscluster/{name}", check=False).stdout.strip()


def start_busy_guest(pair, rate, hot):
    """It keeps rewriting `hot` MiB at `rate` MiB/s. A timer paces it, so a throttle below 90 % does not slow it."""
    make_healthy(pair)
    pair.run("node1", f"kc-vm-stop {VM}", PATIENCE)
    sector = setup.boot_sector("busy_guest.s", FILL=USED, HOT=hot, PAGES=round(rate * 256 / TICKS))
    disk = "-drive file=/srv/busy,format=raw,if=none,id=busy,readonly=on -device virtio-blk-pci,drive=busy,bootindex=0"
    for node in NODES:
        (pair.nodes[node].root / "srv/busy").write_bytes(sector.ljust(1 << 20, b"\0"))
        pair.write(node, CONF, setup.vm_conf(VM, stop_timeout=1, extra=f'"{disk}"'))
    started = time.monotonic()
    pair.run("node1", f"kc-vm-start {VM}", PATIENCE)
    pair.wait(lambda: pair.dots(VM).after(started) and ready(pair), PATIENCE, "it has filled its memory")


def timed_migration(pair, node, mbit=MBIT, until_throttle=100):
    """Seconds from the first page until the handover, and until each throttle."""
    migration.narrow(pair, mbit)
    pair.run(node, f"kc-migrate --no-wait {VM}")
    pair.wait(lambda: state(pair, node, f"migration/{VM}").startswith("moving"), PATIENCE, "it moves")
    begun, seen = time.monotonic(), {}

    def ended():
        line = state(pair, node, f"migration/{VM}")
        assert not line.startswith("failed"), line
        if found := re.search(r"slowed down by (\d+) %", line):
            seen.setdefault(int(found[1]), time.monotonic() - begun)
        return line == "handed over" or until_throttle in seen
    pair.wait(ended, 3 * PATIENCE, "the migration has ended")
    return time.monotonic() - begun, seen


def modelled(node, rate, hot, mbit=MBIT):
    return steered(Load(32, USED, rate=rate, hot=hot), Hardware(mbit, compression=0, qemu=QEMU[node]))


def wait_for_arrival(pair, node):
    pair.wait(lambda: pair.run(node, f"ls /run/kisscluster/local/running/{VM}", check=False).returncode == 0
              and not state(pair, other(node), f"local/outgoing/{VM}"), PATIENCE, "it has arrived")


@pytest.mark.hours
@pytest.mark.parametrize(("rate", "hot"), [(50, 8), (1.5, 16)])
def test_busy_guest_migrates_unthrottled_in_the_time_that_the_simulator_predicts(pair, rate, hot):
    """In the first case the rewritten memory never fits into a pause of 0.1 s."""
    start_busy_guest(pair, rate, hot)
    for node in NODES:
        took, throttles = timed_migration(pair, node)
        expected = list(modelled(node, rate, hot))[-1]
        pause = hot / Hardware(MBIT).speed if expected.is_busy else 0
        print(f"QEMU {QEMU[node]}: {took:.1f} s; the model: {expected.now.seconds + pause:.1f} s")
        assert took == pytest.approx(expected.now.seconds + pause, rel=0.25, abs=2) and not throttles
        wait_for_arrival(pair, other(node))


@pytest.mark.rare
@pytest.mark.parametrize("node", NODES)
def test_migration_throttles_a_busy_guest_at_the_times_that_the_simulator_predicts(pair, node):
    start_busy_guest(pair, 50, USED)
    if node == "node2":
        pair.run("node1", f"kc-migrate {VM}", PATIENCE)
        wait_for_arrival(pair, node)
    _, throttles = timed_migration(pair, node, SLOW, until_throttle=75)
    expected = {}
    for pace in modelled(node, 50, USED, SLOW):
        expected.setdefault(pace.now.throttle, pace.now.seconds)
        if 75 in expected:
            break
    print(f"QEMU {QEMU[node]}: {throttles}; the model: {expected}")
    assert throttles == pytest.approx({50: expected[50], 75: expected[75]}, rel=0.25)
    shown = "kc-status | grep -q 'slowed down by'"
    pair.wait(lambda: pair.run(other(node), shown, check=False).returncode == 0, 15, "the peer shows it")


def start_large_guest(pair, mbit):
    make_healthy(pair, {**setup.GUESTS, "memory": 128})
    migration.fill(pair, "node1", VM, 128, migration.RANDOM)
    migration.narrow(pair, mbit)
    pair.spoiled = True
    return migration.digest(pair, "node1", VM, 128)


@pytest.mark.rare
def test_reboot_waits_for_a_migration_of_more_than_five_minutes(pair):
    memory = start_large_guest(pair, 3)
    pair.run("node1", "systemctl reboot", check=False)
    took = pair.wait(lambda: runs(pair, VM, "node2"), 600, "it runs on node2")
    assert migration.digest(pair, "node2", VM, 128) == memory and took > 300


@pytest.mark.hours
def test_guest_boots_on_the_peer_at_once_when_its_migration_times_out_at_a_reboot(pair):
    start_large_guest(pair, 8)
    pair.write("node1", "/etc/systemd/system/slow.service", SLOW_TO_STOP)
    shorter = "sed -E 's/(--leave --timeout) [0-9]+/\\1 8/' /usr/lib/systemd/system/kc-leave.service"
    pair.run("node1", f"{shorter} > /etc/systemd/system/kc-leave.service")
    pair.run("node1", "systemctl daemon-reload && systemctl start slow")
    boots = pair.boots("node1")
    pair.run("node1", "systemctl reboot", check=False)
    pair.wait(lambda: runs(pair, VM, "node2"), 30, "it runs on node2")
    assert pair.is_on("node1") and pair.boots("node1") == boots
    pair.power_off("node1")
