"""Name all that works now, and would not work with our files."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from ipaddress import ip_interface

from . import ifupdown, name_servers, network_manager, networkd, syntax
from .carry import own_routes
from .facts import LEAVE, OTHER_MANAGERS, Interface, Machine, Request
from .layout import Layout

REMOVE = ("Remove it for the installation, or set up the bridge yourself: "
          "see `leave` in /usr/share/doc/kisscluster/networks.md.")


def refusals(request: Request, machine: Machine, layout: Layout, adopted: Mapping[str, str]) -> Iterator[str]:
    """`adopted`: each interface that changes its manager, and its successor."""
    yield from networkd.refusals(machine, request.manager, layout.links)
    if request.manager == "ifupdown":
        yield from ifupdown.refusals(machine)
    yield from overlaps(request, machine, layout)
    yield from copied_files(machine, layout)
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
    servers = name_servers.values(machine.files.get(name_servers.RESOLV_CONF, ""), "nameserver")
    used = {f"{one} is a name server": one for one in servers}
    for name, one in machine.interfaces.items():
        if layout.moves.get(name) != layout.storage:
            used |= {f"{name} has {own.cidr}": own.cidr for own in one.addresses}
            used |= {f"{name} has a route to {route.to}": route.to
                     for route in own_routes(one) if not route.to.endswith(("/0", "/1"))}
    for use, network in used.items():
        with suppress(ValueError):  # a mistyped name server
            if storage.network.overlaps(ip_interface(network).network):
                yield (f"kisscluster_storage is {storage}, and {use}: expected a network of its own. If that is"
                       f" intended, first run: ip address add {storage} dev CARD")


def copied_files(machine: Machine, layout: Layout) -> Iterator[str]:
    """Files with our name are removed unless the layout has them. A former storage card may lose its file."""
    has_storage = layout.storage in networkd.written(machine)
    for name in networkd.written(machine).keys() & machine.interfaces.keys() - layout.moves.keys():
        if has_storage and machine.interfaces[name].addresses:
            yield (f"{networkd.PREFIX}{name}.network would be removed, because the inventory does not have {name}."
                   f" Rename it to 50-{name}.network.")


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
        is_own_network = any(own.network == route.to for own in old.addresses)
        if request.manager == "networkd" and is_own_network and route.gateway and not route.metric:
            yield (f"{old.name} reaches its own network {route.to} through {route.gateway}, and systemd-networkd would"
                   " prefer the direct route. Set kisscluster_network: ifupdown.")


def settings(request: Request, machine: Machine, layout: Layout, old: Interface) -> Iterator[str]:
    successor, by_ifupdown = layout.moves[old.name], request.manager == "ifupdown"
    for place in [*ifupdown.lost(machine, old, keeps_ethtool=by_ifupdown and old.name in layout.links),
                  *networkd.lost(machine, old.name, "" if by_ifupdown else successor),
                  *network_manager.lost(machine, old.name)]:
        remedy = "Set kisscluster_network: ifupdown." if "ethtool " in place and not by_ifupdown else REMOVE
        yield f"{place}: this setting of {old.name} cannot be kept. {remedy}"
    for place, text in machine.rules.items():
        if old.addresses and (numbers := syntax.lines_without_twin(text, old.name, successor)):
            yield (f"{place} names {old.name} in line {', '.join(map(str, numbers[:10]))}, but the addresses move to"
                   f" {successor}. Add the same for {successor}, or remove it for the installation.")
