"""The commands that change the running network and those that undo them, and the check that chooses between both."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from . import ifupdown
from .carry import Kept, own_routes
from .facts import CARD_KINDS, NETWORK_MANAGER, NETWORKD, Address, Interface, Machine, Request, Route
from .layout import DEFAULT_ROUTE, Layout

Commands = list[list[str]]  # any may fail, because only the result counts


class SwitchOver(NamedTuple):
    ping: str
    stop_old: Commands
    start_new: Commands
    expected: list[Interface]
    stop_new: Commands
    start_old: Commands
    was_managed: bool  # start_old brings the LAN back
    replay: Commands  # for what was set up by hand
    before: list[Interface]


def switch_over(request: Request, machine: Machine, layout: Layout, kept: Sequence[Kept],
                disabled: Collection[str]) -> SwitchOver:
    """`disabled`: services that are no longer needed."""
    old = [machine.interfaces[name] for name in layout.moves]
    uppers = [name for name, one in machine.interfaces.items()
              if one.parent in layout.moves and name not in layout.moves]
    old_stanzas, upper_stanzas = started_stanzas(machine, layout.moves), started_stanzas(machine, uppers)
    running = [service for service in (NETWORKD, NETWORK_MANAGER) if service in machine.active]
    services = [service for service in running if service not in disabled]
    new_stanzas = []
    if request.manager == "ifupdown":
        new_stanzas = [link.name for link in ifupdown.start_order(layout.links)]
    elif NETWORKD not in services:
        services.append(NETWORKD)
    cards = [one for one in old if one.kind in CARD_KINDS]
    virtual = sorted({*layout.moves, *layout.links} - {card.name for card in cards})
    hotplug = [["systemctl", "stop", f"ifup@{name}.service"] for name in old_stanzas]
    sysctls = [["sysctl", "-q", *machine.sysctls[card.name]] for card in cards if machine.sysctls.get(card.name)]
    is_managed = ifupdown.stanzas_of(machine, [layout.holder]) or any(
        layout.holder in files for files in (machine.networkd_files, machine.profiles))
    before = [lasting(one) for one in machine.interfaces.values() if one.kind != "tun"]
    return SwitchOver(
        request.ping,
        stop_old=hotplug + stop(running, old_stanzas + upper_stanzas) + clear(cards, virtual),
        start_new=start(services, new_stanzas + upper_stanzas),
        expected=expected(layout, kept) + [one for one in before if one.name not in layout.moves and one.addresses],
        stop_new=stop(services, new_stanzas + upper_stanzas) + clear(cards, virtual),
        start_old=sysctls + start(running, old_stanzas + upper_stanzas),
        was_managed=bool(is_managed), replay=replay(old), before=before)


def started_stanzas(machine: Machine, interfaces: Collection[str]) -> list[str]:
    up = [name for name in interfaces if machine.interfaces[name].up]
    return list(dict.fromkeys(one.name for _, one in ifupdown.stanzas_of(machine, up)))


def stop(services: Sequence[str], stanzas: Sequence[str]) -> Commands:
    """A running manager would let go of a card at a moment of its own choice, and remove the new address."""
    units = ["systemd-networkd.socket", *services] if NETWORKD in services else services
    return [*(["systemctl", "stop", unit] for unit in units), *(["ifdown", name] for name in reversed(stanzas))]


def start(services: Sequence[str], stanzas: Sequence[str]) -> Commands:
    """The scope lets a DHCP client outlive Ansible's login."""
    return [*(["systemd-run", "--quiet", "--scope", "ifup", "--force", name] for name in stanzas),
            *(["systemctl", "restart", service] for service in services)]


def clear(cards: Sequence[Interface], virtual: Sequence[str]) -> Commands:
    """Leave the cards as a boot finds them."""
    commands = [["ip", "link", "delete", "dev", name] for name in virtual]
    for card in cards:
        commands += [["ip", "link", "set", "dev", card.name, "down", "nomaster", "mtu", str(card.mtu)],
                     ["ip", "address", "flush", "dev", card.name]]
    return commands


def replay(old: Sequence[Interface]) -> Commands:
    commands = []
    for one in old:
        if one.kind == "vlan":
            commands.append(["ip", "link", "add", "link", one.parent, "name", one.name, "type", "vlan", "id",
                             str(one.tag)])
        if one.kind == "bridge":
            commands.append(["ip", "link", "add", "name", one.name, "address", one.mac, "type", "bridge"])
    for one in sorted(old, key=lambda one: bool(one.parent)):
        master = ["master", one.master] if one.master else []
        commands.append(["ip", "link", "set", "dev", one.name, "up" if one.up else "down", *master])
        commands += [["ip", "address", "add", own.cidr, "dev", one.name] for own in lasting(one).addresses]
        commands += [["ip", "route", "add", *route.words(one.name)] for route in own_routes(one)]
    return commands


def lasting(interface: Interface) -> Interface:
    """Without what an IPv6 router gives, because it may take minutes."""
    addresses = [own for own in interface.addresses if not (own.dynamic and own.is_ipv6)]
    return interface._replace(addresses=addresses, routes=own_routes(interface))


def expected(layout: Layout, kept: Sequence[Kept]) -> list[Interface]:
    found = []
    for name, link in layout.links.items():
        addresses = [link.address] if link.address else []
        routes = [Route(DEFAULT_ROUTE, link.gateway)] if link.gateway else []
        for one in kept:
            if one.link == name:
                addresses += one.addresses + one.deprecated
                routes += one.routes
        found.append(Interface(name, [Address(cidr) for cidr in addresses], routes, master=link.master))
    return found


def differences(wanted: Sequence[Interface], interfaces: Mapping[str, Interface]) -> list[str]:
    found = []
    for want in wanted:
        now = interfaces.get(want.name, Interface(want.name))
        addresses, routes = {own.cidr for own in now.addresses}, {(route.to, route.gateway) for route in now.routes}
        found += [f"{want.name} lacks {own.cidr}" for own in want.addresses if own.cidr not in addresses]
        found += [f"{want.name} lacks the route to {route.to}"
                  for route in want.routes if (route.to, route.gateway) not in routes]
        if want.master and now.master != want.master:
            found.append(f"{want.name} is no port of {want.master}")
        if want.master and not want.addresses:
            found += [f"another program gives {own.cidr} to {want.name}" for own in lasting(now).addresses]
    return found
