"""A Debian guest with a slow freeze hook keeps writing, whatever happens to its backup."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest

from kisscluster.base.exits import Failure
from kisscluster.hypervisor.agent import Agent
from tests.container.debian_server import start_shop
from tests.lab.console import BOOT, Serial
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

pytestmark = pytest.mark.hours
# Seconds of the hook. Both outlast the backup and one run of kc-thaw@. Its later runs are the same for every fault.
SLOW, SLOWEST = 180, 600
HOOK = """#!/bin/sh
test "$1" = freeze || exit 0
echo "hook begins" > /dev/ttyS0
sleep $(cat /run/hook-seconds)
echo "hook ends" > /dev/ttyS0
"""
# as the manual describes it
CONF = "[general]\nfsfreeze-hook=/etc/qemu/fsfreeze-hook\n"
PREPARE = (f"mkdir -p /etc/qemu; printf %s '{HOOK}' > /etc/qemu/fsfreeze-hook; chmod +x /etc/qemu/fsfreeze-hook; "
           f"printf %s '{CONF}' > /etc/qemu/qemu-ga.conf; echo KillMode=process >> /etc/systemd/system/agent.service; "
           "systemctl daemon-reload; systemctl restart agent")
# The containers share the host's memory, so this plays a shortage: the kernel kills the job, and for a while no
# command of ours gets the memory to start
STARVED = ("kc-failover.service", "kc-housekeeping.service", "kc-thaw@.service")
SHORTAGE = "/run/systemd/system/{}.d/shortage.conf"
READER = "(while :; do cat /dev/sd?; echo 1 > /proc/sys/vm/drop_caches; done > /dev/null &)"
PAUSES = """import sys, time
sys.path.insert(0, "/usr/share/kisscluster/lib")
from kisscluster.hypervisor import block_filters, qemu
for _ in range(int(sys.argv[1])):
    with qemu.connect("/run/kisscluster", "shop", 30) as qmp, block_filters.at_rest(qmp):
        pass
    time.sleep(0.015)  # the guest sends new requests
"""


class Shop:
    def __init__(self, pair: ContainerPair, serial: Serial) -> None:
        self.pair, self.serial = pair, serial

    def shell(self, line: str) -> None:
        def done() -> bool:
            with suppress(Failure), Agent(str(self.pair.nodes["node1"].inside("/run/kisscluster/vm/shop")), 30) as one:
                one.execute("guest-exec", 30, path="/bin/sh", arg=["-c", f"{line}; echo done > /dev/ttyS0"])
                return True
            return False

        since = len(self.serial.lines)
        self.pair.wait(done, BOOT, "its agent answers")
        self.serial.wait("^done$", "node1", since)

    def succeeds(self, line: str) -> bool:
        return self.pair.run("node1", line, check=False).returncode == 0

    def thaws(self) -> int:
        return self.pair.run("node1", "journalctl -t kc-backup").stdout.count("shop: thawed")

    @contextmanager
    def watched(self) -> Iterator[list[float]]:
        """Record the seconds between the guest's commits."""
        gaps, over = [0.0], threading.Event()

        def watch() -> None:
            row, since = self.serial.committed, time.monotonic()
            while not over.wait(0.5):
                gaps.append(time.monotonic() - since)
                if self.serial.committed > row:
                    row, since = self.serial.committed, time.monotonic()

        thread = threading.Thread(target=watch)
        thread.start()
        try:
            yield gaps
        finally:
            over.set()
            thread.join()

    def hook_ends(self, since: int) -> None:
        self.pair.wait(lambda: any("hook ends" in line.text for line in self.serial.lines[since:]),
                       SLOWEST + BOOT, "the hook ends")

    def night(self, fault: Callable[[], object]) -> float:
        """Start a nightly backup, cause the fault while the hook runs, and return the longest time without a commit."""
        for node in NODES:
            self.pair.run(node, "rm -rf /run/kisscluster/tried /var/lib/kisscluster/past/backup.failed")
        since, thaws = len(self.serial.lines), self.thaws()
        with self.watched() as gaps:
            self.pair.run("node1", "systemctl reset-failed; systemctl --no-block start kc-night")
            self.serial.wait("hook begins", "node1", since)
            fault()
            self.hook_ends(since)
            self.pair.wait(lambda: self.thaws() > thaws, 60, "the guest was frozen, and its thaw is reported")
            self.serial.wait(f"^has {self.serial.committed + 3}$", "node1", since)
        self.pair.run("node1", "systemctl stop kc-night", 150)
        assert self.succeeds("test ! -e /run/kisscluster/local/freezing/shop")
        return max(gaps)

    def kill(self) -> None:
        self.pair.run("node1", "systemctl kill --signal=KILL kc-night")

    def stop(self) -> None:
        self.pair.run("node1", "systemctl stop kc-night", 150)

    def starve(self) -> None:
        files = [SHORTAGE.format(unit) for unit in STARVED]
        for file in files:
            self.pair.write("node1", file, "[Service]\nLimitAS=8M\n")
        self.pair.run("node1", "systemctl daemon-reload")
        since = len(self.serial.lines)
        self.kill()
        self.pair.wait(lambda: self.succeeds("systemctl is-failed kc-failover"), 60, "the tick cannot start")
        self.hook_ends(since)
        self.pair.run("node1", f"rm {' '.join(files)}; systemctl daemon-reload")

    def give_up(self) -> None:
        failed = "grep -q 'did not freeze it' /var/lib/kisscluster/past/backup.failed/shop"
        self.pair.wait(lambda: self.succeeds(failed), 200, "the backup gives up")
        self.pair.wait(lambda: self.succeeds("kc-status | grep -q 'shop: it may be frozen'"), 120, "it is reported")


