"""Which of a guest's backups its settings keep."""

from collections.abc import Sequence
from itertools import pairwise, product

from kisscluster.backup.catalogue import Backup
from kisscluster.backup.policy import PERIODS, Policy
from kisscluster.base import clock

USUAL_DAYS = 2  # whose backups one night deletes: its own turn, and one that was put off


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
