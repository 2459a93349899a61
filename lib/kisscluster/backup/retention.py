"""Where and when a guest is backed up, and which of its backups stay."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import pairwise, product
from typing import TYPE_CHECKING, NamedTuple

from kisscluster.base import clock
from kisscluster.base.config import Config, Vm

if TYPE_CHECKING:
    from kisscluster.backup.catalogue import Backup

USUAL_DAYS = 2  # whose backups one night deletes: its own turn, and one that was put off
PERIODS = {"days": "%Y-%j", "weeks": "%G-%V", "months": "%Y-%m", "years": "%Y"}  # what the dates of one period share
PERIOD = re.compile(rf"[0-9]{{1,5}} ({'|'.join(PERIODS)})")


class Policy(NamedTuple):
    """`store`: as configured, or "" for no backups; `at`: times of day; `keep`: how many backups stay.

    `periods`: such as "8 weeks", for which the last backup of each stays as well.
    """

    store: str
    at: tuple[str, ...]
    keep: int
    periods: tuple[str, ...]


def policy_of(config: Config, vm: Vm) -> Policy:
    store = vm.backup or config.backup
    # `backup_at = ,` is an empty list: no backup would ever be due, and none would be missed
    at = vm.backup_at or config.backup_at or Config._field_defaults["backup_at"]
    return Policy(
        "" if store == "no" else store, at, vm.backups or config.backups, vm.backup_keep or config.backup_keep
    )


def surplus(history: Sequence[Backup], policy: Policy, now: float) -> list[Backup]:
    """Which of a guest's backups are no longer kept. Those made by hand have no effect on the nightly ones."""
    nightly = [one for one in history if not one.by_hand]
    kept = {*_last_nights(nightly, policy.keep), *_last_by_hand(history, policy.keep)}
    for period, backups in product(policy.periods, (nightly, history)):
        trusted = [one for one in backups if one.by_ntp]  # a date that may be wrong must not take their place
        kept |= {*_last_of_each(backups, period, now), *_last_of_each(trusted, period, now)}
    return [one for one in history if one not in kept]


def is_unusual(old: Sequence[Backup], policy: Policy) -> bool:
    """Whether these deletions are more than a night brings. Each period that ends adds one."""
    return len({_period(one, "days") for one in old}) > USUAL_DAYS + len(policy.periods)


def _period(one: Backup, unit: str) -> str:
    return clock.format_time(one.date, PERIODS[unit])


def _last_nights(nightly: Sequence[Backup], count: int) -> list[Backup]:
    """Those that are not the last of their day go first, so that many backups on one day push out no other day."""
    early = {one for one, later in pairwise(nightly) if _period(one, "days") == _period(later, "days")}
    return sorted(nightly, key=lambda one: one not in early)[-count:]


def _last_by_hand(history: Sequence[Backup], count: int) -> list[Backup]:
    """One stays until `count` later ones were made by hand, or that many nights have followed."""
    out: list[Backup] = []
    nights = set[str]()
    for one in reversed(history):
        if not one.by_hand:
            nights.add(_period(one, "days"))
        elif len(out) < count and len(nights) < count:
            out.append(one)
    return out


def _last_of_each(history: Sequence[Backup], period: str, now: float) -> list[Backup]:
    """Only periods that have a backup count, so that a guest that was off for a year loses nothing."""
    count, unit = period.split()
    dated = sorted((one for one in history if not one.is_in_future(now)), key=lambda one: one.date)
    return list({_period(one, unit): one for one in dated}.values())[::-1][: int(count)]
