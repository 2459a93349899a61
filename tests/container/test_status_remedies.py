"""A script that does not know the fault types the commands that kc-status and kc-resolve suggest, and so repairs it."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

import pytest

from kisscluster.cluster.observe.state_files import FAILOVER_OVERDUE
from tests.container.conftest import connected, make_healthy, sample, third_guest
from tests.container.preparation import GOOD_FILES, set_up_ssh
from tests.container.repairs import (
    REPAIR_TIME,
    REPORT_TIME,
    SETTLE_TIME,
    Problem,
    assert_no_further_loss,
    has_no_problem,
    missing_writes,
    read_status,
    replace_node2,
    runs_on,
    wait_for_mirrored_writes,
)
from tests.lab import setup
from tests.lab.container import DISK_MEBIBYTES, DISKS, ContainerPair
from tests.lab.pair import NODES, VMS, other, slowness, wait
from tests.scenario.faults import RUN, fill, free

pytestmark = pytest.mark.hours

LINES = 12  # of a command's output are shown when a test fails


@pytest.fixture(scope="module", autouse=True)
def web3() -> Iterator[None]:
    with third_guest():
        yield


@pytest.fixture
def pair(containers: ContainerPair) -> ContainerPair:
    """A healthy pair, wherever its guests run."""
    if containers.spoiled or not (connected(containers) and has_no_problem(containers)):
        make_healthy(containers)
        set_up_ssh(containers)
    wait(lambda: all(has_config_copy(containers, node) for node in NODES), REPORT_TIME, "both have a copy", 0.5)
    return containers


def has_config_copy(pair: ContainerPair, node: str) -> bool:
    """Has the node saved a copy of its configuration? It does so shortly after its first start."""
    return not pair.run(node, "test -e /run/kisscluster/kept", check=False).returncode


class Operator:
    """An administrator who knows only what kc-status prints."""

    def __init__(self, pair: ContainerPair) -> None:
        self.pair = pair
        self.typed: list[Problem] = []
        self.begun = time.monotonic()

    def until_healthy(self) -> None:
        self.until(lambda is_healthy: is_healthy and connected(self.pair))

    def until(self, is_done: Callable[[bool], bool]) -> None:
        """Type the first suggested command, and read the status again. Untried commands come before repeated ones."""
        end = time.monotonic() + REPAIR_TIME * slowness()
        is_healthy, problems = read_status(self.pair)
        while not is_done(is_healthy):
            assert time.monotonic() < end, "\n".join(["still reported:", *map(str, problems), "", *self.history()])
            offered = [line for line in problems if line.command and self.pair.is_on(line.node)]
            if offered:
                self.type(min(offered, key=self.typed.count))
            before, moment = problems, time.monotonic()
            while problems == before and not is_done(is_healthy) and time.monotonic() < moment + SETTLE_TIME:
                time.sleep(0.5)
                is_healthy, problems = read_status(self.pair)

    def type(self, line: Problem) -> None:
        self.typed.append(line)
        output = self.run(line.node, line.command.replace("kc-resolve --keep", "kc-resolve --yes --keep"))
        if choice := re.search(r"^ +(kc-resolve .*--keep .*)$", output, re.M):
            self.run(line.node, f"{choice[1]} --yes")
        elif re.search(r" (9\d|100)% ", output) and (largest := re.search(r" KiB (/\S+)\s*\Z", output)):
            self.run(line.node, f"rm {largest[1]}")

    def run(self, node: str, command: str) -> str:
        done = self.pair.run(node, f"bash -c {shlex.quote(command)} 2>&1", timeout=60, check=False)
        print(f"{time.monotonic() - self.begun:5.1f} {node}# {command}", *done.stdout.splitlines()[-LINES:], sep="\n")
        return done.stdout

    def history(self) -> list[str]:
        return [f"typed: {line}" for line in self.typed]


class Fault(NamedTuple):
    """A command that breaks a node, and one that cleans up what KISScluster cannot."""

    node: str
    typed: str
    after: str = "true"


def sed(file: str, change: str) -> str:
    return f"sed -i {shlex.quote(change)} {file} && ! cmp -s {file} {GOOD_FILES}{file}"


DUMP = "{ dd if=/dev/zero of=%s/dump bs=1k 2>/dev/null; true; }"  # fills a file system of 3 MiB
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


@pytest.mark.parametrize("name", sample(FAULTS, "secret", hours=["guest"]))
def test_suggested_commands_repair_a_misconfigured_node(pair: ContainerPair, name: str) -> None:
    fault, before = FAULTS[name], missing_writes(pair)
    overdue = FAILOVER_OVERDUE if name == "masked-failover" else 0
    pair.run(fault.node, fault.typed)
    try:
        pair.wait(lambda: not has_no_problem(pair), overdue + REPORT_TIME, "kc-status reports it")
        Operator(pair).until_healthy()
    finally:
        pair.run(fault.node, fault.after)
    wait_for_mirrored_writes(pair)
    assert_no_further_loss(pair, before)


def test_suggested_commands_resolve_a_split_brain_of_all_guests(pair: ContainerPair) -> None:
    """Both networks between the nodes fail while both reach the switch, so all guests run twice."""
    moment = time.monotonic()
    pair.net.part("production", True)
    pair.cable("node1", "storage", False)
    for vm in VMS:
        for node in NODES:
            pair.wait(lambda vm=vm, node=node: pair.dots(vm).after(moment + 1, node), REPORT_TIME, f"{vm} on {node}")
    pair.net.part("production", False)
    pair.cable("node1", "storage", True)
    Operator(pair).until_healthy()
    wait_for_mirrored_writes(pair)


def test_suggested_commands_start_a_stale_copy_and_later_resync_the_peer(pair: ContainerPair) -> None:
    """The node with the newer data dies, and the loss is accepted. Then that node returns."""
    newer = runs_on(pair, "web1")
    older = other(newer)
    pair.cable(newer, "storage", False)
    ahead = "test -e /var/lib/kisscluster/ahead/web1"
    pair.wait(lambda: not pair.run(newer, ahead, check=False).returncode, REPORT_TIME, "it runs alone")
    moment = time.monotonic()
    pair.wait(lambda: pair.dots("web1").after(moment + 1, newer), REPORT_TIME, "it keeps writing")
    pair.power_off(newer)
    moment = time.monotonic()
    Operator(pair).until(lambda _: all(pair.dots(vm).after(moment, older) for vm in VMS))
    pair.cable(newer, "storage", True)
    pair.power_on(newer)
    Operator(pair).until_healthy()
    wait_for_mirrored_writes(pair)


MAILER = "#!/bin/sh\ncat >> /root/mail\n"


def test_root_gets_a_mail_about_a_dead_node(containers: ContainerPair) -> None:
    """It uses the installed timer and unit, and a new pair that has sent no notification yet."""
    pair = containers
    make_healthy(pair)
    set_up_ssh(pair)
    for node in NODES:
        pair.write(node, "/usr/sbin/sendmail", MAILER, 0o755)
    pair.power_off("node1")
    lines = "^Subject: lab: critical: node1 is dead; all guests run$", "^Now running on node2: "
    has_mail = " && ".join(f"grep '{line}' /root/mail" for line in lines)
    pair.wait(lambda: not pair.run("node2", has_mail, check=False).returncode, 3 * REPORT_TIME, "root has mail")
    pair.power_on("node1")
    Operator(pair).until_healthy()


@pytest.mark.rare  # test_replace_page replaces a machine too
def test_suggested_commands_bring_a_replacement_machine_into_the_pair(pair: ContainerPair) -> None:
    """The new machine has the package, kisscluster.conf and the secret. Its disks are empty."""
    replace_node2(pair, "/etc/environment", "/usr/local/bin/editor", setup.CONFIG, setup.SECRET)
    pair.run("node2", f"truncate -s {DISK_MEBIBYTES}M {' '.join(DISKS.values())}")
    pair.run("node2", "systemctl enable --now kisscluster.target")
    Operator(pair).until_healthy()
    wait_for_mirrored_writes(pair)


@pytest.mark.parametrize("on_its_node", [pytest.param(True, marks=pytest.mark.hours), False])
def test_suggested_commands_resync_a_replaced_disk(pair: ContainerPair, on_its_node: bool) -> None:
    """The disk fails on the guest's node or on the peer, and an empty one replaces it."""
    node = runs_on(pair, "web1") if on_its_node else other(runs_on(pair, "web1"))
    before = missing_writes(pair)
    pair.fail_disk(node, "web1", True)
    pair.wait(lambda: not has_no_problem(pair), REPORT_TIME, "kc-status reports it")
    pair.run(node, f"rm {DISKS['web1']}.meta {DISKS['web1']} && truncate -s {DISK_MEBIBYTES}M {DISKS['web1']}")
    Operator(pair).until_healthy()
    wait_for_mirrored_writes(pair)
    assert_no_further_loss(pair, before)


def test_kc_compare_finds_a_corrupted_copy_and_the_suggested_command_repairs_it(pair: ContainerPair) -> None:
    """The guest writes meanwhile. A difference in the first comparison would count as old data."""
    node = runs_on(pair, "web1")  # an earlier test may have moved it
    pair.run(node, "kc-compare --share 100 web1", timeout=REPAIR_TIME)
    pair.run(other(node), f"printf broken | dd of={DISKS['web1']} bs=4k seek=300 conv=notrunc")
    done = pair.run(node, "kc-compare --share 100 web1", timeout=REPAIR_TIME, check=False)
    assert (done.returncode, done.stdout) == (1, "vm=web1 same=no differing=1\n"), done.stderr
    assert "kc-compare --mend web1" in pair.run(node, "kc-status", check=False).stdout
    Operator(pair).until_healthy()
    read = f"dd if={DISKS['web1']} bs=4k skip=300 count=1 status=none | md5sum"
    assert pair.run(node, read).stdout == pair.run(other(node), read).stdout
    assert pair.run(node, "kc-compare --share 100 web1", timeout=REPAIR_TIME).stdout == "vm=web1 same=yes differing=0\n"
    wait_for_mirrored_writes(pair)
