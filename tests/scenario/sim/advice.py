"""The ways out of an outage that a reader finds in the output of kc-status and the other commands."""

from __future__ import annotations

import re
from typing import NamedTuple

from tests.scenario.language import NODES

PROBLEM = re.compile(r"(?m)^! (.+?): (.*) (\[.*\])((?:\n    .*)*)")
OF_OUTAGES = re.compile(r"\[(down|frozen|halted)\]")
# The words that name a repair, and the scenario's lines that it stands for. {node}: the node that the words name
NETWORK = r"(plug|pass|restore address|join) .*{network}"
LAN = NETWORK.format(network="production") + "|switch on"
REVIVE = r"(power on|wake) {node}"
REPAIRS = {
    r"reconnect (node\d) or switch it on|bring (node\d) back with its links":
        f"{REVIVE}|{LAN}|{NETWORK.format(network='storage')}",
    r"repair the LAN of node\d and bring (node\d) back": f"{REVIVE}|{LAN}",
    r"switch (node\d|it) on|bring (node\d|it) back": REVIVE,
    r"repair the storage link|the cable and the card at each end": NETWORK.format(network="storage"),
    r"its cable and its switch port|the switch and its cables": LAN,
    r"repair the network|check the(?:ir)? firewalls": f"{LAN}|{NETWORK.format(network='storage')}",
    r"repair that device": "ping address on|switch on|pings .*",
    r"repair that disk|repair it if you can|replace it": "mend disk .*",
    r"unlock or connect": "show disk .*",
    r"check that disk and its controller|read `hung`": "wake disk .*",
    r"free some space|df -h": "free run .*",
}


class Way(NamedTuple):
    """A line to type on a node, or a pattern for the lines of a repair."""

    text: str  # all that was said about it
    node: str
    command: str = ""
    repair: str = ""

    def __str__(self) -> str:
        return f"{self.node}: {self.command or self.repair}"


def other(node: str) -> str:
    return NODES[1 - NODES.index(node)]


def ways_in(text: str, node: str) -> list[Way]:
    """`node` has printed the text. Commands stand on indented lines."""
    ways, rest = [], text
    for words, lines in REPAIRS.items():
        if found := re.search(words, rest, re.I):
            named = next((name for name in found.groups() if name in NODES), other(node))
            ways.append(Way(text, node, repair=lines.format(node=named)))
            rest = rest.replace(found[0], "")
    if found := re.search(r"free memory on (node\d)", text):
        ways.append(Way(text, found[1], "kc-vm-stop ANOTHER"))
    there = re.search(r"type on (node\d)", text)
    for command in re.findall(r"(?m)^    (?:journalctl .*; )?(kc-(?!status).*)", text):
        ways.append(Way(text, there[1] if there else node, command))
    return ways


def offered(output: str, node: str, vm: str) -> list[Way]:
    """The ways out for this guest. Each of them is a promise."""
    lines = [line for line in PROBLEM.finditer(output) if vm in line[1].split(", ") and OF_OUTAGES.search(line[0])]
    texts = [line[0] for line in lines] if PROBLEM.search(output) else [output]
    return [way for text in texts for way in ways_in(text, node)]


def remedies(output: str, node: str) -> list[Way]:
    """What all other lines ask for. A reader turns to them if the guest's own line offers nothing."""
    lines = [line for line in PROBLEM.finditer(output) if not OF_OUTAGES.search(line[0])]
    return [way for line in lines for way in ways_in(line[0], node)]
