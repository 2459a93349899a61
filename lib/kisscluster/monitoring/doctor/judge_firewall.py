"""Work out from the rules of nft(8) whether this node's firewall would block the peer or the guests.

A test connection cannot do this: it does not cross a bridge, and a `reject` looks like an unused migration port.
A packet counts as dropped only if that is certain. Any part of a rule that is not understood may let it pass.
"""

import re
from typing import NamedTuple

from kisscluster.base.config import Config, Vm, bridges_of
from kisscluster.base.finding import Finding, finding

TOPICS = ("bridged", "firewall")
# The matches that are understood, and the packet's field for each
MATCHES = {
    "iifname": "in",
    "iif": "in",
    "oifname": "out",
    "oif": "out",
    "ct state": "state",
    "ct status": "status",
    "fib daddr type": "kind",
    "ip saddr": "from",
    "ip daddr": "to",
    "ip protocol": "protocol",
    "meta l4proto": "protocol",
    "meta nfproto": "family",
    "tcp dport": "port",
    "th dport": "port",
}
# The first packet of a connection
NEW: dict[str, str | None] = {"state": "new", "status": "", "protocol": "tcp", "family": "ipv4"}
OTHER_PROTOCOLS = (
    r"(?:udp|udplite|icmp|icmpv6|igmp|ip6|sctp|dccp|esp|ah|rt) [\w-]+"  # matches that no IPv4 TCP packet meets
)
MATCH = rf'\b({"|".join(MATCHES)}|{OTHER_PROTOCOLS}) (vmap )?(!= )?({{[^}}]*}}|"[^"]*"|\S+) ?'
IGNORED = r'\bcounter (packets \d+ bytes \d+ )?|\blog( (prefix "[^"]*"|(level|group|flags) \S+))* ?| comment "[^"]*"$'
VERDICT = r"(?<!\S)(accept|drop|reject|return|queue|jump|goto)\b ?(\S*)"
ADDRESS = r"(\d+[.]){3}\d+"

Packet = dict[str, str | None]  # unknown fields are left out


class Chain(NamedTuple):
    """Only a base chain has a hook and a policy."""

    hook: str
    policy: str
    rules: list[str]


class Firewall(NamedTuple):
    rules: str | None  # None if unreadable
    bridged: bool  # they also apply to bridged packets
    storage: str  # the interface of the storage link
    ports: tuple[int, ...]  # that the peer must reach there
    ours: str = ""  # KISScluster's own table, which `rules` lacks
    dedicated: bool = False  # `storage` leads to the peer and not to the LAN, so a firewall may trust it


def findings(config: Config, vms: list[Vm], seen: Firewall) -> dict[str, Finding]:
    rules, out = seen.rules or "", dict[str, Finding]()
    tables = read(rules)
    bridges = sorted(bridges_of(vms)) if seen.bridged else []
    lan = {**NEW, "from": config.ping}
    if cut := [bridge for bridge in bridges if drops(tables, "forward", {**lan, "in": bridge, "out": bridge})]:
        out["bridged"] = finding("bridged:cut_off", bridge=cut[0])
    peer = {**NEW, "in": seen.storage, "kind": "local", "from": config.peer.storage, "to": config.me.storage}
    if closed := [port for port in seen.ports if drops(tables, "input", {**peer, "port": str(port)})]:
        if "table inet firewalld " in rules:
            key = "firewall:firewalld_link" if seen.dedicated else "firewall:firewalld"
        elif "chain ufw-" in rules:
            key = "firewall:ufw_link" if seen.dedicated else "firewall:ufw"
        else:
            key = "firewall:nft"
        out["firewall"] = finding(key, seen.storage if seen.dedicated else config.peer.storage, port=closed[0])
    return out


