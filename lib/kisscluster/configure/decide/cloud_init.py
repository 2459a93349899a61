"""The entry `cloud_init` of a definition's `import`: its errors, its defaults, and the files that cloud-init reads."""

import base64
import ipaddress
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import Any, NamedTuple

import yaml

from kisscluster.base.config_parser import no_such_key
from kisscluster.base.state import printable
from kisscluster.configure.decide.facts import Node

KEY = "cloud_init"
SETTINGS = ("address", "gateway", "name_servers", "ssh_keys", "user_data")
AUTHORIZED_KEYS = "/root/.ssh/authorized_keys"
CARD = "eth0"  # only a label: the MAC address selects the card, because its name depends on the image
PUBLIC_KEY = re.compile(r"([\w@.-]+)\s+([A-Za-z0-9+/]+=*)(?:\s+(.*))?")
Interface = ipaddress.IPv4Interface | ipaddress.IPv6Interface
Address = ipaddress.IPv4Address | ipaddress.IPv6Address


class Key(NamedTuple):
    kind: str
    data: str
    comment: str


def is_entry(entry: object) -> bool:
    return isinstance(entry, dict) and KEY in entry


def public_key(line: object) -> Key | None:
    """None for a key with options, such as from=, and for one that was cut short."""
    if not isinstance(line, str) or not (found := PUBLIC_KEY.fullmatch(line.strip())):
        return None
    try:
        rest, fields = base64.b64decode(found[2]), []
    except ValueError:
        return None
    while (end := 4 + int.from_bytes(rest[:4], "big")) <= len(rest):  # each field begins with its length
        fields.append(rest[4:end])
        rest = rest[end:]
    is_whole = not rest and len(fields) > 1 and fields[0] == found[1].encode()
    return Key(found[1], found[2], printable(found[3] or "")) if is_whole else None


def remote_address(text: object) -> Address | None:
    """An address at which a guest can reach another machine."""
    if isinstance(text, str) and "%" not in text:
        with suppress(ValueError):
            address = ipaddress.ip_address(text)
            return None if address.is_loopback or address.is_multicast or address.is_unspecified else address
    return None


def interface(text: object) -> Interface | None:
    if isinstance(text, str) and "/" in text and remote_address(text.partition("/")[0]):
        with suppress(ValueError):
            found = ipaddress.ip_interface(text)
            return found if found.network.num_addresses > 1 and _is_host(found.ip, found) else None
    return None


def _is_host(address: Address, own: Interface) -> bool:
    network = own.network
    return address in network and (network.num_addresses <= 2 or address not in (network[0], network[-1]))


def _listed(value: object) -> list[Any]:
    return value if isinstance(value, list) else [value]


def errors(entry: Mapping[Any, Any]) -> Iterator[str]:
    """Each begins with the key that is at fault."""
    settings = {} if entry[KEY] is None else entry[KEY]
    if len(entry) > 1 or not isinstance(settings, dict):
        yield f"key {KEY}: expected its settings inside it, as in {KEY}: {{address: 192.0.2.30/24}}"
        return
    for key in settings:
        if key not in SETTINGS:
            yield f"key {KEY}.{key}: {no_such_key(str(key), SETTINGS)}"
    for key, value, expected in (*_network_errors(settings), *_login_errors(settings)):
        yield f"key {KEY}.{key}, value {value!r}: expected {expected}"
    file = settings.get("user_data", "/")
    if not isinstance(file, str) or not file.startswith("/") or not file.isprintable():
        shown = repr(file) if re.fullmatch(r"\S*", str(file)) else "not shown"  # it may be the content, with a password
        yield f"key {KEY}.user_data, value {shown}: expected a file's absolute path on the home node"


def _network_errors(settings: Mapping[str, Any]) -> Iterator[tuple[str, object, str]]:
    if "address" not in settings:
        for key in ("gateway", "name_servers"):
            if key in settings:
                yield key, settings[key], "only with address; without one the guest uses DHCP"
    elif not (own := interface(settings["address"])):
        expected = "a host's address with its prefix length, such as 192.0.2.30/24; omit it for DHCP"
        yield "address", settings["address"], expected
    elif "gateway" in settings and not _is_gateway(remote_address(settings["gateway"]), own):
        yield "gateway", settings["gateway"], f"another host's address in {own.network}"
    for server in _listed(settings.get("name_servers", [])):
        if not remote_address(server):
            yield "name_servers", server, "addresses of other machines, such as [192.0.2.1, 192.0.2.2]"