def start_with_backups(pair: ContainerPair, serial: Serial, tmp_path: Path) -> Shop:
    """The guest's nightly backup is due now."""
    at = pair.run("node1", "date +%H:%M").stdout.strip()
    for node in NODES:
        pair.run(node, "mkdir -p /srv/backup")
    start_shop(pair, serial, tmp_path, f"backup: /srv/backup\nbackup_at: '{at}'\n")
    return Shop(pair, serial)


@pytest.mark.rare
def test_guest_keeps_writing_after_being_paused_3000_times_as_for_a_backup(
        pair: ContainerPair, serial: Serial, tmp_path: Path) -> None:
    """All threads share one processor, and the guest reads all the time. That makes QEMU likely to lose an interrupt.
    """
    shop = start_with_backups(pair, serial, tmp_path)
    shop.shell(READER)
    pair.write("node1", "/root/pauses.py", PAUSES)
    pair.run("node1", f"taskset -apc {max(os.sched_getaffinity(0))} $(cat /run/kisscluster/vm/shop/pid)")
    for _ in range(6):
        pair.run("node1", "python3 /root/pauses.py 500", 300)
        serial.wait(f"^has {serial.committed + 2}$", "node1")


@pytest.mark.parametrize("hooks", [
    pytest.param({Shop.kill: SLOW}, id="is killed"),
    pytest.param({Shop.give_up: SLOW, Shop.kill: SLOWEST, Shop.stop: SLOW, Shop.starve: SLOW}, id="ends in any way",
                 marks=pytest.mark.rare)])
def test_guest_with_frozen_file_systems_writes_again_within_a_minute_when_its_backup_fails(
        pair: ContainerPair, serial: Serial, tmp_path: Path, hooks) -> None:
    shop = start_with_backups(pair, serial, tmp_path)
    shop.shell(PREPARE)
    for fault, seconds in hooks.items():
        shop.shell(f"echo {seconds} > /run/hook-seconds")
        gap = shop.night(partial(fault, shop))
        print(f"{fault.__name__}: no commit for {gap:.1f} s at most", flush=True)
        assert gap < 60
    pair.wait(lambda: not shop.succeeds("kc-status | grep -q 'may be frozen'"), 60, "the alarm has ended")
