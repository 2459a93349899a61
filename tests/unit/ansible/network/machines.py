"""Machines and requests for the planner of the networks."""

import pytest

from plugins.module_utils.network.facts import NETWORKD, Address, Interface, Machine, Refusal, Request, Route, Side
from plugins.module_utils.network.plan import plan

MAIN = "/etc/network/interfaces"
BRIDGE_FILE = "/etc/systemd/network/10-kisscluster-br0.network"
MODES = ["networkd", "ifupdown"]
INSTALLER = """\
source /etc/network/interfaces.d/*
auto lo
iface lo inet loopback
allow-hotplug eno1
iface eno1 inet static
\taddress 192.0.2.11/23
\tgateway 192.0.2.1
\tdns-nameservers 192.0.2.1
"""
OWN, GATEWAY = Address("192.0.2.11/23"), Route("0.0.0.0/0", "192.0.2.1")
LAN = Interface("eno1", [OWN], [GATEWAY, Route("192.0.2.0/23", source="192.0.2.11")], mac="02:00:00:00:00:11")
BARE = LAN._replace(addresses=[], routes=[])
CABLE = Interface("eno2", up=False)
IN_PLACE = [BARE._replace(master="br0"), LAN._replace(name="br0", kind="bridge"),
            Interface("eno2", [Address("10.0.0.1/24")]), Interface("tap0", kind="tun", master="br0")]


def lan(*more):
    """The LAN's card with further addresses and routes."""
    return LAN._replace(addresses=[OWN, *(one for one in more if isinstance(one, Address))],
                        routes=[*LAN.routes, *(one for one in more if isinstance(one, Route))])


def machine(*interfaces, files=None, **facts):
    """As the installer leaves it, but for what is given."""
    files = {MAIN: INSTALLER, "/etc/resolv.conf": "search office.example\nnameserver 192.0.2.1\n", **(files or {})}
    usual = {"ifupdown_files": [path for path in files if path.startswith(MAIN)], "enabled": ["networking.service"]}
    return Machine({one.name: one for one in (LAN, CABLE, *interfaces)}, files, **usual | facts)


def request(mode="ifupdown", production=None, storage=None, **more):
    sides = Side("192.0.2.11")._replace(**production or {}), Side("10.0.0.1")._replace(**storage or {})
    return Request(mode, *sides, "192.0.2.1", **more)


def installed(mode, *interfaces, files=None):
    """That machine after the installation, with a guest."""
    services = ["networking.service", NETWORKD] if mode == "networkd" else ["networking.service"]
    return machine(*IN_PLACE, *interfaces, files=plan(request(mode), machine()).files | (files or {}),
                   enabled=services, active=services, has_guests=True)


def refusal(asked, found):
    with pytest.raises(Refusal) as raised:
        plan(asked, found)
    return "\n".join(raised.value.args)


def in_force(text):
    return [line.strip() for line in text.splitlines() if line.strip() and not line.startswith("#")]
