"""A pair with the shipped kisscluster.conf and Debian's own journald settings."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator

import pytest

from tests.container.checks import assert_no_write_lost
from tests.container.conftest import connected, healthy, runs
from tests.lab import package, setup
from tests.lab.container import DISKS, ContainerPair
from tests.lab.pair import NODES, VMS, slowness, wait

SETTLE = 30  # seconds: `settle`
SOON = 30  # further seconds
# the names and addresses of the example are those of the laboratory
FILL_IN = f"sed -i '/cluster  = demo/,$s/^# //' {setup.CONFIG}"
USE_SHIPPED_TIMER = "rm /etc/systemd/system/kc-night.timer.d/lab.conf && systemctl daemon-reload"


@pytest.fixture
def pair() -> Iterator[ContainerPair]:
    pair = ContainerPair(package.deb())
    try:
        shipped = pair.read("node1", setup.CONFIG)
        setup.write_config(pair, DISKS)
        for node in NODES:
            pair.write(node, setup.CONFIG, shipped)
            pair.run(node, f"{FILL_IN} && rm /etc/systemd/journald.conf.d/lab.conf")
            pair.run(node, "systemctl restart systemd-journald")
        setup.start(pair)
        wait(lambda: healthy(pair), SETTLE + SOON, "the pair is healthy", 0.2)
        yield pair
    finally:
        pair.close()


def test_guest_fails_over_and_migrates_home_with_default_settings(pair: ContainerPair) -> None:
    assert "\nAllowSuspend=no\n" in pair.run("node1", "systemd-analyze cat-config systemd/sleep.conf").stdout
    lost = time.monotonic()
    pair.power_off("node1")
    pair.wait(lambda: runs(pair, "web1", "node2"), SOON, "web1 runs on node2")
    dots = pair.dots("web1").after(lost)
    assert next(dot.time for dot in dots if dot.node == "node2") - lost < 10 * slowness()
    pair.power_on("node1")
    pair.wait(lambda: connected(pair), SOON, "the copies are the same")
    assert_no_write_lost(pair, "web1", "node1")
    home = "kc-migrate web1"
    pair.wait(lambda: not pair.run("node2", home, 60, check=False).returncode, SETTLE + SOON, "web1 moves home")
    pair.wait(lambda: healthy(pair), SOON, "the pair is healthy")
    assert all(runs(pair, vm, VMS[vm].home) for vm in VMS)


def test_shipped_timer_runs_kc_night_within_eleven_minutes(lab: ContainerPair) -> None:
    lab.spoiled = True  # the next test gets the laboratory's timer again
    for node in NODES:
        lab.run(node, f"{USE_SHIPPED_TIMER} && systemctl restart kc-night.timer")
        (timer,) = json.loads(lab.run(node, "systemctl list-timers --all --output=json kc-night.timer").stdout)
        assert 0 < timer["next"] / 1e6 - time.time() < 11 * 60
