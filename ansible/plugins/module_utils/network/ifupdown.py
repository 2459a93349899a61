"""Write our files for ifupdown, and take our interfaces out of its other files."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping

from . import syntax
from .carry import Kept
from .facts import HEADER, KEPT_HEADER, Files, Interface, Link, Machine
from .syntax import Line, Stanza

MAIN = "/etc/network/interfaces"
FOLDER = f"{MAIN}.d"
FORMER = f"{FOLDER}/kisscluster-former"
MAIN_HEADER = f"{HEADER} (kisscluster.pair.install)"
METHODS = ("static", "dhcp", "manual", "auto", "")
HOOKS = ("pre-up", "up", "post-up", "pre-down", "down", "post-down")
# Options whose whole effect shows in the kernel's addresses and routes or in resolv.conf, or that only steer DHCP
VISIBLE = re.compile(r"""
    (address|netmask|network|broadcast|gateway|metric|pointopoint|mtu|dns-\w+|accept-ra|autoconf|privext|dad-\w+
    |hostname|client|vlan-raw-device|vlan-id|bridge-(ports|fd|maxwait|waitport))\ .*
    |bridge-stp\ (off|no)""", re.VERBOSE)
OUR_HOOK = re.compile(r"""
    pre-up\ ip\ link\ add\ [^;&|]*\ type\ (bridge\ stp_state\ 0\ forward_delay\ 0|vlan\ id\ \d+)\ \|\|\ true
    |(pre-)?up\ ip\ link\ set\ \S+(\ up)?(\ master\ \S+)?
    |pre-up\ sysctl\ -q\ \S+/disable_ipv6=1\ \|\|\ true
    |up\ ifup\ (prod|stor)\.\d+\ \|\|\ true
    |up\ sysctl\ -q\ \S+/accept_ra=\d\ \S+/autoconf=\d\ \|\|\ true""", re.VERBOSE)
ADDS_OR_DELETES = re.compile(r"(\S*/)?(ip (-[46] )?(a|addr|address|r|ro|route)|route) (add|replace|del|delete)"
                             r" (-net |-host )?(?P<target>[^ /]+)[^;&|]*(\|\| true)?")
ETHTOOL = re.compile(r"(\S*/)?ethtool [^;&|]*(\|\| true)?")


def all_stanzas(machine: Machine) -> list[tuple[str, Stanza]]:
    return [(path, one) for path in machine.ifupdown_files for one in syntax.stanzas(machine.files[path])]


def stanzas_of(machine: Machine, interfaces: Collection[str]) -> list[tuple[str, Stanza]]:
    return [(path, one) for path, one in all_stanzas(machine) if machine.kernel_name(one.name) in interfaces]


def is_main_ours(machine: Machine) -> bool:
    return bool(re.search(rf"^{HEADER} \(kisscluster", machine.files.get(MAIN, ""), re.MULTILINE))


def written(machine: Machine) -> dict[str, Link]:
    """The links in our file, with their addresses, gateways and bridges."""
    found = {}
    for one in syntax.stanzas(machine.files[MAIN]) if is_main_ours(machine) else []:
        for line in one.options:
            if line.words[:6] == ["up", "ip", "link", "set", one.name, "up"]:
                found[one.name] = Link(one.name, address=one.value("address"), gateway=one.value("gateway"),
                                       master="".join(line.words[7:8]))
    return found


# What would be lost


def is_ethtool(line: Line) -> bool:
    return line.key in HOOKS and bool(ETHTOOL.fullmatch(" ".join(line.words[1:])))


def is_visible(line: Line, interface: Interface) -> bool:
    text = " ".join([line.key, *line.words[1:]])
    if line.key in HOOKS and (command := ADDS_OR_DELETES.fullmatch(" ".join(line.words[1:]))):
        routed = ["default" if route.to.endswith("/0") else route.to.partition("/")[0] for route in interface.routes]
        devices = set(re.findall(r" dev \W*([\w.-]+)", text)) - {"IFACE", interface.name, *interface.altnames}
        is_here = not devices and "table" not in line.words
        return is_here and command["target"] in [*routed, *(own.ip for own in interface.addresses)]
    return bool(VISIBLE.fullmatch(text) or OUR_HOOK.fullmatch(text))


def place(path: str, line: Line) -> str:
    """An option's value is left out: it may be a password."""
    is_shown = line.key in HOOKS or syntax.KEYWORD.fullmatch(line.key)
    return f"{path}, line {line.number}: {' '.join(line.words) if is_shown else line.words[0]}"


