"""On each kind of storage link, the real nft lets the peer connect to DRBD and to migrations, and keeps the LAN out."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from tests.cli.node import FakeNode, put
from tests.lab import setup
from tests.lab.net import Net, mac
from tests.lab.pair import NODES
from tests.lab.probe import reached, socket_in

MIRROR, MIGRATION, FOREIGN = 7790, 16010, 19999
OURS = (MIRROR, MIGRATION)
MINE, PEER = "10.0.0.1", "10.0.0.2"
PATIENCE, SILENCE = 20.0, 0.2  # seconds; a veth answers within the call that sends
# Commands for both nodes, of which $me is 1 or 2, and for the switch
LINKS = {
    "direct cable": ("", ""),
    "stacked interface": ("ip address flush dev stor; ip link add up0 up type bridge; ip link set stor master up0;"
                          "ip address add 10.0.0.$me/24 dev up0", ""),
    "second address": ("ip address flush dev stor; ip address add 10.0.0.1$me/24 dev stor;"
                       "ip address add 10.0.0.$me/24 dev stor", ""),
    "shared card": ("ip address flush dev stor; ip address add 10.0.0.$me/32 dev br0;"
                    "ip route add 10.0.0.0/24 dev br0", ""),
    # The LAN's card has answered the peer's ARP request first
    "both cards in one switch": (f"ip neighbour replace {MINE} dev stor lladdr {mac('node1', 'production')}",
                                 "ip link set node1-stor master prod; ip link set node2-stor master prod"),
    # The LAN's packets arrive on the storage card too
    "routed": ("ip address flush dev stor; ip address add 10.0.0.$me/32 dev lo; ip address add 10.$me.0.2/24 dev stor;"
               "ip route add 10.0.0.0/8 via 10.$me.0.1",
               "sysctl -q net.ipv4.ip_forward=1; for n in 1 2; do ip address add 10.$n.0.1/24 dev stor;"
               "ip route replace 10.0.0.$n via 10.$n.0.2 src 192.0.2.1; done"),
}


class Site:
    """node1 has the real ip and nft. The switch plays a machine on the LAN."""

    def __init__(self, base: Path, stack: ExitStack) -> None:
        self.stack, self.node = stack, FakeNode(base)
        net = stack.enter_context(closing(Net(prefix="ports-")))
        for name in NODES:
            net.plug_veth(name)
        for name in (*NODES, "switch"):  # a namespace inherits this machine's setting
            self.shell(name, "echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter")
        for program in ("ip", "nft"):
            (base / "bin" / program).unlink()
        self.resource = base / "root/etc/drbd.d/web1.res"
        put(self.resource, setup.drbd_resource("web1", "/dev/vg0/web1"))
        self.shell("switch", f"ip route add {MINE} via 192.0.2.11")
        self.listen(MINE)

    def shell(self, machine: str, script: str) -> str:
        return subprocess.check_output(["ip", "netns", "exec", f"ports-{machine}", "sh", "-ec", script], text=True)

    def listen(self, address: str, machine: str = "node1") -> None:
        for port in (*OURS, FOREIGN):
            server = self.stack.enter_context(socket_in(f"ports-{machine}", address))
            server.bind((address, port))
            server.listen()

    def call(self, *command: str) -> str:
        with self.node.beating():
            done = subprocess.run(["nsenter", "--net=/run/netns/ports-node1", *self.node.argv(*command)],
                                  env=self.node.environment(), capture_output=True, text=True)
        return done.stdout + done.stderr


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with ExitStack() as stack:
        yield Site(tmp_path, stack)


def connects(machine: str, *ports: int, to: str = MINE, source: str = "", user: int = 0) -> bool:
    return reached(f"ports-{machine}", to, ports, PATIENCE, source, user) == dict.fromkeys(ports, "open")


def assert_only_the_peer_connects() -> None:
    assert connects("node2", MIRROR, source=PEER) and connects("node2", MIGRATION)
    assert connects("switch", FOREIGN)
    assert reached("ports-switch", MINE, OURS, SILENCE) == {}


@pytest.mark.parametrize("link", LINKS)
def test_only_the_peer_connects_to_the_mirror_and_to_a_migration(site: Site, link: str) -> None:
    on_nodes, on_switch = LINKS[link]
    for name in NODES:
        site.shell(name, f"me={name[-1]}; {on_nodes}")
    site.shell("switch", on_switch)
    assert connects("switch", *OURS)
    site.call("kc-housekeeping")
    assert_only_the_peer_connects()


def test_machine_on_the_lan_gains_nothing_by_an_address_of_the_dead_peer(site: Site) -> None:
    site.shell("node1", "ip route add default via 192.0.2.1")
    site.shell("switch", "for port in node1-stor node2-stor node2-prod; do ip link set $port down; done")
    site.call("kc-housekeeping")
    for address in ("192.0.2.12", PEER):
        site.shell("switch", f"ip address add {address}/32 dev prod")
        assert connects("switch", FOREIGN, source="192.0.2.12")
        assert reached("ports-switch", MINE, OURS, SILENCE, address) == {}


def test_machine_behind_the_nat_of_a_node_does_not_reach_the_ports_of_the_peer(site: Site) -> None:
    site.listen(PEER, "node2")
    site.shell("switch", f"ip route add {PEER} via 192.0.2.11")
    site.shell("node1", "sysctl -q net.ipv4.ip_forward=1; nft 'add table ip nat;"
                        "add chain ip nat out { type nat hook postrouting priority 100; masquerade; }'")
    assert connects("switch", *OURS, to=PEER)
    site.call("kc-housekeeping")
    assert connects("switch", FOREIGN, to=PEER) and connects("node1", *OURS, to=PEER)
    assert reached("ports-switch", PEER, OURS, SILENCE) == {}


def test_guests_on_a_filtered_bridge_may_use_the_addresses_and_ports_of_the_nodes(site: Site) -> None:
    """The switch and node2 play the guests."""
    site.shell("node1", "ip link add br7 up type bridge nf_call_iptables 1")
    for guest, own, other in (("switch", "10.0.0.7", PEER), ("node2", PEER, "10.0.0.7")):
        site.shell("node1", f"ip link add to-{guest} up master br7 type veth peer name guest netns ports-{guest}")
        site.shell(guest, f"ip link set guest up; ip address add {own} peer {other} dev guest")
    site.listen(PEER, "node2")
    site.call("kc-housekeeping")
    assert connects("switch", *OURS, to=PEER)


def test_renamed_card_does_not_part_the_nodes_even_before_the_next_tick(site: Site) -> None:
    site.call("kc-housekeeping")
    site.shell("node1", "ip link set stor down; ip link set stor name enp4s0 up")
    assert_only_the_peer_connects()


def test_mirror_on_ipv6_is_closed_too(site: Site) -> None:
    put(site.resource, site.resource.read_text().replace(MINE, "ipv6 [FD00:0::1]").replace(PEER, "ipv6 [fd00::2]"))
    site.shell("node1", "ip address add fd00::1/64 dev stor nodad; ip address add fd01::11/64 dev br0 nodad")
    site.shell("node2", "ip address add fd00::2/64 dev stor nodad")
    site.shell("switch", "ip address add fd01::1/64 dev prod nodad; ip route add fd00::1 via fd01::11")
    site.listen("fd00::1")
    site.call("kc-housekeeping")
    assert connects("node2", MIRROR, to="fd00::1") and connects("switch", FOREIGN, to="fd00::1")
    assert reached("ports-switch", "fd00::1", [MIRROR], SILENCE) == {}
    assert "nft -f" not in site.call("kc-housekeeping", "-v")


def test_ordinary_user_connects_to_neither_port_and_a_guests_user_only_to_a_migration(site: Site) -> None:
    site.call("kc-housekeeping")
    assert connects("node1", FOREIGN, user=1000) and connects("node1", MIGRATION, user=1_900_000_007)
    assert not any(connects("node1", port, user=1000) for port in OURS)
    assert not connects("node1", MIRROR, user=1_900_000_007)


def test_ports_are_closed_before_a_disk_comes_up(site: Site) -> None:
    site.node.answer("drbdadm", "adjust", f"nft list ruleset > {site.node.base}/rules")
    site.call("kc-adjust", "web1")
    assert str(MIRROR) in (site.node.base / "rules").read_text()
    assert_only_the_peer_connects()


def test_mistyped_resource_file_neither_opens_a_port_nor_parts_the_nodes(site: Site) -> None:
    site.resource.write_text(site.resource.read_text().replace(PEER, "10.0.0.256").replace("net {", "net"))
    site.call("kc-housekeeping")
    assert_only_the_peer_connects()


def test_doctor_reports_removed_rules_and_the_tick_restores_them_beside_other_tables(site: Site) -> None:
    site.call("kc-housekeeping")
    for damage in ("flush ruleset", "flush chain inet kisscluster input", "insert rule inet kisscluster input accept"):
        site.shell("node1", f"nft {damage}; nft add table inet theirs")
        assert "open to the LAN" in site.call("kc-doctor")
        assert "nft -f" in site.call("kc-housekeeping", "-v")
        assert_only_the_peer_connects()
    assert "theirs" in site.shell("node1", "nft list tables")
    assert "open to the LAN" not in site.call("kc-doctor")
    assert "nft -f" not in site.call("kc-housekeeping", "-v")
