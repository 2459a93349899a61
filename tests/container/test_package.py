"""The package in a running pair: upgrading, stopping and removing it stops no guest."""

from __future__ import annotations

import time

from tests.container.checks import MAX_PAUSE, assert_ran_at_home, state_file, wait_for_decision
from tests.container.preparation import copy_package
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, VMS

HEARTBEAT_PID = "systemctl show -P MainPID kc-heartbeat.service"


def test_package_upgrade_restarts_the_heartbeat_and_no_guest(cluster: ContainerPair) -> None:
    start = time.monotonic()
    for node in NODES:
        copy_package(cluster, node)
        before = cluster.run(node, HEARTBEAT_PID).stdout
        output = cluster.run(node, "dpkg -i /tmp/new.deb 2>&1").stdout
        assert not any(text in output for text in ("triggering units", "still be activated", "daemon-reload")), output
        assert cluster.run(node, HEARTBEAT_PID).stdout not in (before, "0\n")
        modes = cluster.run(node, "cd /run/kisscluster && stat -c '%a %U' . lock wake heartbeat").stdout
        assert modes.split("\n")[:4] == ["755 root", "700 root", "755 root", "755 _kisscluster"]
        cluster.wait(lambda node=node: "starting=no" in state_file(cluster, node, "links"), 8, "it has started")
    wait_for_decision(cluster, "home ")
    for vm in VMS:
        assert_ran_at_home(cluster, vm, start, MAX_PAUSE)


def test_stopping_kisscluster_target_leaves_the_guests_running(cluster: ContainerPair) -> None:
    start = time.monotonic()
    cluster.run("node1", "systemctl stop kisscluster.target")
    ended = "test $(systemctl is-active kc-heartbeat.service) = inactive"
    cluster.wait(lambda: not cluster.run("node1", ended, check=False).returncode, 10, "the heartbeat ends")
    cluster.wait(lambda: "hold" in cluster.run("node1", "kc-failover; true").stdout, 10, "node1 holds")
    cluster.wait(lambda: state_file(cluster, "node2", "links").startswith("storage=down"), 10, "node2 notices")
    cluster.run("node1", "systemctl start kisscluster.target")
    wait_for_decision(cluster, "home ")
    for vm in VMS:
        assert_ran_at_home(cluster, vm, start, MAX_PAUSE)


def test_package_removal_is_refused_while_a_guest_runs(cluster: ContainerPair) -> None:
    start = time.monotonic()
    ended = cluster.run("node1", "dpkg -r kisscluster 2>&1", check=False)
    assert ended.returncode and "primary on this node: web1" in ended.stdout
    assert cluster.run("node1", "kc-status -q; systemctl is-active kc-heartbeat.service").stdout == "active\n"
    assert_ran_at_home(cluster, "web1", start, MAX_PAUSE)
