"""Choose the node's bridges, VLANs and cards. The inventory counts first, then our files, then the kernel."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, ip_address
from itertools import combinations
from typing import NamedTuple

from .facts import CARD_KINDS, LEAVE, Interface, Link, Machine, Refusal, Request, Side

DEFAULT_MTU, DEFAULT_PREFIX = 1500, 24
DEFAULT_ROUTE = "0.0.0.0/0"
RADIOS = ("wl", "ww")  # udev's prefixes; a bridge cannot use these cards


class Layout(NamedTuple):
    links: dict[str, Link]
    moves: dict[str, str]  # each existing interface that is affected, and the link that gets its addresses
    holder: str  # the interface that has the production address now
    storage: str  # the link with the storage address


def layout(request: Request, machine: Machine, written: Mapping[str, Link]) -> Layout:
    """`written`: the links that our files describe now."""
    check_values(request)
    holders = machine.holders(request.production.address)
    if not holders:
        raise Refusal(f"kisscluster_production is {request.production.address}: expected an address of this machine.")
    # A card that failed to join its bridge has the address too, and is the one that works
    holder = min(holders, key=lambda name: (bool(machine.interfaces[name].master), name == request.bridge))
    storage_holders = machine.holders(request.storage.address)
    present = [link for link in written.values() if link.name in machine.interfaces]
    port = next((link.name for link in present if link.master == holder), holder)
    lan, lan_tag = card_and_tag("production", request.production, port, request.manager, machine)
    known = [*storage_holders, *(link.name for link in present if link.address and link.name not in holders)]
    start = known[0] if known else request.storage.interface or unused_card(machine, lan.name)
    cable, storage_tag = card_and_tag("storage", request.storage, start, request.manager, machine)
    if (lan.name, lan_tag) == (cable.name, storage_tag):
        raise Refusal(f"The LAN and the storage link would both use {lan.name}. Set kisscluster_storage_interface to"
                      " the card with the direct cable.")
    check_bridges(request, lan_tag, storage_tag if cable.name == lan.name else 0)

    links = {lan.name: Link(lan.name, mtu=own_mtu(lan), master="" if lan_tag else request.bridge)}
    links[cable.name] = links.get(cable.name, Link(cable.name))._replace(mtu=request.storage.mtu or own_mtu(cable))
    storage = f"stor.{storage_tag}" if storage_tag else cable.name
    links.setdefault(storage, vlan(storage, cable, storage_tag, machine, request.storage.mtu))
    links[storage] = links[storage]._replace(address=with_prefix(request.storage, machine.interfaces.values(), written))
    own = {name: link for name, link in written.items() if name == holder and link.address}
    gateway = own[holder].gateway if own else plain_gateway(machine, holder, request.production)
    address = with_prefix(request.production, [machine.interfaces[holder]], own)
    links[request.bridge] = Link(request.bridge, "bridge", address, request.gateway or gateway, lan.mac)
    for bridge, tag in [(request.bridge, lan_tag), *request.bridges]:
        links.setdefault(bridge, Link(bridge, "bridge"))
        if tag:
            links[f"prod.{tag}"] = vlan(f"prod.{tag}", lan, tag, machine)._replace(master=bridge)

    moves = dict.fromkeys(storage_holders, storage) | dict.fromkeys(holders, request.bridge)
    for link in links.values():
        for old in machine.interfaces.values():
            # the kernel allows each tag only once on a card
            if old.name == link.name or (link.tag and (old.parent, old.tag) == (link.parent, link.tag)):
                moves.setdefault(old.name, link.master or link.name)
    return Layout(links, moves, holder, storage)


def check_values(request: Request) -> None:
    """A wrong value in the files of a running node would only show at its next boot."""
    numbers = [("bridges: vlan", tag, 1, 4094) for _, tag in request.bridges]
    for name, side in (("production", request.production), ("storage", request.storage)):
        numbers += [(f"{name}_prefix", side.prefix, 0, 32), (f"{name}_vlan", side.vlan, -1, 4094),
                    (f"{name}_mtu", side.mtu or DEFAULT_MTU, 576, 65535)]
    reasons = [f"kisscluster_{key} is {value}: expected {low} to {high}."
               for key, value, low, high in numbers if not low <= value <= high]
    reasons += [f'A bridge is called "{name}": expected up to 15 letters, digits, dots, - and _.'
                for name in (request.bridge, *dict(request.bridges))
                if not re.fullmatch(r"[\w.-]{1,15}", name, re.ASCII)]
    addresses = [("storage", request.storage.address), *(("dns", server) for server in request.dns)]
    for key, value in [*addresses, ("gateway", request.gateway)] if request.gateway else addresses:
        try:
            ip_address(value) if key == "dns" else IPv4Address(value)
        except ValueError:
            reasons.append(f'kisscluster_{key} has "{value}": expected an address such as 192.0.2.1.')
    if reasons:
        raise Refusal(*reasons)


def check_bridges(request: Request, lan_tag: int, storage_tag: int) -> None:
    """A bridge on two VLANs would join them, and a VLAN can be the port of only one bridge.

    `storage_tag`: that of the storage link, if it shares the LAN's card.
    """
    for name, tag in request.bridges:
        if tag == storage_tag:
            raise Refusal(f"kisscluster_bridges has {name} on VLAN {tag}, which the storage link uses on the same card:"
                          " expected another VLAN.")
    bridges = dict.fromkeys([(request.bridge, lan_tag), *request.bridges])
    for (name, tag), (other, other_tag) in combinations(bridges, 2):
        if name == other or tag == other_tag:
            first = f"{name} is on VLAN {tag}" if tag else f"{name} is the LAN's bridge"
            raise Refusal(f"kisscluster_bridges has {other} on VLAN {other_tag}, and {first}: expected a name and a"
                          " VLAN of its own for each bridge.")


def card_and_tag(network: str, side: Side, start: str, manager: str, machine: Machine) -> tuple[Interface, int]:
    """As the inventory names them, or else as they are below the interface `start`."""
    key = f"kisscluster_{network}"
    if side.interface and machine.kernel_name(side.interface) not in machine.interfaces:
        raise Refusal(f'{key}_interface is "{side.interface}": expected one of {", ".join(machine.interfaces)}.')
    top = machine.interfaces[machine.kernel_name(start)]
    if top.kind == "bridge" and len(uplinks := machine.uplinks(top.name)) == 1:
        top = uplinks[0]
    below = top.parent if top.kind == "vlan" else ""
    card = machine.interfaces[machine.kernel_name(side.interface) or below or top.name]
    tag = side.vlan
    if tag < 0:
        tag = top.tag if card.name == below else 0
    subject = f"{key}_interface is {card.name}" if side.interface else f"{side.address} is on {card.name}"
    if card.kind == "vlan" and card.parent and machine.interfaces[card.parent].kind in CARD_KINDS:
        if manager == "ifupdown" and card.name == f"{card.parent}.{card.tag}":  # it creates a VLAN from such a name
            return card, tag
        raise Refusal(f"{subject}, a VLAN: expected a network card. Set {key}_interface: {card.parent} and"
                      f" {key}_vlan: {card.tag}.")
    if card.kind not in CARD_KINDS or card.name.startswith(RADIOS):
        raise Refusal(f"{subject}, of the kind {card.kind or 'radio'}: expected one wired network card. {LEAVE}")
    return card, tag


def unused_card(machine: Machine, lan: str) -> str:
    taken = {lan, *(one.parent for one in machine.interfaces.values())}
    free = [name for name, one in machine.interfaces.items()
            if one.kind in CARD_KINDS and not (one.addresses or one.master or name in taken or name.startswith(RADIOS))]
    if len(free) != 1:
        raise Refusal("Set kisscluster_storage_interface to the card with the direct cable. This machine has "
                      + (f"several unused cards: {', '.join(free)}." if free else "no unused card."))
    return free[0]


def own_mtu(card: Interface) -> int:
    """0 for the default. dhcpcd sets a lease's MTU on the routes, not on the card."""
    leased = {own.network for own in card.addresses if own.dynamic and not own.is_ipv6}
    mtu = min([card.mtu, *(route.mtu for route in card.routes if route.mtu and route.to in leased)])
    return 0 if mtu == DEFAULT_MTU else mtu


