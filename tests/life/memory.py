"""What the user remembers of guests and backups, and counts on. Nothing here comes from the product."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple


class Wish(NamedTuple):
    """The user wants to go back so many nights, and to the end of so many months."""

    nights: int
    months: int = 0

    def keys(self) -> dict[str, object]:
        return {"backups": self.nights, "backup_keep": f"{self.months} months"}


DEFAULT = Wish(14)


@dataclass(eq=False)
class Guest:
    """One server, whatever it is called. `state`: present, retired (with its disks) or gone."""

    number: int
    names: list[str]
    state: str = "present"
    data: str = ""
    identity: str = ""  # as a definition would state it
    writes: int = 0
    wish: Wish | None = None  # None: the pair's
    is_ours: bool = True
    last_wish: Wish | None = None
    may_be_held: bool = False  # fewer backups are wanted now, and the user has not confirmed their deletion
    backups: list[Backup] = field(default_factory=list)  # those that exist, in the order in which they were made

    @property
    def name(self) -> str:
        return self.names[-1]

    def __str__(self) -> str:
        return f"guest {self.number} ({self.name}{'' if self.is_ours else ' of the second pair'})"

    def write(self) -> str:
        self.writes += 1
        self.data = f"guest {self.number}, version {self.writes}"
        return self.data

    def backups_in(self, store: str) -> list[Backup]:
        return [one for one in self.backups if one.store == store]


@dataclass(eq=False)
class Backup:
    guest: Guest
    store: str
    name: str
    data: str
    made: datetime  # the true time
    is_nightly: bool
    has_true_date: bool
    is_protected: bool = False
    hardware: dict[str, object] = field(default_factory=dict)  # that its system needs


def why_needed(backup: Backup, wish: Wish) -> str:
    """Why the user still counts on a backup, or ""."""
    every = backup.guest.backups_in(backup.store)
    later = every[every.index(backup) + 1:]
    later_days = {one.made.date() for one in later}
    later_months = {(day.year, day.month) for day in later_days}
    ends_month = (backup.made.year, backup.made.month) not in later_months
    reasons = {
        "it was protected": backup.is_protected,
        "its guest is retired, and gets no new ones": backup.guest.state != "present",
        "it is the last one made": not later,
        f"it is of the last {wish.nights} nights":
            backup.is_nightly and sum(one.is_nightly for one in later) < wish.nights,
        f"it ends its day, and is among the last {wish.nights}":
            backup.made.date() not in later_days and len(later) < wish.nights,
        f"it ends one of the last {wish.months} months":
            backup.has_true_date and ends_month and len(later_months) < wish.months,
    }
    return next((reason for reason, holds in reasons.items() if holds), "")
