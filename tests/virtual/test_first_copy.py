"""A pair begins with one machine, on the real DRBD and without Ansible."""

from __future__ import annotations

from functools import partial

import pytest

from tests.lab import healthy_pair, setup, virtual
from tests.lab.pair import VMS
from tests.lab.virtual import VirtualPair
from tests.virtual.conftest import SharedPair

SLOW = 180  # seconds of the nodes
CREATE = f"for vm in {' '.join(VMS)}; do drbdadm create-md --force $vm && drbdadm up $vm || exit; done"


@pytest.fixture
def nodes(shared: SharedPair) -> VirtualPair:
    pair = shared.replace(partial(healthy_pair.new, volumes=1))
    virtual.prepare(pair)
    return pair


def succeeds(nodes: VirtualPair, node: str, line: str) -> bool:
    return nodes.run(node, line, SLOW * nodes.slower, check=False).returncode == 0


def wait_until_all_run_on(nodes: VirtualPair, node: str) -> None:
    for vm in VMS:
        nodes.wait(partial(virtual.counts, nodes, vm, node), SLOW * nodes.slower, f"{vm} runs on {node}")
        acknowledged = nodes.acknowledged(vm)
        assert nodes.counter(node, vm) >= acknowledged > 0


@pytest.mark.hours
def test_single_node_survives_a_power_loss_and_later_mirrors_to_a_new_peer(nodes: VirtualPair) -> None:
    slow = SLOW * nodes.slower
    virtual.write_config(nodes, missing="node2", **setup.SLOW)
    nodes.cable("node1", "storage", False)
    nodes.run("node1", f"{CREATE}; systemctl enable --now kisscluster.target; sync", slow)
    for vm in VMS:
        nodes.run("node1", f"kc-adjust --timeout 120 --first-copy {vm}", slow)
    wait_until_all_run_on(nodes, "node1")
    assert "node2 is not installed yet" in nodes.run("node1", "kc-status", slow, check=False).stdout

    nodes.power_off("node1")
    nodes.power_on("node1")
    wait_until_all_run_on(nodes, "node1")
    # an interrupted kc-configure repeats this step
    assert "adjusted=no" in nodes.run("node1", "kc-adjust --timeout 120 --first-copy web1", slow).stdout

    nodes.cable("node1", "storage", True)
    nodes.both(f"sed -i '/^missing/d' {setup.CONFIG}")
    nodes.run("node2", f"{CREATE}; systemctl enable --now kisscluster.target", slow)
    even = " && ".join(f"test -e /run/kisscluster/even/{vm}" for vm in VMS)
    nodes.wait(lambda: virtual.is_steady(nodes, "node2") and succeeds(nodes, "node2", even), slow, "mirrored")
    nodes.power_off("node1")
    wait_until_all_run_on(nodes, "node2")
