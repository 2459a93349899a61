"""kc-status is not green while a guest stands still or is cut off, and a refused start is repeated."""

from __future__ import annotations

import pytest

from tests.container.conftest import make_healthy, runs
from tests.lab import migration, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

pytestmark = pytest.mark.hours  # the simulator and tests/cli cover the same code

PATIENCE = 75.0  # seconds


def wait_for_status(pair: ContainerPair, text: str, shown: bool = True, nodes: tuple[str, ...] = NODES) -> None:
    def agree() -> bool:
        return all((text in pair.run(node, "kc-status", check=False).stdout) == shown for node in nodes)
    print(f"{text}: {shown} after {pair.wait(agree, PATIENCE, text):.0f} s")


def test_guests_that_are_paused_or_hang_during_a_migration_are_reported(containers: ContainerPair) -> None:
    pair = containers
    make_healthy(pair, {**setup.GUESTS, "memory": 256})
    pair.spoiled = True
    migration.fill(pair, "node1", "web1", 256, migration.RANDOM)
    migration.narrow(pair, 12)
    pair.run("node1", "kc-migrate --no-wait web1")
    wait_for_status(pair, "MiB/s")
    pair.run("node2", "kc-monitor web2 qmp stop")
    wait_for_status(pair, "web2: the guest is halted")
    pair.run("node2", "kc-monitor web2 qmp cont")
    pair.run("node1", "systemctl kill --signal=STOP kc-vm@web1")
    wait_for_status(pair, "web1: its QEMU hangs")
    assert [pair.run(node, "kc-check", check=False).returncode for node in NODES] == [2, 2]
    pair.run("node1", "systemctl kill --signal=CONT kc-vm@web1")
    wait_for_status(pair, "[halted]", shown=False)


def test_further_bridge_that_loses_its_cable_or_card_is_reported_and_gets_no_guest(cluster: ContainerPair) -> None:
    cluster.spoiled = True
    for node in NODES:
        cluster.run(node, "ip link add br1 up type bridge && ip link add eno3 up master br1 type veth peer name plug"
                          " && ip link set plug up")
        cluster.run(node, "sed -i 's/^bridge.*/bridge = br1/' /etc/kisscluster/vm/web1.conf")
    cluster.run("node1", "kc-vm-stop web1", PATIENCE)
    cluster.run("node2", "kc-vm-start web1", PATIENCE)
    for node in NODES:  # a container has no real card that would mark the bridge
        cluster.run(node, "cd /run/kisscluster && mkdir -p local/wired"
                          " && flock lock/_housekeeping sh -c 'echo yes > local/wired/br1'")
    cluster.run("node2", "ip link set plug down")
    wait_for_status(cluster, "br1 has no signal on eno3")
    wait_for_status(cluster, "[config]", shown=False)
    assert "its network is down on node2" in cluster.run("node1", "kc-migrate web1 2>&1", check=False).stdout
    cluster.run("node2", "ip link set plug up")
    wait_for_status(cluster, "[uplink]", shown=False)
    cluster.run("node1", "ip link set eno3 nomaster")
    wait_for_status(cluster, "br1 has lost its network card")


@pytest.mark.rare
def test_guest_starts_again_if_its_failure_could_not_be_recorded(cluster: ContainerPair) -> None:
    cluster.spoiled = True
    units = "/run/systemd/system"
    cluster.run("node1", f"mkdir -p {units}/kc-vm-failed@.service.d {units}/kc-vm@.service.d")
    cluster.write("node1", f"{units}/kc-vm-failed@.service.d/slow.conf",
                  "[Service]\nTimeoutStartSec=1\nExecStartPre=/bin/sleep 9\n")
    cluster.write("node1", f"{units}/kc-vm@.service.d/fail.conf", "[Service]\nExecStartPre=test ! -e /run/fail\n")
    cluster.run("node1", "touch /run/fail && systemctl daemon-reload && systemctl kill --signal=KILL kc-vm@web1")
    wait_for_status(cluster, "systemd does not start it", nodes=("node1",))
    cluster.run("node1", "rm /run/fail")
    cluster.wait(lambda: runs(cluster, "web1", "node1"), 2 * PATIENCE, "it runs again")
