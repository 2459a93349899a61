"""A node as Debian's installer leaves it has its LAN after each boot, with its own kernel and udev."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from tests.lab.network_play import NetworkPlay
from tests.lab.office_lan import BASICS, FILES, assert_is_a_node, assert_works, office_lan, what_works
from tests.lab.starting_networks import DHCP, MAIN, PREAMBLE
from tests.lab.stock import StockPair
from tests.lab.stock_image import LAN_CARD, STORAGE_CARD

MODES = ("networkd", "ifupdown")
PATIENCE = 180  # seconds
TAGGED, ROUTER = "198.51.100.11", "198.51.100.1"
# The host's kernel may lack VLANs and bonds. So the card `lan` leads to a switch in a namespace of the node.
TAGGED_SWITCH = f"""\
[Unit]
DefaultDependencies=no
Wants=network-pre.target
Before=network-pre.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip netns add switch
ExecStart=ip link add lan address 02:00:00:00:00:11 type veth peer name port netns switch
ExecStart=ip -n switch link set port up
ExecStart=ip -n switch link add link port name port.10 up type vlan id 10
ExecStart=ip -n switch address add {ROUTER}/25 dev port.10
[Install]
WantedBy=sysinit.target
"""
VLAN = f"auto lan.10\niface lan.10 inet static\n address {TAGGED}/25\n up ip route add 203.0.113.0/24 via {ROUTER}\n"
BOND = f"""\
auto bond0
iface bond0 inet static
 pre-up ip link add bond0 type bond mode active-backup && ip link set lan master bond0
 address {TAGGED}/25
 post-down ip link delete bond0
"""


def assert_works_after_boots(pair: StockPair, before: set[str], boots: int, *port_and_address: str) -> None:
    for _ in range(boots):
        pair.reboot("node1")
        assert_works(pair, before, PATIENCE)
        assert_is_a_node(pair, *port_and_address)


@pytest.mark.parametrize(("mode", "method"), [("networkd", "static"), ("ifupdown", "dhcp")])
@pytest.mark.parametrize("release", [13, 12])
def test_installed_node_has_its_lan_after_each_of_five_boots(
        tmp_path: Path, release: int, mode: str, method: str) -> None:
    with closing(StockPair(release, ["node1"])) as pair:
        mac = pair.read("node1", f"/sys/class/net/{LAN_CARD}/address").strip()
        with office_lan(pair.net, tmp_path, mac):
            pair.run("node1", "sed -i s/example.org/office.example/ /etc/resolv.conf", PATIENCE)
            if method == "dhcp":
                pair.run("node1", f"systemctl stop ifup@{LAN_CARD} && : > /etc/resolv.conf", PATIENCE)
                pair.write("node1", MAIN, PREAMBLE + DHCP.replace("prod", LAN_CARD))
                pair.run("node1", f"systemctl start ifup@{LAN_CARD}", PATIENCE)
            assert_works(pair, BASICS, PATIENCE)
            before = what_works(pair)
            NetworkPlay(pair, tmp_path).install(mode)
            assert_works(pair, before, PATIENCE)
            assert_works_after_boots(pair, before, 5, LAN_CARD)


def test_node_that_version_0_4_installed_has_its_lan_after_the_upgrades_mend(tmp_path: Path) -> None:
    with closing(StockPair(13, ["node1"])) as pair:
        play = NetworkPlay(pair, tmp_path)
        play.install_released("networkd", LAN_CARD, STORAGE_CARD)
        play.mend()
        assert_works_after_boots(pair, {"answers at 192.0.2.11", "routes default via 192.0.2.1"}, 1, LAN_CARD)


@pytest.mark.parametrize("mode", [pytest.param(MODES[0], marks=pytest.mark.hours), *MODES[1:]])
def test_bond_is_refused_untouched_and_a_vlan_is_kept(tmp_path: Path, mode: str) -> None:
    with closing(StockPair(13, ["node1"])) as pair:
        play = NetworkPlay(pair, tmp_path)
        pair.write("node1", "/etc/systemd/system/switch.service", TAGGED_SWITCH)
        pair.write("node1", f"{MAIN}.d/lan", BOND)
        pair.run("node1", "systemctl enable --now switch && ifup bond0", PATIENCE)
        files, before = pair.run("node1", FILES, PATIENCE).stdout, what_works(pair)
        assert "of the kind bond" in play.install(mode, expect=2, production=TAGGED, ping=ROUTER)
        assert pair.run("node1", FILES, PATIENCE).stdout == files
        assert_works(pair, before, PATIENCE)

        pair.run("node1", "ifdown bond0", PATIENCE)
        pair.write("node1", f"{MAIN}.d/lan", VLAN)
        pair.run("node1", "ifup lan.10", PATIENCE)
        before = what_works(pair) | {f"reaches {ROUTER}", f"routes 203.0.113.0/24 via {ROUTER}"}
        play.install(mode, production=TAGGED, ping=ROUTER, storage_vlan=30, bridges=[{"name": "br20", "vlan": 20}])
        assert_works(pair, before, PATIENCE)
        assert_works_after_boots(pair, before, 1, "prod.10", TAGGED)
        pair.run("node1", "test -e /sys/class/net/br20/brif/prod.20 && ip address show stor.30 | grep 10.0.0.1/")
