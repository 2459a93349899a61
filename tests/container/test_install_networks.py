"""The installation sets up the networks of machines with more addresses: Ansible comes by one of those, and is back."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.container.conftest import sample
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_13, Site, kept_process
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
# A laboratory's node has its bridge already, and may write no setting of the kernel's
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
def test_what_the_machine_had_is_there_afterwards(machines: ContainerPair, tmp_path: Path, kind: str) -> None:
    machines.renew()
    for node in NODES:
        machines.run(node, BARE.format(own=PRODUCTION[node], switch=SWITCH))
    names = {"kisscluster_production_interface": "prod", "kisscluster_storage_interface": "stor"}
    settings = {"kisscluster_network": kind, "kisscluster_gateway": SWITCH, **names}
    second = {"ansible_host": "{{ kisscluster_production }}0"}
    site = Site(machines, tmp_path, settings, second, kept_process())
    (tmp_path / "networks.yml").write_text(PLAY)
    site.type(f"{DEBIAN_13} -i pair.yml networks.yml", {})
    for node in NODES:
        own = PRODUCTION[node]
        told = machines.run(node, f"ip -brief -4 address; ip route get {SWITCH}; ip link show stor").stdout
        assert f" {own}/24" in told and f" {own}0/32" in told and f" dev br0 src {own} " in told
        assert " mtu 1400 " in told
