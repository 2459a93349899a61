"""Name all that works now, and would not work with our files."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from ipaddress import ip_interface

from . import ifupdown, name_servers, network_manager, networkd, syntax
from .facts import LEAVE, OTHER_MANAGERS, Interface, Machine, Request
from .layout import Layout

REMOVE = "Remove it for the installation, or set kisscluster_network: leave."


def refusals(request: Request, machine: Machine, layout: Layout, adopted: Mapping[str, str]) -> Iterator[str]:
    """`adopted`: each interface that changes its manager, and its successor."""
    yield from networkd.refusals(machine, request.manager, layout.links)
    if request.manager == "ifupdown":
        yield from ifupdown.refusals(machine)
    yield from overlaps(request, machine, layout)
    for name in adopted:
        for find in (neighbours, leases_and_routes, settings):
            yield from find(request, machine, layout, machine.interfaces[name])
    if adopted:
        for place in ifupdown.indirect_uses(machine, adopted):
            yield f"{place}: this may also configure or use {' or '.join(adopted)}. {REMOVE}"
        for service in OTHER_MANAGERS:
            if service in machine.active:
                yield f"{service} would also configure the bridge and the cards. {LEAVE}"
    if layout.holder in adopted:
        yield from name_servers.refusals(request, machine, adopted)


def overlaps(request: Request, machine: Machine, layout: Layout) -> Iterator[str]:
    """A new storage network must not hide another."""
    if machine.holders(request.storage.address):
        return
    storage = ip_interface(layout.links[layout.storage].address)
    for name, one in machine.interfaces.items():
        for own in one.addresses:
            if layout.moves.get(name) != layout.storage and storage.network.overlaps(ip_interface(own.cidr).network):
                yield f"kisscluster_storage is {storage}, and {name} has {own.cidr}: expected a network of its own."


def neighbours(request: Request, machine: Machine, layout: Layout, old: Interface) -> Iterator[str]:
    """Our files describe nothing else above or below the interface."""
    if old.master and (old.master not in layout.moves or machine.interfaces[old.master].kind != "bridge"):
        yield f"{old.name} is a port of the {machine.interfaces[old.master].kind} {old.master}. {LEAVE}"
    for port in machine.uplinks(old.name):
        if port.name not in layout.moves:
            yield f"{old.name} would lose its port {port.name}. {LEAVE}"
    for upper in machine.interfaces.values():
        if upper.parent != old.name or upper.name in layout.moves:
            continue
        has_stanza = request.manager == "ifupdown" and ifupdown.stanzas_of(machine, [upper.name])
        if not (upper.kind == "vlan" and has_stanza and old.name in layout.links):
            yield f"The {upper.kind} {upper.name} on {old.name} would stop working. {LEAVE}"
    if old.name not in layout.links and old.kind != "vlan" and old.name not in networkd.written(machine):
        for path in [*machine.networkd_files.get(old.name, ())[:1], *filter(None, [machine.profiles.get(old.name)])]:
            yield f"{path} would give {old.name} its address again at the next boot. {LEAVE}"


def leases_and_routes(request: Request, machine: Machine, _layout: Layout, old: Interface) -> Iterator[str]:
    by_ifupdown = any(one.method == "dhcp" for _, one in ifupdown.stanzas_of(machine, [old.name]))
    for own in old.addresses:
        if not own.dynamic or own.is_ipv6:
            continue
        if own.ip not in (request.production.address, request.storage.address):
            yield (f"{old.name} has {own.cidr} from DHCP, and would lose it. If you do not need it:"
                   f" ip address delete {own.cidr} dev {old.name}")
        elif not (by_ifupdown or old.name in machine.networkd_files or old.name in machine.profiles):
            yield (f"{old.name} has {own.cidr} from a DHCP client that the playbook cannot stop. Configure {old.name}"
                   f" in {ifupdown.MAIN}, and reboot.")
    for route in old.routes:
        if route.unusual:
            yield f"The route to {route.to} on {old.name} cannot be kept, because it has {route.unusual}. {REMOVE}"


def settings(request: Request, machine: Machine, layout: Layout, old: Interface) -> Iterator[str]:
    successor, by_ifupdown = layout.moves[old.name], request.manager == "ifupdown"
    for place in [*ifupdown.lost(machine, old, keeps_ethtool=by_ifupdown and old.name in layout.links),
                  *networkd.lost(machine, old.name, "" if by_ifupdown else successor),
                  *network_manager.lost(machine, old.name)]:
        remedy = "Set kisscluster_network: ifupdown." if "ethtool " in place and not by_ifupdown else REMOVE
        yield f"{place}: this setting of {old.name} cannot be kept. {remedy}"
    for place, text in machine.rules.items():
        if old.addresses and syntax.names(text, old.name) and not syntax.names(text, successor):
            yield (f"{place} names {old.name}, whose addresses move to {successor}. Make it hold for {successor}"
                   " too, or remove it for the installation.")
