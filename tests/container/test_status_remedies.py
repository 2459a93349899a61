"""A program that knows nothing of the fault types what kc-status and kc-resolve print, and the pair gets well."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

import pytest

from tests.container.conftest import connected, make_healthy, sample, third_guest
from tests.container.preparation import RIGHT, acquaint
from tests.container.repairs import (
    LONG,
    SETTLES,
    SOON,
    Line,
    behind,
    goes_on,
    green,
    new_machine,
    nothing_lost,
    runs_on,
    screens,
)
from tests.lab import setup
from tests.lab.container import DISK_MEBIBYTES, DISKS, ContainerPair
from tests.lab.pair import NODES, VMS, other, slowness, wait
from tests.scenario.faults import RUN, fill, free

pytestmark = pytest.mark.long(minutes=3)

LINES = 12  # of what a command said are shown when a test fails


@pytest.fixture(scope="module", autouse=True)
def web3() -> Iterator[None]:
    with third_guest():
        yield


@pytest.fixture
def pair(containers: ContainerPair) -> ContainerPair:
    """A pair that is well, wherever its guests run."""
    if containers.spoiled or not (connected(containers) and green(containers)):
        make_healthy(containers)
        acquaint(containers)
    wait(lambda: all(kept(containers, node) for node in NODES), SOON, "they have kept the configuration", 0.5)
    return containers


def kept(pair: ContainerPair, node: str) -> bool:
    """Has it a copy of the configuration to go on with? It makes that a moment after its first start."""
    return not pair.run(node, "test -e /run/kisscluster/kept", check=False).returncode


class Follower:
    """Somebody at night, who has only what is on the screen."""

    def __init__(self, pair: ContainerPair) -> None:
        self.pair = pair
        self.typed: list[Line] = []
        self.begun = time.monotonic()

    def until_green(self) -> None:
        self.until(lambda content: content and connected(self.pair))

    def until(self, well: Callable[[bool], bool]) -> None:
        """Type the first command, wait, look again; one that did not help comes after those not yet tried."""
        end = time.monotonic() + LONG * slowness()
        content, lines = screens(self.pair)
        while not well(content):
            assert time.monotonic() < end, "\n".join(["not well, and it says:", *map(str, lines), "", *self.story()])
            offered = [line for line in lines if line.command and self.pair.is_on(line.node)]
            if offered:
                self.type(min(offered, key=self.typed.count))
            before, moment = lines, time.monotonic()
            while lines == before and not well(content) and time.monotonic() < moment + SETTLES:
                time.sleep(0.5)
                content, lines = screens(self.pair)

    def type(self, line: Line) -> None:
        self.typed.append(line)
        said = self.run(line.node, line.command)
        if choice := re.search(r"^ +(kc-resolve .*--keep .*)$", said, re.M):
            self.run(line.node, f"{choice[1]} --yes")
        elif re.search(r" (9\d|100)% ", said) and (largest := re.search(r" KiB (/\S+)\s*\Z", said)):
            self.run(line.node, f"rm {largest[1]}")

    def run(self, node: str, command: str) -> str:
        done = self.pair.run(node, f"bash -c {shlex.quote(command)} 2>&1", timeout=60, check=False)
        print(f"{time.monotonic() - self.begun:5.1f} {node}# {command}", *done.stdout.splitlines()[-LINES:], sep="\n")
        return done.stdout

    def story(self) -> list[str]:
        return [f"typed: {line}" for line in self.typed]


class Fault(NamedTuple):
    """What is typed on which node to break it, and what it takes back that is not the product's."""

    node: str
    typed: str
    after: str = "true"


def sed(file: str, change: str) -> str:
    return f"sed -i {shlex.quote(change)} {file} && ! cmp -s {file} {RIGHT}{file}"


DUMP = "{ dd if=/dev/zero of=%s/dump bs=1k 2>/dev/null; true; }"  # some program's, on what has room for 3 MiB
STATE = "/var/lib/kisscluster"
FULL_STATE = (f"cp -a {STATE} /root/state && mount -t tmpfs -o size=3m state {STATE} && cp -a /root/state/. {STATE}"
              f" && {DUMP % STATE}")
FREE_STATE = f"rm -rf /root/state; cp -a {STATE} /root/state; umount -l {STATE}; cp -a /root/state/. {STATE}"
FAULTS = {
    "guest": Fault("node1", sed("/etc/kisscluster/vm/web1.conf", "s/^memory = /memory = x/")),
    "guest-elsewhere": Fault("node2", sed("/etc/kisscluster/vm/web1.conf", "s/^memory = /memory /")),
    "pair": Fault("node1", sed(setup.CONFIG, "s/^ping = /ping /")),
    "resource": Fault("node2", sed("/etc/drbd.d/web2.res", "s/protocol C;/protocol C/")),
    "no-resource": Fault("node2", "rm /etc/drbd.d/web1.res"),
    "no-resource-and-down": Fault("node2", "drbdadm down web1; rm /etc/drbd.d/web1.res"),
    "masked-guest": Fault("node2", "systemctl mask kc-vm@web1"),
    "masked-failover": Fault("node1", "systemctl mask --now kc-failover.path kc-failover.timer kc-failover.service"),
    "masked-all": Fault("node1", "systemctl mask --now kisscluster.target kc-heartbeat.service"),
    "secret": Fault("node2", "rm /etc/kisscluster/secret && kc-keygen -q && systemctl restart kc-heartbeat"),
    "run-full": Fault("node1", fill(RUN, 3072), free(RUN)),
    "state-full": Fault("node2", FULL_STATE, FREE_STATE),
}


