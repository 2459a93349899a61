"""Seconds from a power loss until the guests write on the peer, on containers."""

from __future__ import annotations

import statistics
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from tests.lab import container_root, package, setup
from tests.lab.container import DISKS, ContainerPair
from tests.lab.pair import NODES, VMS, Pair, Vm, other, wait

RUNS = 5  # for each number of guests
ONE_WRITE_A_SECOND = 18  # ticks between two writes; rare writes keep the emulated guests from loading the machine


def failover_seconds(pair: ContainerPair, victim: str) -> float:
    pair.renew()
    setup.write_config(pair, DISKS, settle=2)
    for node in NODES:
        pair.run(node, "systemctl start --no-block kisscluster.target")
    wait(lambda: all(pair.run(node, "kc-status -q", check=False).returncode == 0 for node in NODES), 30, "healthy", 0.5)
    vm = next(name for name, settings in VMS.items() if settings.home == victim)
    dots = pair.dots(vm)
    start = time.monotonic()
    pair.power_off(victim)
    wait(lambda: dots.after(start, other(victim)), 30, f"{vm} runs on {other(victim)}", 0.02)
    return dots.after(start, other(victim))[0].time - start


@contextmanager
def crowded(count: int) -> Iterator[None]:
    """Pairs that are made meanwhile have that many guests, all at home on node1."""
    kept = [(table, dict(table)) for table in (VMS, DISKS)]
    VMS.clear()
    VMS.update({f"vm{index:02d}": Vm("node1", 100 + index, 7800 + index, ONE_WRITE_A_SECOND) for index in range(count)})
    DISKS.clear()
    DISKS.update({vm: f"{container_root.DISKS}/{vm}" for vm in VMS})
    try:
        yield
    finally:
        for table, before in kept:
            table.clear()
            table.update(before)


@contextmanager
def crowd(count: int, deb: Path | None = None) -> Iterator[ContainerPair]:
    """A healthy pair with that many guests, and with this checkout's package unless another is given."""
    with crowded(count), closing(ContainerPair(deb or package.deb())) as pair:
        setup.write_config(pair, DISKS, settle=2)
        for node in NODES:
            pair.run(node, "systemctl start --no-block kisscluster.target")
        probe = "kc-status -q" + "".join(f" && test -e /run/kisscluster/even/{vm}" for vm in VMS)
        wait(lambda: all(pair.run(node, probe, check=False).returncode == 0 for node in NODES), 240, "healthy", 1)
        yield pair


def power_loss_seconds(pair: Pair) -> float:
    """From a power loss of node1 until all guests write on node2."""
    start = time.monotonic()
    pair.power_off("node1")
    wait(lambda: all(pair.dots(vm).after(start, "node2") for vm in VMS), 120, "all run on node2", 0.1)
    return max(pair.dots(vm).after(start, "node2")[0].time for vm in VMS) - start


def crowd_failover_seconds(count: int) -> float:
    """The median, because these machines are noisy."""
    def once() -> float:
        with crowd(count) as pair:
            return power_loss_seconds(pair)
    return statistics.median(once() for _ in range(RUNS))
