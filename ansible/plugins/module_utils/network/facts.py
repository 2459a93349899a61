"""What the inventory asks for, and what the machine has."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from ipaddress import ip_interface
from typing import NamedTuple

NETWORKD, NETWORK_MANAGER = "systemd-networkd.service", "NetworkManager.service"
SERVICES = {"networkd": NETWORKD, "ifupdown": "networking.service"}
RESOLVED = "systemd-resolved.service"
OTHER_MANAGERS = ("dhcpcd.service", "connman.service")
CARD_KINDS = ("", "dsa", "ipoib", "veth")  # an Ethernet card has no kind
HEADER = "# Written by Ansible"
KEPT_HEADER = "# Written once by Ansible (kisscluster.pair.install): what {} had before. You may edit this file."
LEAVE = ("Set kisscluster_network: leave, and configure the bridge and the addresses yourself: "
         "see /usr/share/doc/kisscluster/networks.md.")

Files = dict[str, str | None]  # None removes the file


class Refusal(Exception):
    """Each argument is one reason to change nothing."""


class Side(NamedTuple):
    """The inventory's settings for the LAN or the storage link. The machine supplies those that are empty."""

    address: str
    interface: str = ""
    prefix: int = 0
    vlan: int = -1  # 0 is untagged
    mtu: int = 0


class Request(NamedTuple):
    manager: str  # a key of SERVICES
    production: Side
    storage: Side
    ping: str
    bridge: str = "br0"
    gateway: str = ""
    dns: Sequence[str] = ()
    bridges: Sequence[tuple[str, int]] = ()  # further bridges, each with its VLAN tag


class Address(NamedTuple):
    cidr: str
    dynamic: bool = False  # from DHCP or a router advertisement

    @property
    def ip(self) -> str:
        return self.cidr.partition("/")[0]

    @property
    def network(self) -> str:
        return str(ip_interface(self.cidr).network)

    @property
    def is_ipv6(self) -> bool:
        return ":" in self.cidr


class Route(NamedTuple):
    to: str  # always with a prefix length
    gateway: str = ""
    metric: int = 0
    source: str = ""
    mtu: int = 0
    advertised: bool = False  # an IPv6 router renews it
    unusual: str = ""  # what the other fields cannot express

    def words(self, interface: str) -> list[str]:
        """As `ip route` takes it. With `onlink`, the order of routes does not matter."""
        values = {"via": self.gateway, "dev": interface, "metric": self.metric, "src": self.source, "mtu": self.mtu}
        words = [word for key, value in values.items() if value for word in (key, str(value))]
        return [self.to, *words, "onlink"] if self.gateway else [self.to, *words]


class Interface(NamedTuple):
    """As the kernel has it now, without link-local and temporary addresses."""

    name: str
    addresses: Sequence[Address] = ()
    routes: Sequence[Route] = ()
    kind: str = ""
    mac: str = ""
    mtu: int = 1500
    up: bool = True
    master: str = ""  # its bridge or bond
    parent: str = ""  # the interface below a VLAN or a macvlan
    tag: int = 0
    altnames: Sequence[str] = ()


class Link(NamedTuple):
    """An interface as our files describe it."""

    name: str
    kind: str = "card"  # or "vlan" or "bridge"
    address: str = ""
    gateway: str = ""
    mac: str = ""
    mtu: int = 0
    master: str = ""
    parent: str = ""
    tag: int = 0


class Resolver(NamedTuple):
    owner: str = ""  # of resolv.conf: "resolved", "resolvconf", "unknown", or nobody
    servers: Mapping[str, Sequence[str]] = {}  # of each interface, in systemd-resolved
    domains: Mapping[str, Sequence[str]] = {}


class Machine(NamedTuple):
    interfaces: Mapping[str, Interface]
    files: Mapping[str, str] = {}  # the text of each file that the plan reads or may write
    ifupdown_files: Sequence[str] = ()  # those that ifupdown reads
    networkd_files: Mapping[str, Sequence[str]] = {}  # of each interface that it manages; drop-ins come last
    profiles: Mapping[str, str] = {}  # NetworkManager's file for each interface that it has connected
    rules: Mapping[str, str] = {}  # the firewall, scripts and settings that may name an interface, by their place
    sysctls: Mapping[str, Sequence[str]] = {}  # of each interface, as KEY=VALUE: those that a manager changes
    resolver: Resolver = Resolver()
    installed: Sequence[str] = ()  # services
    enabled: Sequence[str] = ()
    active: Sequence[str] = ()
    has_ifupdown2: bool = False
    has_guests: bool = False

    def holders(self, ip: str) -> list[str]:
        return [name for name, one in self.interfaces.items() if any(ip == own.ip for own in one.addresses)]

    def uplinks(self, bridge: str) -> list[Interface]:
        """The ports of a bridge, without the guests' taps."""
        return [one for one in self.interfaces.values() if one.master == bridge and one.kind != "tun"]

    def kernel_name(self, name: str) -> str:
        """The interface behind an alternative name, or behind an alias such as eno1:0."""
        name = name.partition(":")[0]
        return next((one.name for one in self.interfaces.values() if name in one.altnames), name)
