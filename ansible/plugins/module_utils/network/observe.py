"""Read the machine's network from the kernel and from the files of its managers."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import suppress
from glob import glob
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any

from . import ifupdown, name_servers, network_manager, networkd, syntax
from .facts import (
    NETWORK_MANAGER,
    NETWORKD,
    OTHER_MANAGERS,
    RESOLVED,
    SERVICES,
    Address,
    Interface,
    Machine,
    Resolver,
    Route,
)

ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8"}
ENCODING = "latin-1"  # keeps comments of any encoding
FILES = (f"{ifupdown.FOLDER}/*", f"{networkd.PREFIX}*", f"{networkd.PREFIX}*.d/*", networkd.UNMANAGED,
         f"{networkd.FOLDER}/*.network", "/run/systemd/network/*.network",
         networkd.SETTINGS, network_manager.UNMANAGED, name_servers.RESOLV_CONF, name_servers.FOR_RESOLVED,
         name_servers.FOR_NETWORK_MANAGER)
RULES = ("/etc/sysctl.conf", "/etc/sysctl.d/*.conf", "/etc/rc.local", "/etc/network/routes", "/etc/network/if-*up.d/*",
         "/etc/NetworkManager/dispatcher.d/*", "/etc/networkd-dispatcher/*/*")
FIREWALLS = ("nft -s list ruleset", "iptables-save", "ip rule")
IPV6_SETTINGS = ("disable_ipv6", "addr_gen_mode", "accept_ra", "autoconf", "use_tempaddr")
PLAIN_ROUTE = {"dst", "gateway", "dev", "protocol", "scope", "prefsrc", "metric", "flags", "pref", "expires", "metrics"}
PLAIN_PROTOCOLS = ("boot", "static", "dhcp", "kernel")


def foreign(rules: str) -> str:
    """Without KISScluster's own table, which follows a changed interface. The lines keep their numbers."""
    return re.sub(r"(?ms)^table inet kisscluster \{.*?^\}", lambda ours: "\n" * ours[0].count("\n"), rules)


def output(*command: str, check: bool = False) -> str:
    """Empty if the program is not installed."""
    if not check and not shutil.which(command[0], path=ENVIRONMENT["PATH"]):
        return ""
    return subprocess.run(command, env=ENVIRONMENT, stdin=subprocess.DEVNULL, capture_output=True, encoding=ENCODING,
                          timeout=120, check=check).stdout


def texts(paths: Iterable[str]) -> dict[str, str]:
    return {path: Path(path).read_bytes().decode(ENCODING) for path in paths if os.path.isfile(path)}


def expand(patterns: Iterable[str]) -> list[str]:
    return [path for pattern in patterns for path in sorted(glob(pattern))]


def machine() -> Machine:
    units = services()
    active = [name for name, unit in units.items() if unit["ActiveState"] == "active"]
    found = interfaces()
    read = ifupdown_files(ifupdown.MAIN)
    managed = networkd_files(found) if NETWORKD in active else {}
    connected = profiles() if NETWORK_MANAGER in active else {}
    files = [*expand(FILES), *read, *(path for paths in managed.values() for path in paths), *connected.values()]
    rules = texts(expand(RULES)) | {f"The output of `{line}`": foreign(output(*line.split())) for line in FIREWALLS}
    return Machine(
        found, texts(files), read, managed, connected, rules, {name: sysctls(name) for name in found},
        resolver(RESOLVED in active),
        installed=[name for name, unit in units.items() if unit["LoadState"] != "not-found"],
        enabled=[name for name, unit in units.items() if unit["UnitFileState"] == "enabled"], active=active,
        has_ifupdown2="ifupdown2" in os.path.realpath("/sbin/ifup"), has_guests=has_guests())


def services() -> dict[str, dict[str, str]]:
    names = [*SERVICES.values(), NETWORK_MANAGER, RESOLVED, *OTHER_MANAGERS]
    shown = output("systemctl", "show", "--property=LoadState,ActiveState,UnitFileState", *names, check=True)
    return {name: dict(re.findall(r"(\w+)=(.*)", part)) for name, part in zip(names, shown.split("\n\n"), strict=True)}


def has_guests() -> bool:
    """By the command line, because a guest's process is named kc-NAME."""
    for file in map(Path, glob("/proc/[0-9]*/cmdline")):
        with suppress(OSError):  # the process has ended
            if re.match(rb"(/usr/bin/)?(qemu-system-x86|kvm\0)", file.read_bytes()):
                return True
    return False


# The kernel


def interfaces() -> dict[str, Interface]:
    links = json.loads(output("ip", "-json", "-details", "address", check=True))
    ipv4 = json.loads(output("ip", "-json", "-4", "route", "show", "table", "all", check=True))
    has_ipv6 = os.path.exists("/proc/net/if_inet6")
    ipv6 = json.loads(output("ip", "-json", "-6", "route", "show", "table", "all", check=True)) if has_ipv6 else []
    return parse_interfaces(links, ipv4, ipv6)


def sysctls(interface: str) -> list[str]:
    values = texts(f"/proc/sys/net/ipv6/conf/{interface}/{key}" for key in IPV6_SETTINGS)
    return [f"{path.removeprefix('/proc/sys/')}={value.strip()}" for path, value in values.items()]


