"""Networks as people have them before the installation. The cards are `prod` and `stor`."""

from __future__ import annotations

from typing import NamedTuple

MAIN = "/etc/network/interfaces"
PREAMBLE = "source /etc/network/interfaces.d/*\n\n# The loopback network interface\nauto lo\niface lo inet loopback\n\n"
STATIC = """\
allow-hotplug prod
iface prod inet static
\taddress 192.0.2.11/24
\tgateway 192.0.2.1
\t# dns-* options are implemented by the resolvconf package, if installed
\tdns-nameservers 192.0.2.1
\tdns-search office.example
"""
DHCP = "allow-hotplug prod\niface prod inet dhcp\n"
AUTO = "# This is an autoconfigured IPv6 interface\niface prod inet6 auto\n"
RESOLV = {"/etc/resolv.conf": "search office.example\nnameserver 192.0.2.1\n"}
ROUTED = STATIC.replace("/24", "/23") + """\
\tmtu 1400
\tup ip route add 203.0.113.0/24 via 192.0.2.2
auto prod:1
iface prod:1 inet static
\taddress 192.0.2.110/23
"""
IPV6 = """\
iface prod inet6 static
\taddress 2001:db8::11/64
\tgateway 2001:db8::1
\tup ip -6 route add 2001:db8:7::/48 via 2001:db8::1
"""
THIRD = """\
auto backup
iface backup inet static
\tpre-up ip link add backup type veth
\taddress 203.0.113.130/25
"""
PROXMOX = """\
iface prod inet manual
iface stor inet manual
auto vmbr0
iface vmbr0 inet static
\taddress 192.0.2.11/24
\tgateway 192.0.2.1
\tbridge-ports prod
\tbridge-stp off
\tbridge-fd 0
"""
WIRED = "/etc/systemd/network/20-wired.network"
NETWORKD = """\
[Match]
Name=prod
[Network]
Address=192.0.2.11/24
Gateway=192.0.2.1
[Route]
Destination=203.0.113.0/24
Gateway=192.0.2.2
"""
PROFILE = "/etc/NetworkManager/system-connections/Wired connection 1"
DESKTOP = """\
[connection]
id=Wired connection 1
uuid=6a6e191a-4a8b-47ea-bc38-ef8b98748281
type=802-3-ethernet
interface-name=prod
[802-3-ethernet]
[ipv4]
method=auto
[ipv6]
method=auto
ip6-privacy=2
"""
NETPLAN = "network: {version: 2, ethernets: {prod: {dhcp4: true, dhcp4-overrides: {use-domains: true}}}}\n"
WITH_NETWORKD, WITH_MANAGER = "systemctl enable systemd-networkd", "systemctl enable NetworkManager"
WITH_RESOLVED = ("systemctl unmask systemd-resolved && systemctl enable systemd-resolved"
                 " && ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf")
ROUTE, ADVERTISED = "routes 203.0.113.0/24 via 192.0.2.2", "reaches 2001:db8:1::1"


class Start(NamedTuple):
    files: dict[str, str]
    command: str = "true"  # before the first boot
    works: tuple[str, ...] = (ADVERTISED,)  # beyond the gateway and the names; so that the case shows what it claims
    refusals: dict[str, str] = {}  # for a mode: what the playbook must name


def by_ifupdown(stanzas: str) -> dict[str, str]:
    return {MAIN: PREAMBLE + stanzas, **RESOLV}


def in_both_modes(reason: str) -> dict[str, str]:
    return {"networkd": reason, "ifupdown": reason}


STARTS = {
    "installer static": Start(by_ifupdown(STATIC)),
    "installer dhcp": Start({MAIN: PREAMBLE + DHCP}),
    "installer dhcp and ipv6": Start({MAIN: PREAMBLE + DHCP + AUTO}),
    "interfaces.d": Start({**by_ifupdown(""), f"{MAIN}.d/lan": STATIC.replace("allow-hotplug", "auto")}),
    "prefix, route, alias and mtu": Start(by_ifupdown(ROUTED), works=(ROUTE, "has 192.0.2.110 with MTU 1400")),
    "static ipv6": Start(by_ifupdown(STATIC + IPV6), works=("routes 2001:db8:7::/48 via 2001:db8::1",)),
    "third card": Start(by_ifupdown(f"{STATIC}{THIRD}auto stor\niface stor inet static\n\taddress 10.0.0.1/30\n"),
                        works=("has 203.0.113.130 with MTU 1500", "routes 10.0.0.0/30 via link")),
    "ethtool": Start(by_ifupdown(f"{STATIC}\tpost-up ethtool -K prod tso off || true\n"),
                     works=("tcp-segmentation-offload: off",), refusals={"networkd": "line 14: post-up ethtool"}),
    "policy routing": Start(by_ifupdown(f"{STATIC}\tup ip route add default via 192.0.2.2 table 7\n"),
                            refusals=in_both_modes("The route to 0.0.0.0/0 on prod cannot be kept")),
    "firewall": Start({**by_ifupdown(STATIC), "/etc/nftables.conf": 'table inet f { chain c { iifname "prod"; }; }\n'},
                      "systemctl enable nftables", refusals=in_both_modes("list ruleset` names prod in line 3")),
    "former proxmox": Start(by_ifupdown(PROXMOX)),
    "networkd": Start({WIRED: NETWORKD, **RESOLV}, WITH_NETWORKD, (ROUTE, ADVERTISED)),
    "networkmanager": Start({PROFILE: DESKTOP}, f"chmod 600 '{PROFILE}' && {WITH_MANAGER}"),
    "netplan with resolved": Start({"/etc/netplan/50-lan.yaml": NETPLAN}, f"{WITH_NETWORKD} && {WITH_RESOLVED}"),
}
