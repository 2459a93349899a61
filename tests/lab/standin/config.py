"""Resources as the real drbdadm-84 reads them from /etc/drbd.d: it parses, we take its XML."""

from __future__ import annotations

import os
import socket
import subprocess
from collections.abc import Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from typing import NamedTuple
from xml.etree import ElementTree

from tests.lab.standin.terms import Fencing, Options, Refused

DRBDADM = "/lib/drbd/drbdadm-84"


class Volume(NamedTuple):
    """One of a resource's disks."""

    number: int
    minor: int
    disk: str


@dataclass(frozen=True)
class Config:
    """One resource, seen from this node. Its volumes share one state: they are made, fail and resync together."""

    name: str
    volumes: tuple[Volume, ...]
    address: str
    peer: str
    peer_address: str
    port: int
    first: bool
    options: Options
    net: Mapping[str, str]
    handlers: Mapping[str, str]

    @property
    def disk(self) -> str:
        """Of the first volume, whose meta-data is that of all."""
        return self.volumes[0].disk

    def seconds(self, option: str, default: float, unit: float = 1.0) -> float:
        """A time option of the net section, in seconds."""
        return float(self.net[option]) * unit if option in self.net else default


@dataclass(frozen=True)
class Source:
    """What one call of drbdadm reads, and under which name."""

    option: tuple[str, ...] = ()  # -c FILE
    text: str = ""  # of -c -
    node: str = ""  # __DRBD_NODE__


PLAIN = Source()
SOURCE: ContextVar[Source] = ContextVar("source", default=PLAIN)


def _ask(*words: str) -> str:
    source = SOURCE.get()
    environment = {**os.environ, "__DRBD_NODE__": source.node}
    done = subprocess.run([DRBDADM, *source.option, *words], input=source.text, env=environment, capture_output=True,
                          text=True)
    if done.returncode:
        raise Refused(done.returncode, done.stderr.strip())
    return done.stdout


def load(name: str) -> Config:
    """Read a resource."""
    return parse(_ask("dump-xml", name), SOURCE.get().node or socket.gethostname())


def load_to_connect(name: str) -> Config:
    """Read a resource; refuse one whose local address is not there [verify_ips]."""
    config = load(name)
    if not address_exists(config.address):
        raise Refused(10, f"in resource {name}:\n\tIP {config.address} not found on this host.")
    return config


def address_exists(address: str) -> bool:
    """Is it one of ours?"""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
    return True


def names() -> list[str]:
    """All resources of this node."""
    return _ask("sh-resources").split()


def parse(xml: str, node: str) -> Config:
    """One <resource> of `drbdadm dump-xml`."""
    resource = ElementTree.fromstring(xml)
    hosts = {host.get("name", ""): host for host in resource.iter("host")}
    mine, peer = hosts[node], next(name for name in hosts if name != node)
    net = _section(resource, "net")
    options = Options(
        fencing=Fencing(_section(resource, "disk").get("fencing", "dont-care")),
        two_primaries=net.get("allow-two-primaries") == "yes",
        after_sb_0pri=net.get("after-sb-0pri", "disconnect"),
        suspend_no_data=_section(resource, "options").get("on-no-data-accessible") == "suspend-io",
        verify_alg=net.get("verify-alg", ""))
    port = mine.find("address")
    assert port is not None
    return Config(
        name=resource.get("name", ""),
        volumes=tuple(sorted(Volume(int(volume.get("vnr", "0")), _minor(volume), _text(volume, "disk"))
                             for volume in mine.findall("volume"))),
        address=_text(mine, "address"), peer=peer, peer_address=_text(hosts[peer], "address"),
        port=int(port.get("port", "0")), first=node < peer, options=options, net=net,
        handlers=_section(resource, "handlers"))


def _minor(volume: ElementTree.Element) -> int:
    device = volume.find("device")
    assert device is not None
    return int(device.get("minor", "0"))


def _text(host: ElementTree.Element, path: str) -> str:
    return (host.findtext(path) or "").strip()


def _section(resource: ElementTree.Element, name: str) -> dict[str, str]:
    section = resource.find(f"section[@name='{name}']")
    found = [] if section is None else section.findall("option")
    return {option.get("name", ""): option.get("value", "yes") for option in found}
