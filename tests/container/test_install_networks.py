"""The playbook `install` sets up the networks of machines with two addresses, and is connected by the second."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.container.conftest import sample
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_13, ControlMachine, mitogen_environment
from tests.lab.pair import NODES, PRODUCTION, SWITCH

pytestmark = pytest.mark.long(minutes=2)

PLAY = """\
- hosts: kisscluster
  gather_facts: false
  tasks:
    - include_role: {name: kisscluster.pair.kisscluster, tasks_from: network}
    - include_role: {name: kisscluster.pair.kisscluster, tasks_from: network}
    - assert: {that: kisscluster_files is not changed}
"""
# Removes the laboratory's bridge, and lets the node change the kernel settings of its networks
BARE = """\
set -e
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,rw,bind /proc/sys/net
rm /etc/systemd/system/systemd-networkd.service
systemctl daemon-reload
ip address flush dev stor
ip link set stor mtu 1400
ip link set prod nomaster
ip link delete br0
ip address add {own}/24 dev prod
ip address add {own}0/24 dev prod
ip route add default via {switch}
"""


@pytest.fixture(scope="module")
def machines() -> Iterator[ContainerPair]:
    pair = ContainerPair(None)
    yield pair
    pair.close()


@pytest.mark.parametrize("kind", sample(["networkd", "ifupdown"], "ifupdown"))
def test_install_playbook_keeps_the_machines_addresses_route_and_mtu(
        machines: ContainerPair, tmp_path: Path, kind: str) -> None:
    machines.renew()
    for node in NODES:
        machines.run(node, BARE.format(own=PRODUCTION[node], switch=SWITCH))
    names = {"kisscluster_production_interface": "prod", "kisscluster_storage_interface": "stor"}
    settings = {"kisscluster_network": kind, "kisscluster_gateway": SWITCH, **names}
    second = {"ansible_host": "{{ kisscluster_production }}0"}
    control = ControlMachine(machines, tmp_path, settings, second, mitogen_environment())
    (tmp_path / "networks.yml").write_text(PLAY)
    control.type(f"{DEBIAN_13} -i pair.yml networks.yml", {})
    for node in NODES:
        own = PRODUCTION[node]
        output = machines.run(node, f"ip -brief -4 address; ip route get {SWITCH}; ip link show stor").stdout
        assert f" {own}/24" in output and f" {own}0/32" in output and f" dev br0 src {own} " in output
        assert " mtu 1400 " in output