def read(text: str) -> list[dict[str, Chain]]:
    """The chains of each table that sees IPv4, by their names."""
    tables = []
    for body in re.findall(r"(?ms)^table (?:ip|inet) \S+ \{(.*?)^\}", text):
        chains = {}
        for name, lines in re.findall(r"(?ms)^\tchain (\S+) \{$(.*?)^\t\}", body):
            first, *rest = [line.strip() for line in lines.splitlines() if line.strip()] or [""]
            base = re.match(r"type filter hook (\w+) .*?;(?: policy (\w+);)?", first)
            if base:
                chains[name] = Chain(base[1], base[2] or "accept", rest)
            else:
                chains[name] = Chain("", "", rest if first.startswith("type ") else [first, *rest])
        tables.append(chains)
    return tables


def drops(tables: list[dict[str, Chain]], hook: str, packet: Packet) -> bool:
    """The packet is certainly dropped. It has to pass every table."""
    called = [(chains, name) for chains in tables for name, chain in chains.items() if chain.hook == hook]
    return any((_walk(chains, name, packet) or chains[name].policy) == "drop" for chains, name in called)


def _walk(chains: dict[str, Chain], name: str, packet: Packet) -> str:
    """A chain's verdict. Empty if the packet returns to the calling chain."""
    if name not in chains:
        return ""
    for rule in chains[name].rules:
        certain, action, target = _apply(rule, packet)
        if action in ("jump", "goto"):
            without_verdict = "return" if action == "goto" else ""
            action = _walk(chains, target, packet) or without_verdict
        if action in ("accept", "queue"):
            return "accept"
        if action and certain:
            return "" if action == "return" else "drop"
    return ""


def _apply(rule: str, packet: Packet) -> tuple[bool, str, str]:
    """Whether the rule certainly matches, its verdict (empty if none), and the target of a jump."""
    answers: list[bool | None] = []

    def ask(match: re.Match[str]) -> str:
        question, by_map, negated, wanted = match.groups()
        value = packet.get(MATCHES[question]) if question in MATCHES else ""
        if by_map:
            return _mapped(value, wanted)
        if question not in MATCHES:  # it is about another protocol
            answers.append(False)
        elif (answer := _is_one(value, wanted)) is None:
            answers.append(None)
        else:
            answers.append(not answer if negated else answer)
        return ""

    rest = re.sub(IGNORED, "", rule)
    if " . " in rest:  # a concatenation
        answers.append(None)
    else:
        rest = re.sub(MATCH, ask, rest)
    verdict = re.search(VERDICT, rest)
    if verdict is None or False in answers:
        return True, "", ""
    return None not in answers and verdict.start() == 0, verdict[1], verdict[2]


def _mapped(value: str | None, pairs: str) -> str:
    """The verdict of a vmap for this value."""
    for key, _, verdict in (pair.partition(" : ") for pair in pairs.strip("{ }").split(",")):
        if (answer := _is(value, key.strip(' "'))) is not False:
            return verdict.strip() if answer else "accept"
    return ""


def _is_one(value: str | None, wanted: str) -> bool | None:
    answers = {_is(value, one.strip(' "')) for one in wanted.strip("{ }").split(",")}
    if True in answers:
        return True
    return None if None in answers else False


def _is(value: str | None, wanted: str) -> bool | None:
    """The value equals `wanted`, or lies in that range or network. None if that is unknown."""
    if value is None or wanted.startswith("@"):
        return None
    low, _, high = wanted.partition("-")
    if value.isdecimal() and low.isdecimal():
        return int(low) <= int(value) <= int(high or low)
    address, _, length = low.partition("/")
    if re.fullmatch(ADDRESS, value) and re.fullmatch(ADDRESS, address):
        first, number, last = (_number(one) >> 32 - int(length or 32) for one in (address, value, high or address))
        return first <= number <= last
    if wanted.endswith("*"):
        return value.startswith(wanted[:-1])
    return value == wanted


def _number(address: str) -> int:
    return sum(int(part) << shift for part, shift in zip(address.split("."), (24, 16, 8, 0), strict=True))
