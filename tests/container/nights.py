"""Run the nightly jobs of many days in a row, by shifting the clock of the commands."""

from __future__ import annotations

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta

from tests.container.notifications import HOOK, RECEIVED
from tests.container.preparation import drop_in
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

# Containers share the host's clock. So only these commands get a shifted date, also when they call each other or
# come by ssh. Their monotonic clock is not shifted
SHIFTED_COMMANDS = ("kc-backup", "kc-compare", "kc-night", "kc-notify", "kc-prove", "kc-status")
SHIFT_CLOCK = """\
#!/bin/sh
export FAKETIME="$(cat /run/later)" FAKETIME_DONT_FAKE_MONOTONIC=1
name=$(basename "$0")
[ "$name" != kc-prove ] || set -- --timeout 5 "$@"  # these guests ask for no login
exec env LD_PRELOAD=/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1 "/usr/bin/$name" "$@"
"""
# With its password agent, systemctl sometimes ended by SIGTERM
RUN_NIGHT = "systemctl start --no-ask-password kc-night.service"
NIGHT_TIME = 600  # seconds for a night on a busy machine


def install_shifted_clock(pair: ContainerPair) -> None:
    """From now on only a Calendar starts the nightly jobs and the notifications."""
    for node in NODES:
        pair.write(node, "/etc/kisscluster/notify.d/pager", HOOK, 0o755)
        pair.run(node, drop_in("kc-night.service", "ExecStart=", "ExecStart=/usr/local/bin/kc-night"))
        for name in SHIFTED_COMMANDS:
            pair.write(node, f"/usr/local/bin/{name}", SHIFT_CLOCK, 0o755)
        pair.run(node, f"touch {RECEIVED}; systemctl restart kc-heartbeat.service")
        pair.run(node, "systemctl stop kc-night.timer kc-notify.timer")


class Calendar:
    """Runs commands at a simulated date and hour. Day 0 is today."""

    def __init__(self, pair: ContainerPair) -> None:
        self.pair, self.today = pair, datetime.combine(date.today(), datetime.min.time())

    def at(self, day: int, hour: float, command: str, nodes: Sequence[str] = NODES) -> None:
        later = (self.today + timedelta(days=day, hours=hour)).timestamp() - time.time()

        def do(node: str) -> None:
            self.pair.write(node, "/run/later", f"{later:+.0f}")
            self.pair.run(node, command, NIGHT_TIME)
        with ThreadPoolExecutor() as pool:
            list(pool.map(do, nodes))

    def notify(self, day: int, first: float = 8) -> None:
        """Run kc-notify twice on each node: a problem must last before it is sent."""
        for hour in (first, first + 0.05):
            self.at(day, hour, "kc-notify")

    def name(self, day: int) -> str:
        return f"{self.today + timedelta(days=day):%Y-%m-%d}"


def stored_backups(pair: ContainerPair, folder: str) -> list[tuple[str, str]]:
    """The guest and the day of each backup. Any other file than a saved pair fails the test."""
    files = pair.run("node1", f"ls -A {folder}").stdout.split()
    names = [name.split("_") for name in files if not name.startswith("_pair-")]
    assert all(len(name) == 3 and name[2].endswith(".tar.zst") for name in names), files
    return sorted((vm, day) for vm, day, _ in names)