def _is_gateway(address: Address | None, own: Interface) -> bool:
    if not address or address == own.ip:
        return False
    return _is_host(address, own) or (address.version == own.version == 6 and address.is_link_local)


def _has_options(line: object) -> bool:
    words = line.split() if isinstance(line, str) else []
    places = [place for place, pair in enumerate(pairwise(words)) if public_key(" ".join(pair))]
    return bool(places) and places[0] > 0


def _login_errors(settings: Mapping[str, Any]) -> Iterator[tuple[str, object, str]]:
    for line in _listed(settings.get("ssh_keys", [])):
        if _has_options(line):
            yield "ssh_keys", line[:30], "a key without options; a key with options belongs in user_data"
        elif not public_key(line):  # it may be a private key, so only its beginning is shown
            yield "ssh_keys", str(line)[:30], "the whole line of a public key, as in id_ed25519.pub"
        elif line.count(" AAAA") > 1:  # the second key would be only a comment
            yield "ssh_keys", line[:30], "a list with one key in each item"


class Seed:
    """The content of a new guest's disk for cloud-init. `settings` have no errors."""

    def __init__(self, name: str, settings: Mapping[str, Any], home: Node, nodes: Sequence[Node]) -> None:
        self.name, self.instance = name, f"{name}-{home.random[:8]}"
        self.address, self.gateway = interface(settings.get("address")), settings.get("gateway")
        self.user_data = settings.get("user_data")
        self.name_servers = _listed(settings.get("name_servers", self._usual_name_servers(home)))
        self.keys = _keys(_listed(settings["ssh_keys"])) if "ssh_keys" in settings else _usual_keys(home, nodes)

    def _usual_name_servers(self, home: Node) -> list[str]:
        servers = filter(None, map(remote_address, home.name_servers))
        usable = [str(server) for server in servers if self.address and server.version == self.address.version]
        return usable or ([self.gateway] if self.gateway else [])

    @property
    def meta_data(self) -> str:
        """The keys are here, so that the user data can be copied unchanged."""
        keys = [" ".join(key).strip() for key in self.keys]
        host = self.name.replace("_", "-")
        return str(yaml.safe_dump({"instance-id": self.instance, "local-hostname": host, "public-keys": keys}))

    def network_config(self, mac: str) -> str:
        """Empty for DHCP, which is cloud-init's default."""
        if not self.address:
            return ""
        card: dict[str, object] = {"match": {"macaddress": mac}, "addresses": [str(self.address)]}
        if self.name_servers:  # cloud-init reports an empty list as invalid
            card["nameservers"] = {"addresses": self.name_servers}
        if self.gateway:  # an older cloud-init does not know `to: default`
            card["routes"] = [{"to": "0.0.0.0/0" if self.address.version == 4 else "::/0", "via": self.gateway}]
        return str(yaml.safe_dump({"version": 2, "ethernets": {CARD: card}}))

    @property
    def announcement(self) -> str:
        parts = [f"address {self.address or 'by DHCP'}"]
        if self.address:
            parts += [f"gateway {self.gateway or 'none'}", f"name servers {', '.join(self.name_servers) or 'none'}"]
        names = [key.comment or f"{key.kind} ...{key.data[-8:]}" for key in self.keys]
        parts.append(f"ssh keys {', '.join(names) or 'none'}")
        if self.user_data:
            parts.append(f"user data {self.user_data}")
        return f"{self.name}: cloud-init gets, only this once: {'; '.join(parts)}"


def _keys(lines: Sequence[str]) -> list[Key]:
    return list(filter(None, map(public_key, lines)))


def _usual_keys(home: Node, nodes: Sequence[Node]) -> list[Key]:
    """Those of the administrators."""
    own = {key.data for node in nodes for key in _keys(node.own_keys)}
    return [key for key in _keys(home.authorized_keys) if key.data not in own]
