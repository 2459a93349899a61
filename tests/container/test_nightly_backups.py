"""Nightly backups over real ssh, with a clock that is shifted from day to day."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.container.conftest import make_healthy, third_guest
from tests.container.nights import RUN_NIGHT, Calendar, install_shifted_clock, stored_backups
from tests.container.notifications import received
from tests.container.preparation import STORE, set_up_ssh
from tests.lab import setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, other

pytestmark = pytest.mark.hours

KEPT = 3
OWN = "/srv/own"  # web3's store; like STORE it is on node1, which both nodes reach by ssh


@pytest.fixture(scope="module", autouse=True)
def web3() -> Iterator[None]:
    with third_guest("node2"):
        yield


@pytest.fixture
def pair(containers: ContainerPair) -> ContainerPair:
    make_healthy(containers)
    set_up_ssh(containers)
    containers.run("node1", f"mkdir -p {STORE} {OWN}")
    settings = {**setup.SETTINGS, "backup": f"root@node1:{STORE}", "backups": KEPT}
    for node in NODES:
        containers.write(node, setup.CONFIG, setup.kisscluster_conf(**settings))
        own = setup.vm_conf("web3", **setup.GUESTS, backup=f"root@node1:{OWN}")
        containers.write(node, "/etc/kisscluster/vm/web3.conf", own)
    install_shifted_clock(containers)
    return containers


def test_one_night_backs_up_each_guest_to_its_store(pair: ContainerPair) -> None:
    calendar = Calendar(pair)
    for day, hour in ((0, 20), (1, 2.1), (1, 3.2)):
        calendar.at(day, hour, RUN_NIGHT)
    assert stored_backups(pair, STORE) == [("web1", calendar.name(1)), ("web2", calendar.name(1))]
    assert stored_backups(pair, OWN) == [("web3", calendar.name(1))]


def test_nightly_backups_keep_the_newest_and_report_a_failure_once(pair: ContainerPair) -> None:
    """web1 migrates every other day, and web2 is stopped on one day. From some night on, web3's backups fail."""
    nights, stopped, fails = 6, 4, 5
    calendar, place = Calendar(pair), "node1"
    calendar.at(0, 20, RUN_NIGHT)
    for day in range(1, nights + 1):
        if day == stopped:
            pair.run("node2", "kc-vm-stop web2", 60)
        if day == fails:
            # not gone: a busy machine repeats the boot test each night, and that would report the store a day earlier
            pair.run("node1", f"mount --bind --read-only {OWN} {OWN}")
        if day % 2 == 0:
            pair.run(place, "kc-migrate web1", 60)
            place = other(place)
        calendar.at(day, 2.1, RUN_NIGHT)
        calendar.at(day, 3.2, RUN_NIGHT)
        calendar.notify(day)
        assert len(received(pair)) == (len(NODES) if day > fails else 0), (day, received(pair))

    newest = [("web1", calendar.name(day)) for day in range(nights - KEPT + 1, nights + 1)]
    until_its_stop = [("web2", calendar.name(day)) for day in range(stopped - KEPT + 1, stopped + 1)]
    assert stored_backups(pair, STORE) == newest + until_its_stop
    assert stored_backups(pair, OWN) == [("web3", calendar.name(day)) for day in range(fails - KEPT, fails)]
    assert "web3: no good backup since" in received(pair)[0] and received(pair)[0].startswith("wrong ")
    seen = [json.loads(pair.run(node, "kc-status --json", check=False).stdout) for node in NODES]
    for facts in seen:
        [trouble] = [item for item in facts["problems"] if item["topic"] == "backup"]
        assert trouble["about"] == "web3" and f"since {calendar.name(fails - 1)} " in trouble["text"]
        assert OWN in trouble["text"] and trouble["command"] == "kc-backup web3"
    ages = [{row["name"]: row["backup"] for row in facts["vms"]} for facts in seen]
    assert ages[0] == ages[1] and all(ages[0].values())

    pair.run("node1", f"umount {OWN}")
    calendar.at(nights + 1, 2.1, RUN_NIGHT)
    calendar.notify(nights + 1)
    assert [line.split()[0] for line in received(pair)] == ["wrong", "well"] * len(NODES)