def lost(machine: Machine, interface: Interface, keeps_ethtool: bool) -> Iterator[str]:
    """The places of the interface's settings that our files would not have."""
    for path, one in stanzas_of(machine, [interface.name]):
        if one.method not in METHODS or "inherits" in one.head.words:
            yield place(path, one.head)
        for line in one.options:
            if not is_visible(line, interface) and not (keeps_ethtool and is_ethtool(line)):
                yield place(path, line)


def indirect_uses(machine: Machine, adopted: Collection[str]) -> Iterator[str]:
    """The places outside their own stanzas that may configure these interfaces, or depend on them."""
    for path, one in all_stanzas(machine):
        is_pattern = syntax.STARTS.fullmatch(one.head.key) and re.search("[/=]", one.head.text)
        if is_pattern or one.head.key in ("mapping", "rename"):
            yield place(path, one.head)
        elif machine.kernel_name(one.name) not in [*adopted, *written(machine)]:
            yield from (place(path, line) for line in one.options
                        if line.key != "vlan-raw-device" and any(syntax.names(line.text, name) for name in adopted))


def refusals(machine: Machine) -> Iterator[str]:
    """Why our file cannot replace /etc/network/interfaces."""
    if machine.has_ifupdown2:
        yield "This machine has ifupdown2, which reads our file differently. Set kisscluster_network: networkd."
    for path, text in machine.files.items():
        if os.path.dirname(path) == FOLDER and path not in machine.ifupdown_files and syntax.stanzas(text):
            yield f"ifupdown does not read {path} now, but would read it afterwards. Move that file away."
    ours = written(machine)
    for one in syntax.stanzas(machine.files[MAIN]) if is_main_ours(machine) else []:
        added = [line for line in one.options
                 if line.key not in ("address", "gateway", "mtu") and not OUR_HOOK.fullmatch(" ".join(line.words))]
        is_ours = one.name in ("", "lo") or (one.name in ours and one.value("up"))
        for line in added if is_ours else [one.head]:
            yield f"{place(MAIN, line)}: the playbook rewrites this file. Move that into a stanza in {FOLDER}."


# Files


def competes(stanza: Stanza, link: Link) -> bool:
    """A second stanza may add to one of our links. It must not repeat its address, or give one to a bridge's port."""
    if link.master:
        return stanza.method != "manual"
    return bool(link.address) and stanza.value("address").partition("/")[0] == link.address.partition("/")[0]


def release(machine: Machine, manager: str, links: Mapping[str, Link], adopted: Collection[str] = ()) -> dict[str, str]:
    """ifupdown's files, without what competes with our links. Our files do not describe the `adopted` ones yet."""
    def harmless(stanza: Stanza) -> list[str]:
        """The options that do their work on a bridge's port too, and that nothing else keeps."""
        feeds_resolver = machine.resolver.owner == "resolvconf"
        return [" ".join(line.words) for line in stanza.options if machine.kernel_name(stanza.name) not in adopted
                and (is_ethtool(line) or (feeds_resolver and line.key.startswith("dns-")))]

    def goes(stanza: Stanza) -> bool:
        name = machine.kernel_name(stanza.name)
        if name in adopted or name not in links:
            return name in adopted
        if manager == "ifupdown":
            return competes(stanza, links[name])
        return stanza.method != "manual" or len(harmless(stanza)) < len(stanza.options)

    if manager == "ifupdown":  # a port must not start before its bridge
        down = {name for name, link in links.items() if link.master}
    else:
        down = {name for name in links if not any(harmless(one) for _, one in stanzas_of(machine, [name]))}
    files = {}
    for path in machine.ifupdown_files:
        if not (path == MAIN and manager == "ifupdown" and is_main_ours(machine)):
            text = machine.files[path]
            files[path] = syntax.disable(text, goes, lambda name: machine.kernel_name(name) in {*down, *adopted})
            files[path] += "".join("\n" + stanza_text(one.name, "manual", harmless(one))
                                   for one in syntax.stanzas(text) if goes(one) and harmless(one))
    return files


