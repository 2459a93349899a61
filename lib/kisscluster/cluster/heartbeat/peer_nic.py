"""A NIC of the peer: its MAC, and whether it answers ARP while the machine is off.

Intel AMT and some management boards do that, with the host's addresses. The tick saves the result across reboots.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from math import inf

from kisscluster.cluster.decide.facts import ALWAYS

LINE = re.compile(rf"((?:[0-9a-f]{{2}}:){{5}}[0-9a-f]{{2}})({ALWAYS})?")
MAX_GAP = 1.2  # seconds; no machine reboots and configures its network this fast
FIRMWARE_TIME = 2.0  # seconds before the kernel starts during which a booting machine never replies
MAX_RUNS = 64


@dataclass
class Card:
    """`always`: the NIC answers even while the machine is off, so its replies are no sign of life."""

    address: bytes | None = None
    always: bool = False
    runs: list[tuple[float, float]] = field(default_factory=list)  # (first, last) request of each unbroken series

    @classmethod
    def parse(cls, line: str | None) -> Card:
        """Return an unknown NIC if the line is invalid."""
        found = LINE.fullmatch(line or "")
        return cls(bytes.fromhex(found[1].replace(":", "")), bool(found[2])) if found else cls()

    def __str__(self) -> str:
        if not self.address:
            return ""
        return self.address.hex(":") + (ALWAYS if self.always else "")

    def answered(self, asked: float) -> None:
        """Record the reply to a request sent at `asked`."""
        if asked - self.last <= MAX_GAP:
            first, _ = self.runs[-1]
            self.runs[-1] = first, asked
        else:
            self.runs = [*self.runs, (asked, asked)][-MAX_RUNS:]

    @property
    def last(self) -> float:
        return self.runs[-1][1] if self.runs else -inf

    def lives(self, now: float, seconds: float) -> bool:
        """Has the peer's kernel replied within `seconds`?"""
        return now - self.last < seconds and not self.always

    def throughout(self, begin: float, end: float) -> bool:
        return any(first <= begin and end <= last for first, last in self.runs)

    def judge(self, start: float, watched: bool) -> None:
        """Assess the NIC after a reboot. `start`: when the kernel started. `watched`: we observed a planned reboot.

        Replies throughout the boot did not come from a kernel. Silence clears `always` only after a planned reboot,
        because a power loss silences every NIC.
        """
        if self.throughout(start - FIRMWARE_TIME, start + MAX_GAP):
            self.always = True
        elif watched and not any(first < start and last > start - FIRMWARE_TIME for first, last in self.runs):
            self.always = False
