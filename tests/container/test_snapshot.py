"""kc-snapshot and kc-rollback on the container pair."""

from __future__ import annotations

import json

import pytest

from tests.lab.container import ContainerPair
from tests.lab.pair import NODES
from tests.lab.rollback import check_migration_voids_snapshot, check_rollback, wait_for_writes

pytestmark = pytest.mark.hours


def test_kc_rollback_restores_the_disks_and_a_migration_invalidates_the_guests_snapshot(cluster: ContainerPair) -> None:
    assert check_rollback(cluster) < 20
    check_migration_voids_snapshot(cluster)


def test_reboot_empties_a_node_that_has_a_snapshot(cluster: ContainerPair) -> None:
    cluster.spoiled = True
    cluster.run("node1", "kc-snapshot web1", 120)
    boots = cluster.boots("node1")
    cluster.run("node1", "systemctl reboot", check=False)
    wait_for_writes(cluster, "node2")
    cluster.wait(lambda: cluster.boots("node1") > boots, 240, "node1 is back")
    void = "is void: its service was stopped"
    cluster.wait(lambda: void in cluster.run("node1", "kc-status", check=False).stdout, 120, "the snapshot is void")


def generation(pair: ContainerPair, node: str) -> str:
    """The guest's generation ID, as its QEMU on that node reports it."""
    wait_for_writes(pair, node)
    return str(json.loads(pair.run(node, "kc-monitor web1 qmp query-vm-generation-id", 60).stdout)["guid"])


def test_vm_generation_id_changes_with_a_rollback_but_not_with_a_restart_or_failover(cluster: ContainerPair) -> None:
    """Away from home, the guest restarts on the node that has its snapshot."""
    pair = cluster
    for node in NODES:
        pair.run(node, "sed -i '/^hardware/d; $a hardware = 6' /etc/kisscluster/vm/web1.conf")
    pair.run("node1", "kc-vm-stop web1 && kc-vm-start web1", 120)
    first = generation(pair, "node1")
    pair.wait(lambda: not pair.run("node1", "kc-migrate web1", 120, check=False).returncode, 60, "web1 moves")
    assert generation(pair, "node2") == first
    pair.wait(lambda: not pair.run("node2", "kc-snapshot web1", 120, check=False).returncode, 60, "it has a snapshot")
    pair.wait(lambda: "until its snapshot ends" in pair.run("node1", "kc-status", check=False).stdout, 60, "it is seen")
    assert "running=node2" in pair.run("node1", "kc-vm-stop web1 && kc-vm-start web1", 120).stdout
    assert generation(pair, "node2") == first
    pair.run("node2", "kc-rollback --yes web1", 120)
    second = generation(pair, "node1")
    assert second != first
    # a power loss before a rollback writes: the lock keeps it from taking the disk
    pair.run("node1", "kc-snapshot web1", 120)
    pair.run("node1", "setsid flock /run/kisscluster/lock/web1 sleep 600 > /dev/null 2>&1 &")
    pair.run("node1", "setsid kc-rollback --yes web1 > /dev/null 2>&1 &")
    has_flag = "grep 'not begun' /var/lib/kisscluster/words/unfinished/web1"
    pair.wait(lambda: not pair.run("node2", has_flag, check=False).returncode, 60, "node2 has the flag")
    pair.power_off("node1")
    assert generation(pair, "node2") == second
