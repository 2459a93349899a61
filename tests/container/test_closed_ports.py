"""Our rules work beside the administrator's firewall, and leave with the package."""

import re
from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.container.conftest import connected, make_healthy, ready, runs
from tests.lab import package
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, PRODUCTION, STORAGE, other
from tests.lab.probe import reached
from tests.lint.project import ROOT

pytestmark = pytest.mark.hours  # CI has net/test_ports

PORTS, UNUSED = (7790, 7791, 16010, 16011), 9
RECIPES = dict(re.findall(r"(?m)^- (\S+): `(.*?)`", (ROOT / "docs/networks.md").read_text().replace("enp3s0", "stor")))
# Each trusts the whole LAN, so only our rules keep it out. {} is the manual's recipe.
FIREWALLS = {
    "firewalld": "systemctl start firewalld && firewall-cmd --permanent --zone=trusted --add-interface=br0 && {}",
    "ufw": "ufw allow in on br0 && ufw default allow routed && {} && ufw logging off && ufw --force enable",
    "/etc/nftables.conf": "sed -i '/hook input/a policy drop; {}; iifname br0 accept' /etc/nftables.conf"
                          " && systemctl restart nftables",
}


@pytest.fixture(scope="module")
def nodes() -> Iterator[ContainerPair]:
    with closing(ContainerPair(package.deb(), more=["ufw"])) as pair:
        yield pair


def is_closed(pair: ContainerPair, node: str) -> bool:
    """The refusal of an unused port proves that the LAN reaches the address."""
    pair.net.run("ip", "route", "replace", STORAGE[node], "via", PRODUCTION[node])
    return reached(pair.net.netns, STORAGE[node], [UNUSED, *PORTS], 1) == {UNUSED: "refused"}


def wait_until_closed(pair: ContainerPair) -> None:
    pair.wait(lambda: all(is_closed(pair, node) for node in NODES), 60, "the ports are closed")


def migrate(pair: ContainerPair, source: str) -> None:
    pair.wait(lambda: connected(pair) and ready(pair), 60, "the pair is ready")
    pair.run(source, "kc-migrate web1", timeout=60)
    pair.wait(lambda: runs(pair, "web1", other(source)), 10, "web1 has moved")


@pytest.mark.parametrize("firewall", FIREWALLS)
def test_mirror_and_migration_work_beside_a_firewall(nodes: ContainerPair, firewall: str) -> None:
    make_healthy(nodes)
    for node in NODES:
        nodes.run(node, FIREWALLS[firewall].format(RECIPES[firewall]), timeout=120)
    wait_until_closed(nodes)
    nodes.cable("node1", "storage", False)
    nodes.wait(lambda: not connected(nodes), 20, "the cable is out")
    nodes.cable("node1", "storage", True)
    for node in NODES:
        migrate(nodes, node)
        assert not re.search("open to the LAN|TCP port", nodes.run(node, "kc-doctor", check=False).stdout)


def test_removal_of_the_package_removes_only_our_table(nodes: ContainerPair) -> None:
    make_healthy(nodes)
    wait_until_closed(nodes)
    nodes.run("node1", "nft add table inet theirs && kc-standby --wait on && dpkg -r kisscluster", timeout=120)
    assert nodes.run("node1", "nft list tables").stdout == "table inet theirs\n"
