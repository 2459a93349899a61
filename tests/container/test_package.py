"""The package in a running pair: upgrading, stopping and removing it stops no guest."""

from __future__ import annotations

import time

from tests.container.checks import CALM, both_decide, fact, steady
from tests.container.preparation import unpack
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, VMS

RUNNING = "systemctl show -P MainPID kc-heartbeat.service"


OLDER = """\
systemctl stop kc-heartbeat
cd /run/kisscluster && chgrp _kisscluster . && chmod 1775 . && chown _kisscluster wake && chmod 755 lock
mv heartbeat/* . && rm -r heartbeat
systemctl start kc-heartbeat
"""


def test_upgrade_restarts_the_heartbeat_and_no_guest(cluster: ContainerPair) -> None:
    """From the folders of the first release, in which kc-heartbeat wrote beside root."""
    start = time.monotonic()
    for node in NODES:
        unpack(cluster, node)
        cluster.run(node, OLDER)
        cluster.wait(lambda node=node: "starting=no" in fact(cluster, node, "links"), 8, "it beats")  # type: ignore[misc]
        cluster.run(node, "cd /run/kisscluster && test ! -L links -a ! -e heartbeat && kc-quorum")
        before = cluster.run(node, RUNNING).stdout
        cluster.run(node, "systemctl stop kc-notify.timer")  # which the first release had not
        timers = "kc-notify.timer && systemctl is-active kc-night.timer"
        cluster.run(node, f"dpkg -i /tmp/new.deb && systemctl is-active {timers}")
        assert cluster.run(node, RUNNING).stdout not in (before, "0\n")
        modes = cluster.run(node, "cd /run/kisscluster && stat -c '%a %U' . lock wake heartbeat").stdout
        assert modes.split("\n")[:4] == ["755 root", "700 root", "755 root", "755 _kisscluster"]
    both_decide(cluster, "home ")
    for vm in VMS:
        steady(cluster, vm, start, CALM)


def test_stopped_target_leaves_the_guests(cluster: ContainerPair) -> None:
    start = time.monotonic()
    cluster.run("node1", "systemctl stop kisscluster.target")
    ended = "test $(systemctl is-active kc-heartbeat.service) = inactive"
    cluster.wait(lambda: not cluster.run("node1", ended, check=False).returncode, 10, "the heartbeat ends")
    cluster.wait(lambda: "hold" in cluster.run("node1", "kc-failover; true").stdout, 10, "node1 holds")
    cluster.wait(lambda: fact(cluster, "node2", "links").startswith("storage=down"), 10, "node2 notices")
    cluster.run("node1", "systemctl start kisscluster.target")
    both_decide(cluster, "home ")
    for vm in VMS:
        steady(cluster, vm, start, CALM)


def test_removal_is_refused_while_a_guest_runs(cluster: ContainerPair) -> None:
    start = time.monotonic()
    ended = cluster.run("node1", "dpkg -r kisscluster 2>&1", check=False)
    assert ended.returncode and "primary on this node: web1" in ended.stdout
    assert cluster.run("node1", "kc-status -q; systemctl is-active kc-heartbeat.service").stdout == "active\n"
    steady(cluster, "web1", start, CALM)
