"""Compatibility with heartbeat protocol 1, which a node uses until it is upgraded.

Protocol 1 reports `fit` and `steady` instead of a LAN state. It has no frames or slices: one datagram has all facts.
"""

import json
import re
from typing import Any

from kisscluster.cluster.decide.facts import GONE, LOST, NEW, STEADY

MAGIC = b"KCH1"
MAX_BODY = 60000  # bytes per datagram
ABSENT_FACT = "local/deadtime"  # every later release sends this fact
# Facts that protocol 1 does not use, and that might overflow the datagram.
_UNUSED = """unready unmovable queues wrong halted definition shown kvm processor qemu resources tells age version
confirmed conffile resfile handmade told freezing drill oldkeys usb sectors mtu mac zone store hung noreset reset
offer zstd progress memory switch paused emptying wired offline"""
OMITTED = tuple(f"local/{kind}" for kind in _UNUSED.split())
NAME = r"[a-z][a-z0-9_]{0,14}"  # protocol 1 rejects a datagram that contains any other name


def packed(fields: dict[str, Any], facts: dict[str, str]) -> bytes:
    """Return the body of a datagram. Raises ValueError if it is too large."""
    values = {
        fact: value
        for fact, value in facts.items()
        if re.fullmatch(NAME, fact.rpartition("/")[2]) and not fact.startswith(OMITTED)
    }
    if values.get("local/lan") in (LOST, GONE) and "local/fit" in values:
        values["local/fit"] = "no"  # kc-quorum's value may be stale
    body = json.dumps({**fields, "facts": values}, separators=(",", ":")).encode("ascii")
    if len(body) > MAX_BODY:
        raise ValueError(f"{len(body)} bytes of facts are too many for a peer of release 1")
    return body


class Peer:
    def __init__(self, lan_timeout: float) -> None:
        self.lan_timeout = lan_timeout  # seconds after which a lost LAN counts as gone
        self.lost: float | None = None  # since when it has reported that it is not fit

    def translate(self, now: float, facts: dict[str, str]) -> dict[str, str]:
        """Add `local/lan` to the facts of one datagram, unless they already have it."""
        if "local/lan" in facts or "local/fit" not in facts:
            return facts
        if facts["local/fit"] == "yes":
            self.lost = None
            return {**facts, "local/lan": STEADY if facts.get("local/steady") == "yes" else NEW}
        self.lost = now if self.lost is None else self.lost
        return {**facts, "local/lan": GONE if now - self.lost >= self.lan_timeout else LOST}


def links(line: str) -> str:
    """Complete a `links` line from an old kc-heartbeat that the upgrade has not restarted yet."""
    if "lan=" in line:
        return line
    values = dict(re.findall(r"(\w+)=(\w+)", line))
    there = NEW if "up" in (values.get("ping"), values.get("production")) else LOST
    lan = STEADY if values.get("steady") == "yes" else there
    ways = " ".join(f"{network}_ip={values.get(network)}" for network in ("storage", "production"))
    return f"{line} {ways} lan={lan} silence=0"
