"""Another machine has the pair's names and secret: the old one of a replaced node, or a copy of both nodes."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from tests.lab.net import Net, ip
from tests.lab.pair import NODES, PRODUCTION, wait
from tests.net.heartbeat_pair import DEAD, DISCONNECTED, HeartbeatPair, cut_off

COPIES = {"node1": "192.0.2.21", "node2": "192.0.2.22"}


def mac(node: str) -> str:
    return f"02:0b:00:00:00:0{node[-1]}"


@pytest.fixture(scope="module")
def beside(net: Net) -> Iterator[Net]:
    """Two more machines with their own storage link. Their switch can be connected to the pair's."""
    out = Net(prefix="old")
    ip("address", "flush", "dev", "prod", netns=out.netns)
    ip("link", "set", "prod", "address", "02:0b:00:00:00:09", netns=out.netns)
    for node in NODES:
        out.plug_veth(node)
        ip("link", "set", "br0", "address", mac(node), netns=out.prefix + node)
        ip("link", "set", "stor", "address", mac(node).replace("02:0b:00", "02:0b:01"), netns=out.prefix + node)
    ip("link", "add", "up0", "type", "veth", "peer", "name", "up1", "netns", out.netns, netns=net.netns)
    ip("link", "set", "up0", "master", "prod", netns=net.netns)
    ip("link", "set", "up1", "master", "prod", "up", netns=out.netns)
    yield out
    ip("link", "delete", "up0", netns=net.netns)
    out.close()


@pytest.fixture
def others(beside: Net, tmp_path: Path, heartbeats: HeartbeatPair) -> Iterator[HeartbeatPair]:
    """They have the pair's secret, and know its network cards."""
    heartbeats.start()
    heartbeats.settled()
    for node in NODES:
        wait(lambda node=node: heartbeats.run(node, "kc-housekeeping") and
             (heartbeats.base / node / "lib/card/production").exists(), 10, "the peer's cards are kept")
    ip("link", "set", "up0", "up", netns=heartbeats.net.netns)
    out = HeartbeatPair(tmp_path / "others", beside, heartbeats.secret)
    for node in NODES:
        (out.base / node / "lib/card").mkdir()
        for file in (heartbeats.base / node / "lib/card").iterdir():
            (out.base / node / "lib/card" / file.name).write_text(file.read_text())
    yield out
    out.close()
    ip("link", "set", "up0", "down", netns=heartbeats.net.netns)
    for netns in (heartbeats.net.netns, *NODES):
        ip("neighbour", "flush", "all", netns=netns)


def reports(heartbeats: HeartbeatPair, node: str, *macs: str) -> bool:
    found = heartbeats.read(node, "peer/duplicates") or ""
    return all(mac in found for mac in macs)


def hear_each_other(heartbeats: HeartbeatPair) -> bool:
    """Have the nodes heard each other without a gap? IP on the LAN does not count, since an address may be doubled."""
    links = [(heartbeats.read(node, "links") or "").split() for node in NODES]
    return all({"storage=up", "production=up", "ping=up", "unbroken=yes", "starting=no"} <= {*words} for words in links)


@pytest.mark.parametrize("dead", NODES)
def test_old_machine_of_a_replaced_node_is_reported_and_does_not_block_a_failover(
        heartbeats: HeartbeatPair, others: HeartbeatPair, dead: str) -> None:
    """It has the name and the addresses of node2, and a LAN cable."""
    boots = [heartbeats.read(node, "peer/boot") for node in NODES]
    others.drbd("node2", DISCONNECTED)
    others.start("node2")
    for node in NODES:
        wait(partial(reports, heartbeats, node, mac("node2")), 10, f"{node} names it")
        assert mac("node2") in heartbeats.run(node, "kc-status").stdout
    wait(lambda: others.fact("node2", "member") == "no", 10, "it learns that it is no member")
    assert others.run("node2", "kc-quorum").stdout.startswith("decision=hold")
    wait(partial(hear_each_other, heartbeats), 10, "the pair hears itself")
    assert [heartbeats.read(node, "peer/boot") for node in NODES] == boots
    heartbeats.kill("node1")                               # a restart, while the other machine sends
    heartbeats.start("node1")
    wait(lambda: heartbeats.read("node2", "peer/boot") not in (None, boots[1]), 5, "new start heard")
    wait(partial(hear_each_other, heartbeats), 10, "the pair hears itself again")
    assert heartbeats.read("node1", "peer/boot") == boots[0]
    heartbeats.kill(dead)
    cut_off(heartbeats, dead)
    survivor = NODES[1 - NODES.index(dead)]
    wait(lambda: (heartbeats.read(survivor, "links") or "").startswith(DEAD), 4, "the real one is dead")
    assert heartbeats.run(survivor, "kc-quorum").stdout.startswith("decision=all")


def test_clones_of_both_nodes_are_reported_and_get_no_quorum(heartbeats: HeartbeatPair, others: HeartbeatPair) -> None:
    for node in NODES:
        file = others.base / node / "etc/kisscluster.conf"
        text = file.read_text()
        for each in NODES:
            text = text.replace(PRODUCTION[each], COPIES[each])
        file.write_text(text)
        others.inside(node, *(f"ip address {how} {PRODUCTION[node]}/24 dev br0" for how in ("delete", "add")))
        others.inside(node, *(f"ip address {how} {COPIES[node]}/24 dev br0" for how in ("add", "delete")))
    others.start()
    for node in NODES:
        wait(partial(reports, heartbeats, node, *map(mac, NODES)), 10, f"{node} names them")
        wait(lambda node=node: others.fact(node, "member") == "no", 10, "no node")
        wait(lambda node=node: others.fact(node, "starting") == "no", 10, "listened")
        assert others.run(node, "kc-quorum").stdout.startswith("decision=hold")
    assert hear_each_other(heartbeats)
