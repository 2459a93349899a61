"""The installation names what it cannot keep."""

import pytest

from plugins.module_utils.network.facts import Address, Interface, Resolver, Route
from plugins.module_utils.network.plan import plan
from tests.unit.ansible.network.machines import (
    BARE,
    CABLE,
    INSTALLER,
    LAN,
    MAIN,
    OWN,
    installed,
    lan,
    machine,
    refusal,
    request,
)

BOND = machine(BARE._replace(master="bond0"), LAN._replace(name="bond0", kind="bond"))
VLAN = Interface("eno1.10", kind="vlan", parent="eno1", tag=10)
LEASED = LAN._replace(addresses=[OWN._replace(dynamic=True)])


def with_lines(text):
    return machine(files={MAIN: INSTALLER + text})


def by_networkd(name, text):
    return machine(files={MAIN: "", name: text}, networkd_files={"eno1": [name]})


CASES = {
    "192.0.2.11 is on bond0, of the kind bond": (request(), BOND),
    "eno1 is a port of the bond bond0": (request(production={"interface": "eno1"}), BOND),
    "Set kisscluster_production_interface: eno1 and kisscluster_production_vlan: 10.":
        (request("networkd", {"interface": "eno1.10"}), machine(VLAN)),
    "The vlan eno1.10 on eno1 would stop working": (request(), machine(VLAN)),
    'kisscluster_storage_interface is "eth7": expected one of eno1, eno2':
        (request(storage={"interface": "eth7"}), machine()),
    "several unused cards: eno2, eno3.": (request(), machine(Interface("eno3"), Interface("wlp2s0"))),
    "no unused card": (request(), machine(CABLE._replace(addresses=[Address("198.51.100.2/29")]))),
    "has br0 on VLAN 5, and br0 is the LAN's bridge": (request(bridges=[("br0", 5)]), machine()),
    "has br6 on VLAN 5, and br5 is on VLAN 5": (request(bridges=[("br5", 5), ("br6", 5)]), machine()),
    "has br5 on VLAN 6, and br5 is on VLAN 5": (request(bridges=[("br5", 5), ("br5", 6)]), machine()),
    "has br5 on VLAN 5, and br0 is on VLAN 5": (request(production={"vlan": 5}, bridges=[("br5", 5)]), machine()),
    "reaches its own network 192.0.2.0/23 through 192.0.2.1":
        (request("networkd"), machine(lan(Route("192.0.2.0/23", "192.0.2.1")))),
    "would both use eno1": (request(storage={"interface": "eno1"}), machine()),
    "expected a network of its own": (request(storage={"address": "192.0.3.1"}), machine()),
    'kisscluster_gateway has "192.0.2,1"': (request(gateway="192.0.2,1"), machine()),
    "kisscluster_production_prefix is 244": (request(production={"prefix": 244}), machine()),
    "ip address delete 192.0.2.130/23 dev eno1": (request(), machine(lan(Address("192.0.2.130/23", dynamic=True)))),
    "a DHCP client that the playbook cannot stop": (request(), machine(LEASED)),
    "The DHCP client of eno3": (request(), machine(LEASED, Interface("eno3", [Address("198.51.100.2/29")]),
                                                   files={MAIN: "iface eno1 inet dhcp\niface eno3 inet dhcp\n"})),
    "The route to 0.0.0.0/0 on eno1 cannot be kept": (request(), machine(lan(Route("0.0.0.0/0", unusual="table")))),
    "line 9: up ethtool -K eno1 tso off: this setting of eno1 cannot be kept. Set kisscluster_network: ifupdown":
        (request("networkd"), with_lines("up ethtool -K eno1 tso off")),
    "line 9: up ip route add blackhole": (request(), with_lines("up ip route add blackhole 203.0.113.0/24")),
    "line 9: up ip route add default via 192.0.2.1; mount":
        (request(), with_lines("up ip route add default via 192.0.2.1; mount /nas")),
    "line 9: wpa-password: this": (request(), with_lines("wpa-password secret")),
    "line 10: bridge_ports: this may also": (request(), with_lines("iface br9 inet manual\nbridge_ports eno2")),
    "line 9: mapping eno*": (request(), with_lines("mapping eno*\nscript /bin/guess")),
    f"does not read {MAIN}.d/old": (request(), machine(files={f"{MAIN}.d/old": "auto eth0"}, ifupdown_files=[MAIN])),
    "Rename the first file to 50-eno1.network": (request("networkd"), by_networkd("/run/10-cloud.network", "")),
    "/etc/20.network, line 3: Network.IPMasquerade: this":
        (request(), by_networkd("/etc/20.network", "[Network]\nDHCP = yes\nIPMasquerade=both\n")),
    "/etc/lan, line 2: 802-1x.password: this":
        (request(), machine(files={"/etc/lan": "[802-1x]\npassword=secret"}, profiles={"eno1": "/etc/lan"})),
    "sysctl.conf names eno1": (request(), machine(rules={"sysctl.conf": "net.ipv4.conf.eno1.proxy_arp=1"})),
    "nft names eno1 in line 1,": (request(), machine(rules={"nft": 'iifname "eno1" accept\noifname "br0" accept'})),
    "iptables names eno1": (request(), machine(rules={"iptables": "-A INPUT -i en+ -j ACCEPT"})),
    "eno1 has a route to 10.0.0.0/8": (request(), machine(lan(Route("10.0.0.0/8", "192.0.2.2")))),
    "10.0.0.53 is a name server": (request(), machine(files={"/etc/resolv.conf": "nameserver 10.0.0.53"})),
    "line 9: up ip route add default dev eno3": (request(), with_lines("up ip route add default dev eno3")),
    "Move them to the other node":
        (request(production={"interface": "eno3"}), installed("ifupdown", Interface("eno3"))),
    "Rename it to 50-eno3.network": (request("networkd"), installed(
        "networkd", Interface("eno3", [Address("198.51.100.2/29")]),
        files={"/etc/systemd/network/10-kisscluster-eno3.network": "# Written by Ansible"})),
    "dhcpcd.service would also": (request(), machine(active=["dhcpcd.service"])),
    "has ifupdown2": (request(), machine(has_ifupdown2=True)),
    "resolvconf takes no name servers": (request("networkd"), machine(resolver=Resolver("resolvconf"))),
    "and guests run here": (request(), machine(has_guests=True)),
}


@pytest.mark.parametrize("reason", CASES)
def test_refusal_names_the_cause_and_no_password(reason):
    text = refusal(*CASES[reason])
    assert reason in text and "secret" not in text


@pytest.mark.parametrize("rules", ['iifname { "eno1", "br0" }', "# eno1", "-i eno10", "-i eno1.10", "-i eno2",
                                   "-i eno1 -j ACCEPT\n-i br0 -j ACCEPT", "-i en+ -j DROP\n-i br0 -j DROP"])
def test_rules_that_still_hold_afterwards_are_no_obstacle(rules):
    assert plan(request(), machine(rules={"firewall": rules})).switch_over


@pytest.mark.parametrize("line", ["up ip route add 203.0.113.0/24 via 192.0.2.2", "iface eno3 inet dhcp"])
def test_line_that_the_owner_added_to_our_file_is_not_dropped(line):
    text = installed("ifupdown").files[MAIN].replace("\nsource", f"{line}\nsource")
    assert f"{line}: the playbook rewrites this file" in refusal(request(), installed("ifupdown", files={MAIN: text}))
