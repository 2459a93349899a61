"""Decide what happens to a node's network. What works now must work afterwards, or nothing is changed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from . import ifupdown, name_servers, network_manager, networkd
from .additions import Addition, addable, additions, own_vlans
from .carry import Kept, carry
from .facts import NETWORKD, SERVICES, Address, Files, Link, Machine, Refusal, Request
from .layout import DEFAULT_ROUTE, Layout, layout
from .refusals import refusals
from .switch_over import SwitchOver, switch_over

REBOOT = ("The network files change. Reboot this node to apply them, and run kc-standby off afterwards:"
          " kc-standby on --wait && systemctl reboot")
GUESTS = ("This node's networks differ from the inventory, and guests run here. Move them to the other node first:"
          " kc-standby on --wait")


class Plan(NamedTuple):
    files: Files
    notices: list[str]
    enable: Sequence[str] = ()
    disable: Sequence[str] = ()
    switch_over: SwitchOver | None = None  # without it, the files count from the next boot
    additions: Sequence[Addition] = ()  # but these count at once


def plan(request: Request, machine: Machine) -> Plan:
    """Raises Refusal."""
    written = written_links(request.manager, machine)
    wanted = layout(request, machine, written)
    strays = stray_ports(machine, written)
    # Only these are read from the kernel. On the others, an address that was added by hand must not become permanent.
    adopted = {old: new for old, new in wanted.moves.items() if old in strays or not {old, new} <= written.keys()}
    has_port = any(wanted.moves.get(one.name) == request.bridge for one in machine.uplinks(request.bridge))
    is_in_place = (request.bridge in machine.holders(request.production.address) and (has_port or bool(strays))
                   and wanted.storage in machine.holders(request.storage.address))
    reasons = list(refusals(request, machine, wanted, adopted))
    if machine.has_guests and not is_in_place:
        reasons.append(GUESTS)
    if reasons:
        raise Refusal(*dict.fromkeys(reasons))

    planned = request.production.address, request.storage.address
    kept = [carry(machine.interfaces[old], wanted.links[new], planned) for old, new in adopted.items()]
    files = changed(machine, link_files(request, machine, wanted, adopted, kept))
    service = SERVICES[request.manager]
    enable = [] if service in machine.enabled else [service]
    # Without an interface of its own, it would delay each boot by two minutes
    is_idle = service != NETWORKD and machine.networkd_files and machine.networkd_files.keys() <= wanted.moves.keys()
    disable = [NETWORKD] if is_idle and NETWORKD in machine.enabled else []
    notices = list(describe(machine, wanted, kept)) if adopted else []
    servers = name_servers.files(request, machine, adopted)

    if machine.has_guests or (is_in_place and wanted.holder not in adopted):
        ports = addable(machine, wanted.links)
        missing = {name for port in ports for name in (port.name, port.master)} - machine.interfaces.keys()
        if claimants := networkd.claimants(machine, missing):
            raise Refusal(*(f"systemd-networkd could apply {path} to the new {' and '.join(sorted(missing))}. Give its"
                            " [Match] a line Name= with only its own card, or remove the file. Then restart"
                            " systemd-networkd, or reboot this node." for path in claimants))
        added = additions(machine, ports)
        if reasons := list(own_vlans(machine, added)):
            raise Refusal(*reasons)
        notices += [f"{port.master} is added on VLAN {port.tag}, and needs no reboot." for port, *_ in added]
        new = {name for port in ports for name in (port.name, port.master)} - written.keys()
        others = wanted._replace(links={name: link for name, link in wanted.links.items() if name not in new})
        if files and changed(machine, link_files(request, machine, others, adopted, kept)):
            notices.append(REBOOT)
        return Plan(files | changed(machine, servers), notices, enable, disable, additions=added)
    # An unchanged resolv.conf is written too, because a DHCP client empties it when it ends
    return Plan(files | servers, notices, enable, disable, switch_over(request, machine, wanted, kept, disable))


def mend(machine: Machine) -> Plan:
    """Leave one manager for each link of an installed node. This needs no inventory, and changes only files."""
    for manager in SERVICES:
        if links := written_links(manager, machine):
            for name in stray_ports(machine, links):
                port, bridge = machine.interfaces[name], links[links[name].master]
                kept = carry(port, bridge, [Address(bridge.address).ip])
                if kept.addresses or kept.routes or bridge.address not in [own.cidr for own in port.addresses]:
                    raise Refusal(f"{name} has not joined {bridge.name}, and has addresses or routes that"
                                  f" {bridge.name} lacks. Run kisscluster.pair.install first, which keeps them, and"
                                  " reboot this node.")
            files = changed(machine, ifupdown.release(machine, manager, links))
            return Plan(files, [f"{path} also configured the pair's cards, which can cost the node its LAN at a boot."
                                " Those lines become comments. Look there for a route or a hook that you still need."
                                for path in files])
    return Plan({}, [])


def written_links(manager: str, machine: Machine) -> dict[str, Link]:
    """The links that this manager sets up from our files at the next boot."""
    if SERVICES[manager] not in machine.enabled:
        return {}
    return networkd.written(machine) if manager == "networkd" else ifupdown.written(machine)


def stray_ports(machine: Machine, written: Mapping[str, Link]) -> list[str]:
    """Cards that an old stanza gives an address, and so keeps out of their bridge."""
    return [name for name, one in machine.interfaces.items()
            if name in written and written[name].master in written and one.addresses and not one.master]


def changed(machine: Machine, files: Mapping[str, str | None]) -> Files:
    return {path: text for path, text in files.items() if text != machine.files.get(path)}


def link_files(request: Request, machine: Machine, wanted: Layout, adopted: Mapping[str, str],
               kept: Sequence[Kept]) -> Files:
    released = ifupdown.release(machine, request.manager, wanted.links, adopted)
    files: Files = {**dict.fromkeys(networkd.own_files(machine)), **released,
                    **network_manager.unmanaged_file(machine, wanted.links)}
    if request.manager == "networkd":
        files |= networkd.files(wanted.links, request.dns)
        if NETWORKD not in machine.active:
            files[networkd.SETTINGS] = networkd.SPARES_OTHERS
        for one in kept:
            files |= networkd.kept_file(one)
        return files
    if ifupdown.MAIN in released:
        files[ifupdown.FORMER] = released.get(ifupdown.FORMER, "") + ifupdown.former(released[ifupdown.MAIN])
    if NETWORKD in machine.active or networkd.UNMANAGED in machine.files:
        files |= networkd.unmanaged_file(wanted.links)
    for one in kept:
        servers = name_servers.ifupdown_options(request, machine, adopted) if one.origin == wanted.holder else []
        files |= ifupdown.kept_file(one, machine, servers)
    others = [text for path, text in files.items()
              if text and path != ifupdown.MAIN and (path in released or path.startswith(ifupdown.FOLDER))]
    files[ifupdown.MAIN] = ifupdown.main_text(wanted.links, ifupdown.with_own_settings(others))
    return files


def describe(machine: Machine, wanted: Layout, kept: Sequence[Kept]) -> Iterator[str]:
    """What was read from the machine, and where the inventory overrides it."""
    for name, link in wanted.links.items():
        if link.master:
            yield f"{name} becomes a port of {link.master}."
        if link.address:
            yield f"{name} gets {link.address}" + (f" and the gateway {link.gateway}." if link.gateway else ".")
    for one in kept:
        old, link = machine.interfaces[one.origin], wanted.links[one.link]
        if more := [*one.addresses, *one.deprecated, *(f"the route to {route.to}" for route in one.routes)]:
            yield f"{one.link} keeps {', '.join(more)}."
        for own in old.addresses:
            if own.dynamic and (not own.is_ipv6 or own.cidr.endswith("/128")):
                yield (f"{own.ip} is from DHCP, and becomes static: reserve it in the DHCP server. Routes and name"
                       " servers stay, but no other option of the lease, such as a time server.")
            if link.address.startswith(f"{own.ip}/") and link.address != own.cidr:
                yield f"The inventory's prefix replaces that of {own.cidr}."
        gateways = [route.gateway for route in old.routes if route.to == DEFAULT_ROUTE]
        if link.gateway and gateways and link.gateway not in gateways:
            yield f"kisscluster_gateway replaces the gateway {gateways[0]}."
