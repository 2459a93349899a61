"""Nights of backups on the pair, with real ssh, while the clock of the commands goes from day to day."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta

import pytest

from tests.container.conftest import make_healthy, third_guest
from tests.container.test_status_remedies import acquaint
from tests.lab import setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, other

pytestmark = pytest.mark.long(minutes=5)

KEPT = 3
STORE, OWN = "/srv/backup", "/srv/own"  # both on node1, which both nodes reach by ssh; web3 has its own
HEARD = "/root/heard"
PAGER = f'#!/bin/sh\necho "$KC_EVENT $2" >> {HEARD}\n'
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


@pytest.fixture(scope="module", autouse=True)
def web3() -> Iterator[None]:
    with third_guest("node2"):
        yield


@pytest.fixture
def pair(containers: ContainerPair) -> ContainerPair:
    make_healthy(containers)
    acquaint(containers)
    containers.run("node1", f"mkdir -p {STORE} {OWN}")
    settings = {**setup.SETTINGS, "backup": f"root@node1:{STORE}", "backups": KEPT}
    for node in NODES:
        containers.write(node, setup.CONFIG, setup.kisscluster_conf(**settings))
        own = setup.vm_conf("web3", **setup.GUESTS, backup=f"root@node1:{OWN}")
        containers.write(node, "/etc/kisscluster/vm/web3.conf", own)
    move_clocks(containers)
    return containers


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


def heard(pair: ContainerPair) -> list[str]:
    return [line for node in NODES for line in pair.read(node, HEARD).splitlines()]


@pytest.mark.parametrize(("nights", "stopped", "fails"), [(6, 4, 5), pytest.param(30, 12, 20, marks=pytest.mark.hours)])
def test_nights(pair: ContainerPair, nights: int, stopped: int, fails: int) -> None:
    """web1 moves every other day, web2 is stopped one day, and from some night on the backups of web3 fail."""
    calendar, place = Calendar(pair), "node1"
    calendar.at(0, 20, NIGHT)
    for day in range(1, nights + 1):
        if day == stopped:
            pair.run("node2", "kc-vm-stop web2", 60)
        if day == fails:
            pair.run("node1", f"mv {OWN} {OWN}.gone")
        if day % 2 == 0:
            pair.run(place, "kc-migrate web1", 60)
            place = other(place)
        calendar.at(day, 2.1, NIGHT)
        calendar.at(day, 3.2, NIGHT)
        calendar.notify(day)
        assert len(heard(pair)) == (day > fails), (day, heard(pair))

    newest = [("web1", calendar.name(day)) for day in range(nights - KEPT + 1, nights + 1)]
    assert stored(pair, STORE) == newest + [("web2", calendar.name(day)) for day in range(stopped - KEPT, stopped)]
    assert stored(pair, f"{OWN}.gone") == [("web3", calendar.name(day)) for day in range(fails - KEPT, fails)]
    assert "web3: no good backup since" in heard(pair)[0] and heard(pair)[0].startswith("wrong ")
    seen = [json.loads(pair.run(node, "kc-status --json", check=False).stdout) for node in NODES]
    for facts in seen:
        [trouble] = [item for item in facts["problems"] if item["topic"] == "backup"]
        assert trouble["about"] == "web3" and f"since {calendar.name(fails - 1)} " in trouble["text"]
        assert OWN in trouble["text"] and trouble["command"] == "kc-backup web3"
    ages = [{row["name"]: row["backup"] for row in facts["vms"]} for facts in seen]
    assert ages[0] == ages[1] and all(ages[0].values())

    pair.run("node1", f"mv {OWN}.gone {OWN}")
    calendar.at(nights + 1, 2.1, NIGHT)
    calendar.notify(nights + 1)
    assert [line.split()[0] for line in heard(pair)] == ["wrong", "well"]
