"""A pair begins with one machine, on the real DRBD and without Ansible."""

from __future__ import annotations

from functools import partial

import pytest

from tests.lab import package, setup, virtual
from tests.lab.pair import VMS
from tests.lab.virtual import VirtualPair

SLOW = 180  # seconds
CREATE = f"for vm in {' '.join(VMS)}; do drbdadm create-md --force $vm && drbdadm up $vm || exit; done"


def succeeds(nodes: VirtualPair, node: str, line: str) -> bool:
    return nodes.run(node, line, SLOW, check=False).returncode == 0


def wait_until_all_run_on(nodes: VirtualPair, node: str) -> None:
    for vm in VMS:
        nodes.wait(partial(virtual.counts, nodes, vm, node), SLOW, f"{vm} runs on {node}")
        acknowledged = nodes.acknowledged(vm)
        assert nodes.counter(node, vm) >= acknowledged > 0


@pytest.mark.hours
def test_single_node_survives_a_power_loss_and_later_mirrors_to_a_new_peer() -> None:
    with virtual.booted_pair(package.deb()) as nodes:
        virtual.write_config(nodes, missing="node2", **setup.SLOW)
        nodes.cable("node1", "storage", False)
        nodes.run("node1", f"{CREATE}; systemctl enable --now kisscluster.target; sync", SLOW)
        for vm in VMS:
            nodes.run("node1", f"kc-adjust --timeout 120 --first-copy {vm}", SLOW)
        wait_until_all_run_on(nodes, "node1")
        assert "node2 is not installed yet" in nodes.run("node1", "kc-status", SLOW, check=False).stdout

        nodes.power_off("node1")
        nodes.power_on("node1")
        wait_until_all_run_on(nodes, "node1")
        # an interrupted kc-configure repeats this step
        assert "adjusted=no" in nodes.run("node1", "kc-adjust --timeout 120 --first-copy web1", SLOW).stdout

        nodes.cable("node1", "storage", True)
        nodes.both(f"sed -i '/^missing/d' {setup.CONFIG}")
        nodes.run("node2", f"{CREATE}; systemctl enable --now kisscluster.target", SLOW)
        even = " && ".join(f"test -e /run/kisscluster/even/{vm}" for vm in VMS)
        nodes.wait(lambda: virtual.is_steady(nodes, "node2") and succeeds(nodes, "node2", even), SLOW, "mirrored")
        nodes.power_off("node1")
        wait_until_all_run_on(nodes, "node2")
