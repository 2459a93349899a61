"""Write our files for systemd-networkd, or keep it away from our interfaces."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from ipaddress import ip_address, ip_interface

from . import syntax
from .carry import Kept
from .facts import HEADER, KEPT_HEADER, NETWORKD, Files, Link, Machine

FOLDER = "/etc/systemd/network"
PREFIX = f"{FOLDER}/10-kisscluster-"
UNMANAGED = f"{FOLDER}/00-kisscluster.network"
SETTINGS = "/etc/systemd/networkd.conf.d/kisscluster.conf"
SPARES_OTHERS = f"""\
{HEADER}: other programs, such as a VPN, keep their routes
[Network]
ManageForeignRoutes=no
ManageForeignRoutingPolicyRules=no
"""
# Settings whose whole effect shows in the kernel's addresses and routes or in the name servers, or that only steer DHCP
VISIBLE = r"""
    (Match|DHCP|DHCPv4|DHCPv6|IPv6AcceptRA)\.
    |Link\.(MTUBytes|Required\w+)=
    |Network\.(Description|Address|Gateway|DHCP|DNS|Domains|LinkLocalAddressing|IPv6AcceptRA|IPv6PrivacyExtensions
              |ConfigureWithoutCarrier|IgnoreCarrierLoss|KeepConfiguration|VLAN)=
    |Address\.(Address|Broadcast|Label|Peer|PreferredLifetime)=
    |Route\.(Destination|Gateway|GatewayOn[Ll]ink|Metric|PreferredSource|Scope|MTUBytes)="""


def own_files(machine: Machine) -> list[str]:
    return [path for path, text in machine.files.items()
            if path == UNMANAGED or (path.startswith(PREFIX) and os.path.dirname(path) == FOLDER and HEADER in text)]


def written(machine: Machine) -> dict[str, Link]:
    """The links in our files, with their addresses, gateways and bridges."""
    found = {}
    for path in own_files(machine):
        if path.startswith(PREFIX) and path.endswith(".network"):
            name = path.removeprefix(PREFIX).removesuffix(".network")
            values = dict(reversed(re.findall(r"(?m)^(\w+)=(\S*)", machine.files[path])))
            found[name] = Link(name, address=values.get("Address", ""), gateway=values.get("Gateway", ""),
                               master=values.get("Bridge", ""))
    return found


def lost(machine: Machine, interface: str, bridge: str) -> Iterator[str]:
    """The places of the interface's settings that our files would not have. `bridge`: one that they define."""
    for path in machine.networkd_files.get(interface, ()):
        if path not in own_files(machine):
            known = rf"{VISIBLE}|Network\.Bridge={re.escape(bridge)}$"
            yield from syntax.unknown_settings(path, machine.files.get(path, ""), known)


def refusals(machine: Machine, manager: str, links: Collection[str]) -> Iterator[str]:
    """systemd-networkd sorts its files by name, and uses the first that matches."""
    for name, (theirs, *_) in machine.networkd_files.items():
        ours = os.path.basename(f"{PREFIX}{name}.network" if manager == "networkd" else UNMANAGED)
        if name in links and theirs in machine.files and os.path.basename(theirs) < ours:
            yield (f"systemd-networkd sets up {name} from {theirs}, and would ignore {ours}, which sorts later."
                   f" Rename the first file to 50-{name}.network, and run networkctl reload.")


def claimants(machine: Machine, links: Collection[str]) -> list[str]:
    """The owner's files that the running daemon may apply to these new links, because it has not read ours for them."""
    theirs = sorted(machine.files.keys() - own_files(machine)) if NETWORKD in machine.active else []
    return [path for path in theirs
            if path.endswith(".network") and any(may_match(machine.files[path], name) for name in links)]


def may_match(text: str, name: str) -> bool:
    """Of a new VLAN or bridge. Both get the card's MAC address, so that excludes neither."""
    settings = [setting.partition("=") for _, setting in syntax.settings(text)]
    for key, own in (("Name", [name]), ("Type", ["vlan", "bridge"]), ("PermanentMACAddress", [])):
        values = " ".join(value for found, _, value in settings if found == f"Match.{key}")
        patterns = [word.strip("\"'") for word in values.split()]
        is_plain = patterns and not any(pattern.startswith("!") for pattern in patterns)
        if is_plain and not any(fnmatchcase(word, pattern) for word in own for pattern in patterns):
            return False
    return True


def section(title: str, *lines: str, **values: object) -> str:
    """Empty values are left out, and a list gives a line for each item."""
    items = [(key, item) for key, value in values.items() for item in (value if isinstance(value, list) else [value])]
    return "\n".join([f"[{title}]", *lines, *(f"{key}={item}" for key, item in items if item), ""])


def files(links: Mapping[str, Link], dns: Sequence[str]) -> Files:
    found: Files = {}
    for name, link in links.items():
        is_lan = link.kind == "bridge" and bool(link.address)
        is_far = bool(link.gateway) and ip_address(link.gateway) not in ip_interface(link.address).network
        found[f"{PREFIX}{name}.network"] = f"{HEADER}\n" + "\n".join([
            section("Match", Name=name),
            section("Link", RequiredForOnline="routable" if is_lan else "no", MTUBytes=link.mtu),
            section("Network", "# without it DRBD gives up when the cable is pulled", ConfigureWithoutCarrier="yes",
                    IgnoreCarrierLoss="yes", LinkLocalAddressing="no", IPv6AcceptRA="no", Address=link.address,
                    Gateway="" if is_far else link.gateway, DNS=list(dns) if is_lan else [], Bridge=link.master,
                    VLAN=[one.name for one in links.values() if one.parent == name]),
            *([section("Route", Gateway=link.gateway, GatewayOnLink="yes")] if is_far else [])])
        if link.kind != "card":
            device = section("NetDev", Name=name, Kind=link.kind, MACAddress=link.mac)
            details = section("VLAN", Id=link.tag) if link.tag else section("Bridge", STP="no", ForwardDelaySec="0")
            found[f"{PREFIX}{name}.netdev"] = f"{HEADER}\n{device}\n{details}"
    return found


def unmanaged_file(links: Collection[str]) -> Files:
    return {UNMANAGED: f"{HEADER}\n{section('Match', Name=' '.join(links))}\n{section('Link', Unmanaged='yes')}"}


def kept_file(kept: Kept) -> Files:
    parts = []
    if kept.has_ipv6:
        parts.append(section("Network", LinkLocalAddressing="ipv6", IPv6AcceptRA="yes" if kept.accepts_routers else ""))
    if kept.accepts_routers and not kept.autoconfigures:
        parts.append(section("IPv6AcceptRA", UseAutonomousPrefix="no"))
    parts += [section("Address", Address=cidr) for cidr in kept.addresses]
    parts += [section("Address", Address=cidr, PreferredLifetime="0") for cidr in kept.deprecated]
    parts += [section("Route", Destination=route.to, Gateway=route.gateway, GatewayOnLink=route.gateway and "yes",
                      Metric=route.metric, PreferredSource=route.source, MTUBytes=route.mtu) for route in kept.routes]
    text = "\n".join([KEPT_HEADER.format(kept.origin), *parts])
    return {f"{PREFIX}{kept.link}.network.d/from-{kept.origin}.conf": text} if parts else {}