def parse_interfaces(links: list[Any], ipv4: list[Any], ipv6: list[Any]) -> dict[str, Interface]:
    routes = [*parse_routes(ipv4, "0.0.0.0/0"), *parse_routes(ipv6, "::/0")]
    found = {}
    for link in links:
        name, info = link["ifname"], link.get("linkinfo", {})
        kind = info.get("info_kind", "" if link["link_type"] == "ether" else link["link_type"])
        # an advertised address that never expires has only mngtmpaddr
        addresses = [Address(f"{own['local']}/{own['prefixlen']}", "dynamic" in own or "mngtmpaddr" in own)
                     for own in link["addr_info"] if not is_transient(own)]
        found[name] = Interface(
            name, addresses, [route for device, route in routes if device == name], kind, link.get("address", ""),
            link["mtu"], "UP" in link["flags"], link.get("master", ""),
            parent="" if kind in ("veth", "dsa") else link.get("link") or "",
            tag=info["info_data"]["id"] if kind == "vlan" else 0, altnames=link.get("altnames", []))
    return found


def is_transient(address: dict[str, Any]) -> bool:
    """A link-local IPv4 address counts only if it was set on purpose: not by avahi, dhcpcd or a manager."""
    is_automatic = address["scope"] == "link" or address.get("noprefixroute", False)
    is_expiring = address.get("dynamic") and address.get("deprecated") and address["family"] == "inet6"
    is_link_local = ip_address(address["local"]).is_link_local and is_automatic
    return bool(is_link_local or is_expiring or address.get("temporary") or address.get("dadfailed"))


def parse_routes(routes: list[Any], default: str) -> Iterator[tuple[str, Route]]:
    """Each with its interface."""
    for route in routes:
        to = default if route["dst"] == "default" else str(ip_network(route["dst"]))
        source, protocol = route.get("prefsrc", ""), route.get("protocol", "boot")
        is_link_local = to in ("fe80::/64", "169.254.0.0/16") or source.startswith("169.254.")
        if route.get("table") == "local" or is_link_local:
            continue
        metrics = {key: value for one in route.get("metrics", []) for key, value in one.items()}
        advertised = protocol == "ra" or "expires" in route
        unusual = sorted((route.keys() - PLAIN_ROUTE) | (metrics.keys() - {"mtu"}))
        if protocol not in PLAIN_PROTOCOLS:
            unusual.append(f"proto {protocol}")
        for hop in route.get("nexthops", [route]):
            yield hop.get("dev", ""), Route(
                to, hop.get("gateway", ""), route.get("metric", 0), source, metrics.get("mtu", 0), advertised,
                "" if advertised else ", ".join(f'"{word}"' for word in unusual))


# The managers


def ifupdown_files(main: str) -> list[str]:
    """The main file, and all that it includes."""
    found = list(texts([main]))
    for path in found:
        for head, _ in syntax.stanzas(texts([path])[path]):
            if not head.key.startswith("source"):
                continue
            included = expand(os.path.normpath(os.path.join(os.path.dirname(path), word)) for word in head.words[1:])
            if head.key != "source":
                included = [one for one in expand(f"{folder}/*" for folder in included) if re.search(r"/[\w-]+$", one)]
            found += [one for one in included if one not in found and os.path.isfile(one)]
    return found


def networkd_files(names: Iterable[str]) -> dict[str, list[str]]:
    found = {}
    for name in names:
        index = "".join(texts([f"/sys/class/net/{name}/ifindex"]).values()).strip()
        state = "".join(texts([f"/run/systemd/netif/links/{index}"]).values())
        if file := re.search(r"(?m)^NETWORK_FILE=(.+)", state):
            folders = [f"{top}/systemd/network/{os.path.basename(file[1])}.d" for top in ("/etc", "/run", "/usr/lib")]
            found[name] = [file[1], *expand(f"{folder}/*.conf" for folder in folders)]
    return found


def profiles() -> dict[str, str]:
    def table(fields: str, *command: str) -> dict[str, str]:
        return dict(re.findall(r"(?m)^([^:\n]+):(.*)", output("nmcli", "--escape", "no", "-g", fields, *command)))

    states = table("DEVICE,STATE", "device")
    files = table("DEVICE,FILENAME", "connection", "show", "--active")
    return {name: path for name, path in files.items() if states.get(name) == "connected"}


def resolver(has_resolved: bool) -> Resolver:
    def of_each_link(setting: str) -> dict[str, list[str]]:
        rows = re.findall(r"(?m)^Link \d+ \((.+?)\):(.*(?:\n .*)*)", output("resolvectl", setting, check=True))
        return {name: words.split() for name, words in rows}

    target = os.path.realpath(name_servers.RESOLV_CONF)
    text = "".join(texts([target]).values())
    if has_resolved and (target.startswith("/run/systemd/resolve/") or "127.0.0.53" in text):
        return Resolver("resolved", of_each_link("dns"), of_each_link("domain"))
    if target.startswith("/run/resolvconf/") or text.startswith("# Generated by resolvconf"):
        return Resolver("resolvconf")
    return Resolver("unknown" if target.startswith("/run/") else "")
