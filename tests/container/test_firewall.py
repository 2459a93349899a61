"""firewalld starts on a running pair. kc-status reports what it blocks, and suggests commands that open it."""

from __future__ import annotations

import json

import pytest

from tests.container.conftest import connected, healthy, runs
from tests.lab import setup
from tests.lab.container import DISKS, ContainerPair
from tests.lab.pair import NODES, PRODUCTION, SWITCH

pytestmark = pytest.mark.hours

TOPICS = {"bridged", "firewall"}
# A network namespace on the bridge plays a guest
GUEST = """
ip netns add guest
ip link add tap0 type veth peer name eth0 netns guest
ip link set tap0 master br0 up
ip -n guest address add {address}/24 dev eth0
ip -n guest link set eth0 up
"""
# The switch refuses a connection to that port. A firewall gives another error, or none
REACHES = f"ip netns exec guest timeout 2 bash -c ': > /dev/tcp/{SWITCH}/9' 2>&1 | grep -q refused"
# Lets the container change the kernel settings of its own networks
OWN_SETTINGS = """
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,rw,bind /proc/sys/net
rm /etc/systemd/system/systemd-sysctl.service
systemctl daemon-reload
"""


@pytest.fixture
def pair(containers: ContainerPair) -> ContainerPair:
    containers.renew()
    for node in NODES:
        guest = GUEST.format(address=f"{PRODUCTION[node]}0")
        containers.run(node, f"set -e; {OWN_SETTINGS} {guest}")
    setup.write_config(containers, DISKS, setup.GUESTS, **setup.SETTINGS)
    setup.start(containers)
    containers.wait(lambda: healthy(containers), 60, "the pair is healthy")
    return containers


def reaches(pair: ContainerPair) -> list[bool]:
    """Do the machines on each node's bridge reach the LAN?"""
    return [pair.run(node, REACHES, check=False).returncode == 0 for node in NODES]


def problems(pair: ContainerPair, node: str) -> dict[str, str]:
    """Check the firewall now, and return the suggested command for each of its problems."""
    pair.run(node, "systemctl start kc-notify.service")
    found = json.loads(pair.run(node, "kc-status --json", check=False).stdout)["problems"]
    return {item["topic"]: item["command"] for item in found if item["topic"] in TOPICS and item["about"] == "pair"}


def test_commands_suggested_by_kc_status_open_the_firewall_for_guests_and_peer(pair: ContainerPair) -> None:
    assert reaches(pair) == [True, True]
    for node in NODES:
        assert not problems(pair, node)
        pair.run(node, "systemctl enable --now firewalld")
    assert reaches(pair) == [False, False]
    for node in NODES:
        found = problems(pair, node)
        assert set(found) == TOPICS
        for command in found.values():
            pair.run(node, command)
        assert not problems(pair, node)
    assert reaches(pair) == [True, True]
    pair.cable("node1", "storage", False)
    pair.wait(lambda: not connected(pair), 20, "the cable is out")
    pair.cable("node1", "storage", True)
    pair.wait(lambda: healthy(pair), 60, "mirrored again")
    pair.run("node1", "kc-migrate web1", timeout=60)
    pair.wait(lambda: runs(pair, "web1", "node2"), 10, "it has moved")
