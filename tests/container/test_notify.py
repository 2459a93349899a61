"""Notifications of a pair in which one node cannot send, and about a loose plug that the real kernel counts."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from tests.container.conftest import make_healthy, sample
from tests.container.nights import RUN_NIGHT, Calendar, install_shifted_clock
from tests.container.notifications import HOOK, RECEIVED, received
from tests.container.preparation import STORE, set_up_ssh
from tests.lab import setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, VMS, other

pytestmark = pytest.mark.hours

INTERRUPTIONS = 7
PAGER = "/etc/kisscluster/notify.d/pager"
OUTGOING = "/run/kisscluster/local/outgoing"
MUTE_HOOKS = {"none": "", "swallows": "exit 0", "hangs": "exec sleep 600"}
CASES = [f"{node}-{hook}" for node in NODES for hook in MUTE_HOOKS]
# Every change counts as ten minutes old at the next run. 69: a hook has failed
NOTIFY = ("kc-notify --timeout 2 || test $? = 69 || exit; "
          "touch --no-create -d '10 minutes ago' /run/kisscluster/news/*")


class MuteNode:
    """A node whose notifications reach nobody. Its peer has a pager, and both seem to have run for an hour."""

    def __init__(self, pair: ContainerPair, case: str) -> None:
        self.name, hook = case.split("-")
        self.pair, self.peer = pair, other(self.name)
        self.guest = next(name for name, vm in VMS.items() if vm.home == self.name)
        for node in NODES:
            pair.run(node, f"systemctl stop kc-notify.timer kc-notify.service; rm -f {PAGER}; : > {RECEIVED}; "
                           "rm -f /run/kisscluster/told/* /var/lib/kisscluster/told/* /run/kisscluster/series/*; "
                           "cd /run/kisscluster/local && date -d -1hour +%s > tells && touch -d -1hour tells")
        pair.write(self.peer, PAGER, f'#!/bin/sh\necho "$KC_EVENT $KC_KEY $KC_SENDER" >> {RECEIVED}\n', 0o755)
        if MUTE_HOOKS[hook]:
            pair.write(self.name, PAGER, f"#!/bin/sh\n{MUTE_HOOKS[hook]}\n", 0o755)

    def expect(self, key: str, *events: str) -> None:
        """Run kc-notify on both nodes, the mute one first, until the pager has exactly these events of the alarm."""
        def have_arrived() -> bool:
            for node in (self.name, self.peer):
                self.pair.run(node, NOTIFY)
            lines = [line for line in received(self.pair) if key in line.split()]
            return lines == [f"{event} {key} {self.peer}" for event in events]
        self.pair.wait(have_arrived, 60, f"{self.peer}'s pager has {events} for {key}")


@pytest.fixture
def pair(cluster: ContainerPair) -> Iterator[ContainerPair]:
    """The shared pair, which is left without the test's hooks."""
    yield cluster
    for node in NODES:
        cluster.run(node, f"rm -f {PAGER} {RECEIVED}; systemctl start kc-notify.timer; "
                          "rm -f /run/kisscluster/told/* /var/lib/kisscluster/told/*; kc-notify")


@pytest.mark.parametrize("case", sample(CASES, "node1-none", hours=["node2-hangs"]))
def test_peer_reports_the_failed_disk_of_a_mute_node_and_its_repair(pair: ContainerPair, case: str) -> None:
    mute = MuteNode(pair, case)
    pair.fail_disk(mute.name, mute.guest, True)
    mute.expect(f"disk.{mute.guest}", "wrong")
    if case.endswith("hangs"):
        mute.expect(f"notify.{mute.name}", "wrong")
    left = f"grep -q '^Connected Secondary/Primary' /run/kisscluster/drbd/{mute.guest} && ! test -e {OUTGOING}/*"
    pair.wait(lambda: not pair.run(mute.name, left, check=False).returncode, 60, "the guest has left its failed disk")
    pair.fail_disk(mute.name, mute.guest, False)
    pair.run(mute.name, f"kc-adjust {mute.guest}")
    mute.expect(f"disk.{mute.guest}", "wrong", "well")


@pytest.mark.parametrize("case", sample(CASES, "node2-swallows"))
def test_peer_reports_the_failed_backups_of_a_mute_node_and_their_end(containers: ContainerPair, case: str) -> None:
    """Each node has a store of its own, and the mute node's is read-only for two nights."""
    pair, calendar = containers, Calendar(containers)
    make_healthy(pair)
    set_up_ssh(pair)
    for node in NODES:
        pair.run(node, f"mkdir -p {STORE}")
        pair.write(node, setup.CONFIG, setup.kisscluster_conf(**setup.SETTINGS, backup=STORE, prove_every=0))
    install_shifted_clock(pair)
    mute = MuteNode(pair, case)
    pair.run(mute.name, f"mount --bind --read-only {STORE} {STORE}")
    for day, hour in ((0, 20), (1, 2.1), (2, 2.1), (2, 8)):
        calendar.at(day, hour, RUN_NIGHT)
    mute.expect(f"backup.{mute.guest}", "wrong")
    pair.run(mute.name, f"umount {STORE}")
    calendar.at(3, 2.1, RUN_NIGHT)
    mute.expect(f"backup.{mute.guest}", "wrong", "well")


def wait_for_next_notify(pair: ContainerPair) -> None:
    """Wait until the timer has run kc-notify once more on each node."""
    last = "/run/kisscluster/last/kc-notify"
    before = {node: pair.read(node, last) for node in NODES}
    pair.wait(lambda: all(pair.read(node, last) != before[node] for node in NODES), 90, "kc-notify has run")


def test_flapping_storage_link_sends_one_notification(cluster: ContainerPair) -> None:
    """Each interruption is too short for a notification. Together they cause one from each node."""
    for node in NODES:
        cluster.write(node, PAGER, HOOK, 0o755)
        cluster.run(node, "touch -d -1hour /run/kisscluster/peer/boot")  # a recent boot would explain the losses
        cluster.run(node, f"touch {RECEIVED}; systemctl start kc-notify.service")
    for _ in range(INTERRUPTIONS):
        cluster.cable("node1", "storage", False)
        time.sleep(3)
        cluster.cable("node1", "storage", True)
        time.sleep(6)  # out of step with kc-notify's 40 s, or two of its runs could each meet an interruption
    cluster.wait(lambda: received(cluster), 180, "a notification arrives")
    for _ in range(2):
        wait_for_next_notify(cluster)
    for node in NODES:
        [line] = cluster.read(node, RECEIVED).splitlines()
        assert "the storage cable lost its signal" in line and line.endswith("; all guests run")
