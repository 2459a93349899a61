"""Keep NetworkManager away from our interfaces. It would try DHCP on the storage link, and remove the address."""

from __future__ import annotations

from collections.abc import Collection

from . import syntax
from .facts import HEADER, NETWORK_MANAGER, Files, Machine

UNMANAGED = "/etc/NetworkManager/conf.d/kisscluster.conf"
# Settings whose whole effect shows in the kernel's addresses and routes or in the name servers, or that only steer DHCP
VISIBLE = r"""
    \.nmmeta\.
    |connection\.(id|uuid|interface-name|timestamp|permissions|autoconnect[\w-]*)=
    |connection\.type=(802-3-)?ethernet$
    |(802-3-)?ethernet\.(mac|mac-address|mac-address-\w+list|mtu)=
    |ethernet\.wake-on-lan=0$
    |ipv[46]\.method=(auto|dhcp|manual|ignore|disabled|link-local)$
    |ipv[46]\.(address(es)?\d*|gateway|routes?\d*(_options)?|route-metric|dns[\w-]*|dhcp-[\w-]+|ignore-auto-\w+
              |never-default|may-fail|addr-gen-mode|ip6-privacy)="""


def lost(machine: Machine, interface: str) -> list[str]:
    """The places of the interface's settings that our files would not have."""
    path = machine.profiles.get(interface, "")
    return syntax.unknown_settings(path, machine.files.get(path, ""), VISIBLE)


def unmanaged_file(machine: Machine, links: Collection[str]) -> Files:
    devices = ";".join(f"interface-name:{name}" for name in links)
    text = f"{HEADER} (kisscluster.pair.install)\n[keyfile]\nunmanaged-devices+={devices}\n"
    return {UNMANAGED: text} if NETWORK_MANAGER in machine.installed else {}
