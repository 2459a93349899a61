"""Decide what the reports of a UPS and of upsmon mean."""

from typing import NamedTuple

from kisscluster.power.rules import BATTERY, LOW, MAINS, OFF_DELAY, PRIMARY, SECONDARY, UNKNOWN, Report

FULL = 95.0  # percent; some models report DISCHRG all the time, and keep at least this charge


class Ups(NamedTuple):
    """What upsc shows. A number is 0 if the UPS does not report it."""

    role: str
    words: frozenset[str] = frozenset()  # of ups.status; empty if the UPS cannot be read
    runtime: float = 0.0
    runtime_low: float = 0.0
    charge: float = 0.0
    charge_low: float = 0.0
    off_delay: float = OFF_DELAY
    alarm: str = ""
    name: str = ""  # as in the line MONITOR
    error: str = ""  # why its state is unknown
    mistake: str = ""  # in upsmon.conf

    @property
    def state(self) -> str:
        return LOW if "FSD" in self.words else self.supply

    @property
    def supply(self) -> str:
        """The state without a forced shutdown. A UPS that calibrates its battery has mains power."""
        if "OB" in self.words and "CAL" not in self.words:
            return LOW if "LB" in self.words else BATTERY
        return MAINS if self.words & {"OL", "BYPASS", "CAL"} else UNKNOWN

    @property
    def short(self) -> bool:
        """Less is left than a shutdown needs. NUT compares this only with `ignorelb`, which hides the UPS's own LB."""
        return 0 < self.runtime < self.runtime_low or 0 < self.charge < self.charge_low


class Upsmon(NamedTuple):
    """What upsmon has logged since its start. It gives its SHUTDOWNCMD no reason."""

    requested: bool = False  # by `upsmon -c fsd`
    forced: bool = False  # it has read FSD
    gave_up: bool = False  # it took the UPS for dead: after OFF, or after lost contact with BYPASS, CAL or OB
    supply: str = ""  # the last change that it saw; it asks twice as often as kc-power


def own_state(ups: Ups, upsmon: Upsmon, old: Report, peer: Report) -> str:
    """The state that this node acts on and publishes. `old` is its last report."""
    follows = ups.role == SECONDARY and peer.role == PRIMARY
    if follows and peer.state == LOW:  # the primary is about to cut the outlets, even if this node cannot read the UPS
        return LOW
    forced = "FSD" in ups.words or upsmon.forced
    runs_out = ups.short and old.cut  # two readings, so that a flicker passes
    if ups.supply == BATTERY and (forced or runs_out):
        return LOW
    # A primary's upsmon also sets FSD when it gives up, and only that node's log shows it
    doubted = follows or (ups.role == PRIMARY and upsmon.gave_up)
    must_follow = forced and not doubted
    return LOW if upsmon.requested or must_follow else ups.supply


def obeys(me: Report, ups: Ups, upsmon: Upsmon) -> bool:
    """True if upsmon is right to ask for a shutdown. If nothing is known about the UPS, it is."""
    if me.state != UNKNOWN:
        return me.cut
    if me.lost_on_battery or upsmon.supply == BATTERY:
        return True
    return not (ups.words or me.before or upsmon.gave_up)


def faults(ups: Ups) -> tuple[str, ...]:
    """What is wrong with the UPS itself. BYPASS is the normal state of some models."""
    idle = ups.supply == MAINS and "CAL" not in ups.words
    found = {
        "worn": "RB" in ups.words,
        "weak": idle and ("LB" in ups.words or ups.short),
        "alarm": "ALARM" in ups.words,
        "overload": "OVER" in ups.words,
        "off": "OFF" in ups.words,
        "discharging": idle and "DISCHRG" in ups.words and ups.charge < FULL,
    }
    return tuple(name for name, present in found.items() if present)
