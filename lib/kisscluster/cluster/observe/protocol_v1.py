"""Compatibility with heartbeat protocol 1, which a node uses until it is upgraded.

Protocol 1 reports `fit` and `steady` instead of a LAN state. It has no frames or slices: one datagram has all facts.
"""

import json
import re
from typing import Any

from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.facts import GONE, LOST, NEW, STEADY

MAGIC = b"KCH1"
MAX_BODY = 60000  # bytes per datagram
ABSENT_FACT = Run.DEADTIME  # every later release sends this fact
# Facts that protocol 1 does not use, and that might overflow the datagram.
OMITTED = (
    Run.UNREADY, Run.UNMOVABLE, Run.QUEUES, Run.WRONG, Run.HALTED, Run.DEFINITION, Run.SHOWN, Run.KVM, Run.PROCESSOR,
    Run.QEMU, Run.RESOURCES, Run.TELLS, Run.AGE, Run.VERSION, Run.CONFIRMED, Run.CONF_FILE, Run.RES_FILE, Run.HANDMADE,
    Run.FREEZING, Run.DRILL, Run.OLD_KEYS, Run.USB, Run.SECTORS, Run.MTU, Run.MAC, Run.ZONE, Run.STORE,
    Run.SENT_HUNG, Run.SENT_NO_RESET, Run.OFFER, Run.ZSTD, Run.PROGRESS, Run.MEMORY, Run.SWITCH,
    Run.AUTH, Run.STAYS_PAUSED, Run.EMPTYING, Run.WIRED, Run.OFFLINE,
)
NAME = r"[a-z][a-z0-9_]{0,14}"  # protocol 1 rejects a datagram that contains any other name


def packed(fields: dict[str, Any], facts: dict[str, str]) -> bytes:
    """Return the body of a datagram. Raises ValueError if it is too large."""
    values = {
        fact: value
        for fact, value in facts.items()
        if re.fullmatch(NAME, fact.rpartition("/")[2]) and not fact.startswith(OMITTED)
    }
    if values.get(Run.LAN) in (LOST, GONE) and Run.FIT in values:
        values[Run.FIT] = "no"  # kc-quorum's value may be stale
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
        if Run.LAN in facts or Run.FIT not in facts:
            return facts
        if facts[Run.FIT] == "yes":
            self.lost = None
            return {**facts, Run.LAN: STEADY if facts.get(Run.STEADY) == "yes" else NEW}
        self.lost = now if self.lost is None else self.lost
        return {**facts, Run.LAN: GONE if now - self.lost >= self.lan_timeout else LOST}


def links(line: str) -> str:
    """Complete a `links` line from an old kc-heartbeat that the upgrade has not restarted yet."""
    if "lan=" in line:
        return line
    values = dict(re.findall(r"(\w+)=(\w+)", line))
    there = NEW if "up" in (values.get("ping"), values.get("production")) else LOST
    lan = STEADY if values.get("steady") == "yes" else there
    ways = " ".join(f"{network}_ip={values.get(network)}" for network in ("storage", "production"))
    return f"{line} {ways} lan={lan} silence=0"