def vlan(name: str, card: Interface, tag: int, machine: Machine, card_mtu: int = 0) -> Link:
    """It inherits the card's MTU, unless it has a smaller one now and the inventory names none."""
    old = next((one for one in machine.interfaces.values() if (one.parent, one.tag) == (card.name, tag)), card)
    return Link(name, "vlan", parent=card.name, tag=tag, mtu=old.mtu if old.mtu < card.mtu and not card_mtu else 0)


def with_prefix(side: Side, interfaces: Iterable[Interface], written: Mapping[str, Link]) -> str:
    if side.prefix:
        return f"{side.address}/{side.prefix}"
    known = [*(link.address for link in written.values()),
             *(own.cidr for one in interfaces for own in one.addresses)]
    return next((cidr for cidr in known if cidr.startswith(f"{side.address}/")), f"{side.address}/{DEFAULT_PREFIX}")


def plain_gateway(machine: Machine, holder: str, side: Side) -> str:
    """Empty if the default route needs its metric, its source or its MTU. It is then kept like other routes."""
    defaults = [route for one in machine.interfaces.values() for route in one.routes if route.to == DEFAULT_ROUTE]
    if len(defaults) != 1 or defaults[0] not in machine.interfaces[holder].routes:
        return ""
    return defaults[0].gateway if defaults[0].source in ("", side.address) and not defaults[0].mtu else ""
