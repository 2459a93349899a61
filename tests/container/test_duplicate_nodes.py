"""Other machines have the pair's names and secret. The pair still fails over, and they start no guest."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from tests.container.checks import assert_no_write_lost, state_file, wrote_since
from tests.container.conftest import make_healthy
from tests.lab import net, package
from tests.lab.container import ContainerPair
from tests.lab.net import ip, mac
from tests.lab.pair import NODES, PRODUCTION, VMS, Network, other, wait
from tests.lab.setup import CONFIG, SECRET

pytestmark = pytest.mark.hours  # CI has net/test_duplicate_nodes

COPIES = {"node1": "192.0.2.21", "node2": "192.0.2.22"}
NAMED = 60  # seconds until both nodes name the others
UP = "storage=up production=up ping=up trace=up unbroken=yes"


def other_mac(machine: str, network: Network) -> str:
    return "02:0b" + mac(machine, network)[5:]


@pytest.fixture
def copies(cluster: ContainerPair, monkeypatch: pytest.MonkeyPatch) -> Iterator[ContainerPair]:
    """Two switched-off machines with old copies of the pair's disks, plugged into its LAN."""
    pair = ContainerPair(package.deb())
    make_healthy(pair)
    saved = "test -s /var/lib/kisscluster/card/storage -a -s /var/lib/kisscluster/card/production"
    # a node that has never saved its peer's cards accepts any peer
    wait(lambda: not any(pair.run(node, saved, check=False).returncode for node in NODES), 30, "cards are saved", 0.5)
    for node in NODES:
        pair.write(node, SECRET, cluster.read(node, SECRET), 0o600)
        pair.power_off(node)
    ip("address", "delete", "192.0.2.1/24", "dev", "prod", netns=pair.net.netns)
    ip("link", "set", "prod", "address", other_mac("switch", "production"), netns=pair.net.netns)
    ip("link", "add", "up0", "type", "veth", "peer", "name", "up1", "netns", pair.net.netns, netns=cluster.net.netns)
    for where, port in ((cluster, "up0"), (pair, "up1")):
        ip("link", "set", port, "master", "prod", "up", netns=where.net.netns)
    monkeypatch.setattr(net, "mac", other_mac)
    yield pair
    ip("link", "delete", "up0", netns=cluster.net.netns)
    pair.close()


def status(pair: ContainerPair, node: str) -> str:
    return pair.run(node, "kc-status", check=False).stdout


def newest(pair: ContainerPair, nodes: tuple[str, ...]) -> dict[str, int]:
    """Each guest's highest counter on these nodes. DRBD may resync the copies meanwhile."""
    return {vm: max(pair.counter(node, vm) for node in nodes) for vm in VMS}


def readdress(copies: ContainerPair, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the copies other LAN addresses. They have their own storage link."""
    for node in NODES:
        file = copies.nodes[node].root / CONFIG.lstrip("/")
        text = file.read_text()
        for name, address in COPIES.items():
            text = text.replace(PRODUCTION[name], address)
        file.write_text(text)
    for node in NODES:
        monkeypatch.setitem(PRODUCTION, node, COPIES[node])


@pytest.mark.parametrize(("on", "victim"), [(("node2",), "node2"), (NODES, "node1")])
def test_failover_works_beside_machines_with_the_same_names_and_secret(
        cluster: ContainerPair, copies: ContainerPair, on: tuple[str, ...], victim: str,
        monkeypatch: pytest.MonkeyPatch) -> None:
    """They are node2's replaced machine, or clones of both nodes with their own addresses."""
    boots = [state_file(cluster, node, "peer/boot") for node in NODES]
    written = newest(copies, on)
    with monkeypatch.context() as patch:
        if on == NODES:
            readdress(copies, patch)
        for node in on:
            copies.cable(node, "storage", on == NODES)
            copies.power_on(node)
    for node in NODES:
        wait(lambda node=node: all(other_mac(name, "production") in status(cluster, node) for name in on),
             NAMED, f"{node} names the others", 0.5)
    for node in on:
        wait(lambda node=node: "another machine holds" in status(copies, node),
             NAMED, f"the other {node} knows that its place is taken", 0.5)
    for node, boot in zip(NODES, boots, strict=True):
        wait(lambda node=node: state_file(cluster, node, "links").startswith(UP), 10, f"all links of {node}")
        assert state_file(cluster, node, "peer/boot") == boot
    survivor, died = other(victim), time.monotonic()
    cluster.power_off(victim)
    for vm, settings in VMS.items():
        if settings.home == victim:
            cluster.wait(wrote_since(cluster, vm, died, survivor), 8, f"{vm} boots on {survivor}")
        assert_no_write_lost(cluster, vm, survivor)
    assert newest(copies, on) == written
