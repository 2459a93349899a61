"""After a live migration, a switch with multicast snooping must forward the guest's groups to the new node."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cli.drbd_states import PRIMARY
from tests.cli.fake_qemu import FakeQemu, fake_qemu
from tests.cli.node import FakeNode
from tests.lab.net import Net, ip
from tests.lab.pair import NODES, wait

ADDRESS, NEIGHBOURS = "2001:db8::50", "ff02::1:ff00:50"  # its solicited-node group
GROUP = "239.1.2.3"
HUB, GUEST = "hub", "guest"
# The guest sends all its membership reports within milliseconds, so none follows the migration by chance
SETTINGS = """\
net.ipv4.conf.default.igmpv3_unsolicited_report_interval=1
net.ipv6.conf.default.mldv2_unsolicited_report_interval=1
net.ipv6.conf.all.accept_dad=0
net.ipv6.conf.default.accept_dad=0
"""


def inside(netns: str, *command: str) -> str:
    argv = ["nsenter", f"--net=/run/netns/{netns}", *command]
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout


def plug(node: str) -> None:
    """Move the guest. It is behind a hub, so that its link does not change, as with QEMU."""
    for each in NODES:
        ip("link", "set", each, "nomaster", netns=HUB)
    ip("link", "set", node, "master", "hub", netns=HUB)


@pytest.fixture
def guest(net: Net) -> Iterator[None]:
    """A guest on node1 with an address and a group. It repeats no report, and no querier asks for one."""
    for netns in (HUB, GUEST):
        ip("netns", "add", netns)
    try:
        inside(GUEST, "sysctl", "-qw", *SETTINGS.split())
        ip("link", "add", "hub", "type", "bridge", "mcast_snooping", "0", netns=HUB)
        ip("link", "set", "hub", "up", netns=HUB)
        for node in NODES:
            ip("link", "add", "web1.0", "type", "veth", "peer", "name", node, "netns", HUB, netns=node)
            ip("link", "set", "web1.0", "master", "br0", "up", netns=node)
            ip("link", "set", node, "up", netns=HUB)
        plug("node1")
        ip("link", "add", "eth0", "type", "veth", "peer", "name", "guest", "netns", HUB, netns=GUEST)
        ip("link", "set", "guest", "master", "hub", "up", netns=HUB)
        ip("link", "set", "eth0", "up", netns=GUEST)
        ip("address", "add", f"{ADDRESS}/64", "dev", "eth0", "nodad", netns=GUEST)
        ip("address", "add", f"{GROUP}/32", "dev", "eth0", "autojoin", netns=GUEST)
        yield
    finally:
        for node in NODES:
            ip("link", "delete", "web1.0", netns=node, check=False)
        for netns in (GUEST, HUB):
            ip("netns", "delete", netns, check=False)


def members(net: Net, node: str) -> set[str]:
    """The groups that the switch forwards to a node."""
    found = json.loads(inside(net.netns, "bridge", "-json", "mdb", "show", "dev", "prod"))
    return {entry["grp"] for entry in found[0]["mdb"] if entry["port"] == net.port(node, "production")}


def test_switch_learns_the_multicast_groups_of_a_migrated_guest_at_once(net: Net, guest: None, tmp_path: Path) -> None:
    wait(lambda: members(net, "node1") >= {NEIGHBOURS, GROUP}, 20, "the switch knows where the guest is")
    plug("node2")
    node = FakeNode(tmp_path)
    (tmp_path / "root/sys/class/net/web1.0/tun_flags").mkdir(parents=True)
    node.drbd("web1", PRIMARY)
    node.facts({"peer/local/outgoing/web1": "gone", "local/incoming/web1": "16010 ready"})

    def paused(asked: str, _: FakeQemu) -> dict[str, str]:
        return {"status": "paused"} if asked == "query-status" else {}
    with fake_qemu(node, paused) as fake, node.beating():
        argv = node.unit("kc-migrate", "--direct", "web1")
        subprocess.run(["nsenter", "--net=/run/netns/node2", *argv], env=node.environment(), check=True)
        assert fake.was_asked("cont")
    wait(lambda: members(net, "node2") >= {NEIGHBOURS, GROUP}, 10, "it knows where the guest is now")
