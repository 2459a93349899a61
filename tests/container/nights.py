"""Run the nightly jobs of many days in a row, by shifting the clock of the commands."""

from __future__ import annotations

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta

from tests.container.notifications import HEARD, PAGER
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, other

# Containers have their host's clock. Theirs stays, and so does what is measured since boot: only these live in
# another night, also where they call each other, or by ssh
PROGRAMS = ("kc-backup", "kc-compare", "kc-night", "kc-notify", "kc-prove", "kc-status")
LATER = """\
#!/bin/sh
export FAKETIME="$(cat /run/later)" FAKETIME_DONT_FAKE_MONOTONIC=1
name=$(basename "$0")
[ "$name" != kc-prove ] || set -- --timeout 5 "$@"  # these guests ask for no login
exec env LD_PRELOAD=/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1 "/usr/bin/$name" "$@"
"""
UNIT = "[Service]\nExecStart=\nExecStart=/usr/local/bin/kc-night\n"
# with its agent for passwords it ended by SIGTERM now and then
NIGHT = "systemctl start --no-ask-password kc-night.service"
MINUTES = 600  # seconds for a night on a busy machine


def move_clocks(pair: ContainerPair) -> None:
    """From now on only a Calendar starts the nights' work and the messages."""
    for node in NODES:
        pair.write(node, "/etc/kisscluster/notify.d/pager", PAGER, 0o755)
        pair.write(node, "/etc/systemd/system/kc-night.service.d/later.conf", UNIT)
        pair.run(node, "systemctl daemon-reload")
        for name in PROGRAMS:
            pair.write(node, f"/usr/local/bin/{name}", LATER, 0o755)
        pair.run(node, f"touch {HEARD}; systemctl restart kc-heartbeat.service")
        pair.run(node, "systemctl stop kc-night.timer kc-notify.timer")  # which that has started


class Calendar:
    """Day 0 is today; at a time of the day both nodes do something, at once."""

    def __init__(self, pair: ContainerPair) -> None:
        self.pair, self.today = pair, datetime.combine(date.today(), datetime.min.time())

    def at(self, day: int, hour: float, command: str, nodes: Sequence[str] = NODES) -> None:
        later = (self.today + timedelta(days=day, hours=hour)).timestamp() - time.time()

        def do(node: str) -> None:
            self.pair.write(node, "/run/later", f"{later:+.0f}")
            self.pair.run(node, command, MINUTES)
        with ThreadPoolExecutor() as pool:
            list(pool.map(do, nodes))

    def notify(self, day: int, first: float = 8) -> None:
        """Each node looks twice, and hears what the other one has told: their timers never strike together for long."""
        for hour in (first, first + 0.05):
            for node in NODES:
                self.at(day, hour, "kc-notify", [node])
                self.pair.wait(lambda node=node: self.told(node) == self.told(other(node), "peer/"),  # type: ignore[misc]
                               20, f"it is heard what {node} has told")

    def told(self, node: str, of: str = "") -> str:
        return self.pair.run(node, f"ls /run/kisscluster/{of}local/told", check=False).stdout

    def name(self, day: int) -> str:
        return f"{self.today + timedelta(days=day):%Y-%m-%d}"


def stored(pair: ContainerPair, folder: str) -> list[tuple[str, str]]:
    """Of whom, and of which day; whatever else lies there would not come apart."""
    names = [name.split("_") for name in pair.run("node1", f"ls -A {folder}").stdout.split()]
    assert all(len(name) == 3 and name[2].endswith(".tar.zst") for name in names)
    return sorted((vm, day) for vm, day, _ in names)