def former(text: str) -> str:
    """The owner's main file, as one of the folder. It must not include itself."""
    def is_in_our_file(one: Stanza) -> bool:
        includes_folder = re.fullmatch(rf"source {FOLDER}/[^/ ]+|source-dir\w* {FOLDER}/?", " ".join(one.head.words))
        return bool(includes_folder) or (one.name == "lo" and not one.options)

    text = re.sub(r"(?m)^([ \t]*source\S*[ \t]+)(\./)?(?=[^/\s])", r"\1/etc/network/", text)
    return f"# This was {MAIN} before kisscluster.pair.install. You may edit this file.\n" + syntax.disable(
        text, is_in_our_file, lambda name: name == "lo")


def stanza_text(name: str, method: str, options: list[str]) -> str:
    return f"iface {name} inet {method}\n" + "".join(f"    {option}\n" for option in options)


def with_own_settings(texts: Iterable[str]) -> set[str]:
    """The interfaces to which these stanzas may give an address or a route."""
    return {one.name for text in texts for one in syntax.stanzas(text)
            if one.method != "manual" or not all(map(is_ethtool, one.options))}


def link_text(link: Link, links: Mapping[str, Link], is_configured: bool) -> str:
    """udev starts a card when it appears, before or after the other links. So a card also starts what it needs."""
    options = []
    if bridge := link if link.kind == "bridge" else links.get(link.master):
        mac = f"address {bridge.mac} " if bridge.mac else ""
        options.append(f"pre-up ip link add {bridge.name} {mac}type bridge stp_state 0 forward_delay 0 || true")
    if link.kind == "vlan":
        options.append(f"pre-up ip link add link {link.parent} name {link.name} type vlan id {link.tag} || true")
    if not (link.address or link.master or is_configured):  # or a router there would give the node an address
        options.append(f"pre-up sysctl -q net/ipv6/conf/{link.name}/disable_ipv6=1 || true")
    values = {"address": link.address, "gateway": link.gateway, "mtu": link.mtu}
    options += [f"{key} {value}" for key, value in values.items() if value]
    if link.master:  # before it is up, so that it takes no address from an IPv6 router
        options.append(f"pre-up ip link set {link.name} master {link.master}")
    options.append(f"up ip link set {link.name} up" + (f" master {link.master}" if link.master else ""))
    options += [f"up ifup {one.name} || true" for one in links.values() if one.parent == link.name]
    starts = f"auto {link.name}\n" + (f"allow-hotplug {link.name}\n" if link.kind == "card" else "")
    return starts + stanza_text(link.name, "static" if link.address else "manual", options)


def start_order(links: Mapping[str, Link]) -> list[Link]:
    return sorted(links.values(), key=lambda link: ("bridge", "card", "vlan").index(link.kind))


def main_text(links: Mapping[str, Link], configured: Collection[str]) -> str:
    """The folder comes last, because its stanzas may need our links. `configured`: the links that they add to."""
    stanzas = [link_text(link, links, link.name in configured) for link in start_order(links)]
    return "\n".join([f"{MAIN_HEADER}. Your own stanzas belong in interfaces.d.\n",
                      "auto lo\niface lo inet loopback\n", *stanzas, f"source {FOLDER}/*\n"])


def kept_file(kept: Kept, machine: Machine, name_servers: list[str]) -> Files:
    """`name_servers`: options for resolvconf."""
    options = []
    if kept.has_ipv6:
        folder = f"net/ipv6/conf/{kept.link}"
        options.append(f"up sysctl -q {folder}/accept_ra={2 if kept.accepts_routers else 0}"
                       f" {folder}/autoconf={int(kept.autoconfigures)}")
    # nodad: the check for duplicates does not end on a bridge without ports
    options += [f"up ip address replace {cidr} dev {kept.link}" + (" nodad" if ":" in cidr else "")
                for cidr in kept.addresses]
    options += [f"up ip address replace {cidr} dev {kept.link} nodad preferred_lft 0" for cidr in kept.deprecated]
    options += [f"up ip route replace {' '.join(route.words(kept.link))}" for route in kept.routes]
    options = [*name_servers, *(f"{option} || true" for option in options)]  # or a failure would cost the rest
    hooks = [" ".join(line.words) for _, one in stanzas_of(machine, [kept.origin])
             for line in one.options if is_ethtool(line)]
    parts = [stanza_text(name, "manual", some) for name, some in ((kept.link, options), (kept.origin, hooks)) if some]
    text = "\n".join([KEPT_HEADER.format(kept.origin), *parts])
    return {f"{FOLDER}/kisscluster-from-{kept.origin}": text} if parts else {}
