"""For kc-status: the phase of a running drill, and past results. Both nodes store those in the flag `drilled`."""

from typing import NamedTuple

from kisscluster.base.state import as_value
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.for_tools import drill_hooks

ASKS, EMPTYING, RESETS = drill_hooks.ASKS, "emptying", "resets"  # the phases of the node that is reset
JOINED, READY, ARMED = "joined", "ready", "armed"  # those of its peer
UNITS = (("day", 86400), ("hour", 3600), ("minute", 60))


class Record(NamedTuple):
    passed: int = 0  # when the last drill passed, in seconds since 1970; 0: never
    seconds: float = 0.0  # how long its failover took
    node: str = ""  # a drill of this node has failed
    reason: str = ""

    @classmethod
    def of(cls, flag: Flag) -> "Record":
        """Damaged numbers must not hide a failure."""
        passed, seconds, node, reason = (*flag.text.split(" ", 3), "", "", "")[:4]
        known = passed.isdecimal() and seconds.replace(".", "", 1).isdecimal() and len(passed + seconds) < 20
        last = cls(int(passed), float(seconds)) if known else cls()
        return last._replace(node=node, reason=reason or "the reason is lost") if flag.yes else last

    def __str__(self) -> str:
        return as_value(f"{self.passed} {self.seconds:.1f} {self.node} {self.reason}")


def phase_of(line: str | None) -> tuple[str, str, str]:
    """The drill's ID, the phase, and its details."""
    ident, phase, details = (*(line or "").split(" ", 2), "", "")[:3]
    return ident, phase, details


def ago(seconds: float) -> str:
    for unit, length in UNITS:
        if (count := int(seconds // length)) > 0:
            return f"{count} {unit}s ago" if count > 1 else f"1 {unit} ago"
    return "just now"
