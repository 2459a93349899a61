"""Which cuts a seed stands for."""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Literal, NamedTuple

Moment = Literal["service", "migration", "configure", "restore"]
Victim = Literal["primary", "secondary", "both"]  # by the roles of the guest's disk before the trial
ResyncVictim = Literal["target", "source", "both"]


class Trial(NamedTuple):
    """One cut, and perhaps a second during the resync that follows it."""

    moment: Moment
    victim: Victim
    in_resync: ResyncVictim | None = None

    def __str__(self) -> str:
        return f"{self.moment}: {self.victim}" + (f", then resync: {self.in_resync}" if self.in_resync else "")


# 30 cuts, 12 of them during a resync
DECK = [
    *2 * [Trial("service", "primary", "target")],
    Trial("service", "primary", "source"),
    *3 * [Trial("service", "secondary", "target")],
    Trial("service", "secondary", "source"),
    Trial("service", "secondary", "both"),
    Trial("service", "primary", "both"),
    Trial("service", "primary"),
    Trial("service", "secondary"),
    Trial("service", "both"),
    Trial("migration", "primary", "target"),
    Trial("migration", "secondary", "target"),
    Trial("migration", "secondary", "source"),
    Trial("migration", "both"),
    Trial("configure", "both"),
    Trial("restore", "both"),
]


def trials(seed: int) -> Iterator[Trial]:
    """The deck, shuffled again and again."""
    chance = random.Random(seed)
    while True:
        for trial in chance.sample(DECK, len(DECK)):
            spares_one = trial.moment in ("configure", "restore") and chance.random() < 1 / 3
            yield trial._replace(victim=chance.choice(("primary", "secondary"))) if spares_one else trial
