"""What an interface hands over to its successor, besides the addresses and the gateway of the layout."""

from __future__ import annotations

from collections.abc import Collection
from ipaddress import ip_address
from typing import NamedTuple

from .facts import Address, Interface, Link, Route
from .layout import DEFAULT_ROUTE


class Kept(NamedTuple):
    origin: str
    link: str
    addresses: list[str]
    # Dynamic IPv6 addresses that another client would not get again. They still answer, but are not preferred.
    deprecated: list[str]
    routes: list[Route]
    accepts_routers: bool
    autoconfigures: bool

    @property
    def has_ipv6(self) -> bool:
        return self.accepts_routers or any(":" in one for one in [*self.addresses, *(to for to, *_ in self.routes)])


def carry(old: Interface, link: Link, planned: Collection[str]) -> Kept:
    """`planned`: the production and the storage address."""
    network = Address(link.address).network if link.address else ""
    # A second address in the same network becomes a /32, so that the node keeps sending from the first
    addresses = [f"{own.ip}/32" if own.network == network else own.cidr
                 for own in old.addresses if not own.dynamic and own.ip not in planned]
    dynamic = [own for own in old.addresses if own.dynamic and own.is_ipv6]
    deprecated = [f"{own.ip}/128" for own in dynamic if not derives_from(own, link.mac or old.mac)]
    routes = [route._replace(source="") if route.source in planned else route for route in own_routes(old)]
    defaults = [route for route in routes if route.to == DEFAULT_ROUTE]
    if link.gateway and defaults:
        routes.remove(min(defaults, key=lambda route: route.metric))
    accepts_routers = bool(dynamic) or any(route.advertised for route in old.routes)
    return Kept(old.name, link.name, addresses, deprecated, routes, accepts_routers, bool(dynamic))


def own_routes(interface: Interface) -> list[Route]:
    """Those that come back neither with an address nor with a router's advertisement."""
    networks = {own.network for own in interface.addresses}
    return [route for route in interface.routes if not route.advertised and (route.gateway or route.to not in networks)]


def derives_from(address: Address, mac: str) -> bool:
    """Is it the EUI-64 address, which the kernel and systemd-networkd choose?"""
    octets = bytes.fromhex(mac.replace(":", ""))
    return ip_address(address.ip).packed[9:] == octets[1:3] + b"\xff\xfe" + octets[3:]