@pytest.mark.parametrize("name", sample(FAULTS, "guest", "masked-failover", "secret"))
def test_a_mistake(pair: ContainerPair, name: str) -> None:
    fault, before = FAULTS[name], behind(pair)
    pair.run(fault.node, fault.typed)
    try:
        pair.wait(lambda: not green(pair), SOON, "it is told")
        Follower(pair).until_green()
    finally:
        pair.run(fault.node, fault.after)
    goes_on(pair)
    nothing_lost(pair, before)


def test_split_brain_of_all_guests(pair: ContainerPair) -> None:
    """Both networks between the nodes fail while both see the switch: all run twice."""
    moment = time.monotonic()
    pair.net.part("production", True)
    pair.cable("node1", "storage", False)
    for vm in VMS:
        for node in NODES:
            pair.wait(lambda vm=vm, node=node: pair.dots(vm).after(moment + 1, node), SOON, f"{vm} on {node}")  # type: ignore[misc]
    pair.net.part("production", False)
    pair.cable("node1", "storage", True)
    Follower(pair).until_green()
    goes_on(pair)


@pytest.mark.hours  # the simulator plays this too
def test_stale_copy_and_the_way_back(pair: ContainerPair) -> None:
    """The node with the newer data dies; the loss is accepted; then it returns with that data."""
    newer = runs_on(pair, "web1")
    older = other(newer)
    pair.cable(newer, "storage", False)
    ahead = "test -e /var/lib/kisscluster/ahead/web1"
    pair.wait(lambda: not pair.run(newer, ahead, check=False).returncode, SOON, "it goes on alone")
    moment = time.monotonic()
    pair.wait(lambda: pair.dots("web1").after(moment + 1, newer), SOON, "it writes on")
    pair.power_off(newer)
    moment = time.monotonic()
    Follower(pair).until(lambda _: all(pair.dots(vm).after(moment, older) for vm in VMS))
    pair.cable(newer, "storage", True)
    pair.power_on(newer)
    Follower(pair).until_green()
    goes_on(pair)


MAILER = "#!/bin/sh\ncat >> /root/mail\n"


def test_root_gets_a_mail_about_a_dead_node(containers: ContainerPair) -> None:
    """By the timer and the unit as they are installed; on a new pair, whose guests are at home and have no past."""
    pair = containers
    make_healthy(pair)
    acquaint(pair)
    for node in NODES:
        pair.write(node, "/usr/sbin/sendmail", MAILER, 0o755)
    pair.power_off("node1")
    lines = "^Subject: lab: critical: node1 is dead; all guests run$", "^Now running on node2: "
    told = " && ".join(f"grep '{line}' /root/mail" for line in lines)
    pair.wait(lambda: not pair.run("node2", told, check=False).returncode, 3 * SOON, "root is told")
    pair.power_on("node1")
    Follower(pair).until_green()


@pytest.mark.hours  # test_replace_page replaces a machine too
def test_a_node_is_replaced_by_a_new_machine(pair: ContainerPair) -> None:
    """It has what the installation gives it: the package, the pair's file and the secret; its disks are empty."""
    new_machine(pair, "/etc/environment", "/usr/local/bin/editor", setup.CONFIG, setup.SECRET)
    pair.run("node2", f"truncate -s {DISK_MEBIBYTES}M {' '.join(DISKS.values())}")
    pair.run("node2", "systemctl enable --now kisscluster.target")
    Follower(pair).until_green()
    goes_on(pair)


@pytest.mark.parametrize("below", [pytest.param(True, marks=pytest.mark.hours), False])
def test_a_disk_is_replaced(pair: ContainerPair, below: bool) -> None:
    """It fails below a guest that runs, or on the other node, and somebody puts an empty one in its place."""
    node = runs_on(pair, "web1") if below else other(runs_on(pair, "web1"))
    before = behind(pair)
    pair.fail_disk(node, "web1", True)
    pair.wait(lambda: not green(pair), SOON, "it is told")
    pair.run(node, f"rm {DISKS['web1']}.meta {DISKS['web1']} && truncate -s {DISK_MEBIBYTES}M {DISKS['web1']}")
    Follower(pair).until_green()
    goes_on(pair)
    nothing_lost(pair, before)


def test_a_copy_that_was_spoilt_below_drbd(pair: ContainerPair) -> None:
    """kc-compare finds it while the guest writes, once it has made new copies equal."""
    node = runs_on(pair, "web1")  # an earlier test may have moved it
    pair.run(node, "kc-compare --share 100 web1", timeout=LONG)
    pair.run(other(node), f"printf spoilt | dd of={DISKS['web1']} bs=4k seek=300 conv=notrunc")
    done = pair.run(node, "kc-compare --share 100 web1", timeout=LONG, check=False)
    assert (done.returncode, done.stdout) == (1, "vm=web1 same=no differing=1\n"), done.stderr
    assert "kc-compare --mend web1" in pair.run(node, "kc-status", check=False).stdout
    Follower(pair).until_green()
    read = f"dd if={DISKS['web1']} bs=4k skip=300 count=1 status=none | md5sum"
    assert pair.run(node, read).stdout == pair.run(other(node), read).stdout
    assert pair.run(node, "kc-compare --share 100 web1", timeout=LONG).stdout == "vm=web1 same=yes differing=0\n"
    goes_on(pair)
