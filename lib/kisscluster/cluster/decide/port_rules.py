"""The table of nft(8) that closes the ports of DRBD and of migrations to all but the peer.

The peer's storage address passes on any interface. The answer leaves by the storage link, so a machine on the LAN that
forges the address gets none. A rule by interface would part the nodes after a rename, and also if both cards are in one
switch: Linux answers ARP for each address on each card, so the peer may send to either.
"""

import re
from collections.abc import Collection, Iterable
from typing import NamedTuple

from kisscluster.base.config import Config
from kisscluster.cluster.decide.migration.protocol import FIRST_PORT, PORTS

TABLE = "inet kisscluster"
PEOPLE = "1000-65534"  # the ids of ordinary users; no guest's QEMU has one
# Each tick searches all files. A pattern that begins with \b would take several times as long.
ENDPOINT = r"(?:address|floating)\s+(?:ipv[46]\s+)?\[?([\da-fA-F:.]+?)\]?:(\d{1,5})\s*[;{]"
MINOR = r'device\s+(?:"?/dev/drbd|[^;]*\bminor\s+)(\d+)'


class Ports(NamedTuple):
    addresses: frozenset[str]  # of both nodes
    mirrors: frozenset[int]
    migrations: frozenset[int]


class Routes(NamedTuple):
    """The interface that leads to each address of the peer, or ""."""

    storage: str
    production: str
    routed: bool  # the storage link leads through a router

    @property
    def shared(self) -> bool:
        return self.storage == self.production != ""


def find_ports(files: Iterable[str], guests: Collection[str]) -> Ports:
    """`files`: the texts of DRBD's configuration. They are searched, not parsed: a syntax error must open no port."""
    parts = [part for text in files for part in re.split(r"resource(?<!\wresource)\s+", re.sub(r"#.*", "", text))[1:]]
    # A new guest has its resource before its configuration
    ours = "".join(part for part in parts if _name(part) in guests or "kc-fence-peer" in part)
    endpoints = re.findall(ENDPOINT, ours)
    return Ports(
        frozenset(address for address, _ in endpoints),
        frozenset(int(port) for _, port in endpoints if int(port) < 1 << 16),
        frozenset(FIRST_PORT + int(minor) % PORTS for minor in re.findall(MINOR, ours) or ["0"]),
    )


def table(config: Config, ports: Ports, routes: Routes) -> str:
    """While an address is being changed, kisscluster.conf and DRBD's files differ. The addresses of both count."""
    addresses = ports.addresses | {config.me.storage, config.peer.storage}
    ipv6 = {address for address in addresses if ":" in address}
    families = [(family, _set(found)) for family, found in (("ip", addresses - ipv6), ("ip6", ipv6)) if found]
    mirrors, migrations = _set(ports.mirrors), _set(ports.migrations)
    every = _set(ports.mirrors | ports.migrations)

    incoming = ["type filter hook input priority filter; policy accept;"]
    # Unlike DRBD, a migration comes from the address that the peer's route prefers
    if routes.shared:
        incoming.append(f"ip saddr {config.peer.production} tcp dport {migrations} accept")
    elif routes.storage:
        incoming.append(f'iifname "{routes.storage}" tcp dport {migrations} fib saddr . iif oif exists accept')
    strangers = [f"{ip} daddr {nodes} tcp dport {every} {ip} saddr != {nodes} drop" for ip, nodes in families]
    incoming += strangers

    # NAT would give a stranger this node's address. With br_netfilter, bridged packets pass this hook too, and guests
    # on another bridge may have the same addresses as the nodes.
    to_peer = f'oifname "{routes.storage}" ' if routes.storage else ""
    forwarded = ["type filter hook forward priority filter; policy accept;", *(to_peer + rule for rule in strangers)]

    # DRBD's own sockets belong to no user
    outgoing = ["type filter hook output priority filter; policy accept;"]
    for ip, nodes in families:
        outgoing.append(f"{ip} daddr {nodes} tcp dport {mirrors} meta skuid != 0 reject with tcp reset")
    outgoing.append(f"ip daddr {families[0][1]} tcp dport {migrations} meta skuid {PEOPLE} reject with tcp reset")
    chains = _chain("input", incoming) + _chain("forward", forwarded) + _chain("output", outgoing)
    return f"table {TABLE} {{\n{chains}}}\n"


def covers(one: str, other: str) -> bool:
    """Has each line of one table all addresses, ports and interfaces of that line in the other?

    The other words and the order in a set depend on the version of nft.
    """
    has, needs = _values(one), _values(other)
    return len(has) == len(needs) and all(map(set.issuperset, has, needs))


def _name(resource: str) -> str:
    return resource.partition("{")[0].strip().strip('"')


def _values(text: str) -> list[set[str]]:
    return [set(re.findall(r'"[^"]*"|[\w.:]*\d[\w.:]+|[\w.:]+\d', line)) for line in text.splitlines() if line.strip()]


def _set(members: Iterable[object]) -> str:
    return f"{{ {', '.join(sorted(map(str, members)))} }}"


def _chain(name: str, lines: list[str]) -> str:
    return "".join([f"\tchain {name} {{\n", *(f"\t\t{line}\n" for line in lines), "\t}\n"])
