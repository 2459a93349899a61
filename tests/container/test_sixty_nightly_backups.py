"""Sixty nights of backups on a pair that is upgraded, repaired and installed again between them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.container.conftest import make_healthy
from tests.container.nights import RUN_NIGHT, Calendar, install_shifted_clock, stored_backups
from tests.container.notifications import received
from tests.container.preparation import NOT_IN_CONTAINERS, STORE, set_up_ssh
from tests.container.stopped_upgrade import upgrade_stopped
from tests.lab import package
from tests.lab.container import ContainerPair
from tests.lab.control_machine import ControlMachine
from tests.lab.pair import NODES
from tests.lab.setup import CONFIG

pytestmark = pytest.mark.rare

RELEASE = "8ce1793"  # 0.2, the first with nightly backups
NIGHTS, KEPT, BY_HAND = 60, 14, 20
UPGRADE, NEW_DISK, BUSY_DAY = 4, 8, 55  # each happens in the afternoon of that day
# The nights without a backup
NO_STORE, NO_LINE, NO_TIMER = range(14, 17), range(22, 33), range(38, 41)
GUESTS = ("web1", "web2")
SOON = 120  # seconds
# A boot test may report the missing store as well, on a night that depends on the load
ALARM = "wrong .*{vm}.*: no (good backup|backups any more)"


@pytest.fixture
def pair() -> Iterator[ContainerPair]:
    """Release 0.2, with the line `backup` typed in as docs/backup.md describes it."""
    pair = ContainerPair(package.released(RELEASE))
    try:
        make_healthy(pair)
        set_up_ssh(pair)
        pair.run("node1", f"mkdir -p {STORE}")
        for node in NODES:
            pair.run(node, f"sed -i '1i backup = root@node1:{STORE}' {CONFIG}")
        install_shifted_clock(pair)
        settle(pair)
        yield pair
    finally:
        pair.close()


def settle(pair: ContainerPair) -> None:
    """Stop the timers that a boot has started, and wait until the nodes hear each other and mirror all disks."""
    mirrored = f"test $(grep -c UpToDate/UpToDate $KC_PROC_DRBD) = {len(GUESTS)}"
    ready = f"{mirrored} && /usr/bin/kc-status | grep -q 'home: both nodes are'"
    for node in NODES:
        pair.run(node, "systemctl stop kc-night.timer kc-notify.timer")
    pair.wait(lambda: not any(pair.run(node, ready, SOON, check=False).returncode for node in NODES), SOON, "mirrored")


def edit(pair: ContainerPair, script: str) -> None:
    for node in NODES:
        pair.run(node, f"sed -i '{script}' {CONFIG} && systemctl restart kc-heartbeat.service", SOON)
    settle(pair)


def upgrade(pair: ContainerPair) -> None:
    upgrade_stopped(pair)
    settle(pair)


def replace_disk(pair: ContainerPair, top: Path) -> None:
    """node2 gets an empty disk for web1, and the installation runs with an inventory that does not mention backups."""
    pair.fail_disk("node2", "web1", True)
    pair.wait(lambda: "Diskless" in pair.run("node2", "cat $KC_PROC_DRBD").stdout, SOON, "the disk has failed")
    pair.fail_disk("node2", "web1", False, empty=True)
    settle(pair)
    ControlMachine(pair, top, {"kisscluster_network": "leave", **NOT_IN_CONTAINERS}).play()
    assert all(pair.read(node, CONFIG).startswith("# Written by Ansible") for node in NODES)
    settle(pair)


def afternoon(pair: ContainerPair, calendar: Calendar, day: int, top: Path) -> None:
    if day == UPGRADE:
        upgrade(pair)
    elif day == NEW_DISK:
        replace_disk(pair, top)
    elif day + 1 == NO_STORE.start:
        pair.run("node1", f"mv {STORE} {STORE}.gone")
    elif day + 1 == NO_STORE.stop:
        pair.run("node1", f"mv {STORE}.gone {STORE}")
    elif day + 1 == NO_LINE.start:
        edit(pair, "s/^backup /#&/")
    elif day + 1 == NO_LINE.stop:
        edit(pair, "s/^#backup /backup /")
    elif day == BUSY_DAY:
        for number in range(BY_HAND):
            calendar.at(day, 16 + number / 4, "kc-backup web1", ["node1"])


def test_sixty_nights_of_backups_keep_the_newest_and_report_each_period_without_a_backup(
        pair: ContainerPair, tmp_path: Path) -> None:
    """The last 14 nightly backups and the last 14 by hand are there, and each gap was reported within two days."""
    calendar = Calendar(pair)
    alarms: dict[str, list[int]] = {vm: [] for vm in GUESTS}  # the days on which one came
    calendar.at(0, 20, RUN_NIGHT)
    for day in range(1, NIGHTS + 1):
        if day not in NO_TIMER:
            calendar.at(day, 2.1, RUN_NIGHT)
        made = [vm for vm in GUESTS if day not in NO_STORE and (vm, calendar.name(day)) in stored_backups(pair, STORE)]
        assert made == ([] if day in (*NO_STORE, *NO_LINE, *NO_TIMER) else list(GUESTS)), day
        calendar.notify(day, 15 + day / 100)  # a little later each day: a week is then really over
        print(day, received(pair), flush=True)
        for vm, days in alarms.items():
            lines = [line for line in received(pair) if re.match(ALARM.format(vm=vm), line)]
            days += [day] * (len(lines) - len(days))
        afternoon(pair, calendar, day, tmp_path)

    expected = [NO_STORE.start + 1, NO_LINE.start, NO_LINE.start + 7, NO_TIMER.start + 1]
    assert alarms == dict.fromkeys(GUESTS, sorted(expected * len(NODES))), received(pair)
    newest = range(NIGHTS - KEPT + 1, NIGHTS + 1)
    nightly = [(vm, calendar.name(day)) for vm in GUESTS for day in newest]
    assert stored_backups(pair, STORE) == sorted(nightly + [("web1", calendar.name(BUSY_DAY))] * KEPT)
    pair.run("node1", f"ls {STORE}/web1_{calendar.name(BUSY_DAY)}_204*")  # the last one by hand began at 20:45
