"""A state before an update, on the pair: the guest is killed, stopped, goes back, and moves."""

from __future__ import annotations

import json

import pytest

from tests.lab.container import ContainerPair
from tests.lab.pair import NODES
from tests.lab.rollback import counts, there_and_back, void_by_a_move


def test_there_and_back(cluster: ContainerPair) -> None:
    assert there_and_back(cluster) < 20
    void_by_a_move(cluster)


def generation(pair: ContainerPair, node: str) -> str:
    """As the QEMU that runs there reports it."""
    counts(pair, node)
    return str(json.loads(pair.run(node, "kc-monitor web1 qmp query-vm-generation-id", 60).stdout)["guid"])


@pytest.mark.long(minutes=1)
def test_away_from_home_with_a_generation_id(cluster: ContainerPair) -> None:
    """The guest restarts beside its snapshot. Its ID changes with the rollback, and with nothing else."""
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
    heard = "grep 'not begun' /var/lib/kisscluster/words/unfinished/web1"
    pair.wait(lambda: not pair.run("node2", heard, check=False).returncode, 60, "node2 has the mark")
    pair.power_off("node1")
    assert generation(pair, "node2") == second
