"""Which of a guest's backups its settings keep, and which deletions wait for the administrator."""

from collections.abc import Sequence
from itertools import pairwise, product

from kisscluster.backup.facts import Backup
from kisscluster.backup.policy import PERIODS, Policy
from kisscluster.base import clock

USUAL_DAYS = 2  # whose backups one night deletes: its own turn, and one that was put off


def surplus(history: Sequence[Backup], policy: Policy, now: float) -> list[Backup]:
    """The backups that are no longer kept. Those made by hand have no effect on the nightly ones."""
    nightly = [backup for backup in history if not backup.by_hand]
    kept = set(_last_by_hand(history, policy.keep))
    # A backup that is due before midnight may begin after it. So a day also counts from its first `backup_at`.
    for start in {"00:00", min(policy.at, default="00:00")}:
        kept |= {*_last_nights(nightly, policy.keep, start)}
    for period, backups in product(policy.periods, (nightly, history)):
        trusted = [backup for backup in backups if backup.by_ntp]  # a date that may be wrong must not take their place
        kept |= {*_last_of_each(backups, period, now), *_last_of_each(trusted, period, now)}
    return [backup for backup in history if backup not in kept]


def held_back(history: Sequence[Backup], policy: Policy, before: Policy, now: float) -> tuple[set[Backup], str]:
    """The surplus that a lowered setting or a clock has caused, and the reason. `before`: at the last deletion."""
    old = set(surplus(history, policy, now))
    if kept_before := old - set(surplus(history, before, now)):
        changes = [f"`backups` was lowered from {before.keep} to {policy.keep}"] if before.keep > policy.keep else []
        if dropped := [period for period in before.periods if period not in policy.periods]:
            changes.append(f"`backup_keep` no longer has {', '.join(dropped)}")
        return kept_before, f"{' and '.join(changes)}; check that this is intended"
    ahead = {backup for backup in old if backup.is_in_future(now)}
    if not is_unusual(list(ahead), policy):  # a few stem from a node whose clock was wrong
        ahead = {backup for backup in ahead if backup.by_ntp}
    return ahead, "they are dated in the future: check the clock" if ahead else ""


def is_unusual(old: Sequence[Backup], policy: Policy) -> bool:
    """Whether these deletions are more than a night brings. Each period that ends adds one."""
    return len({_period(backup, "days") for backup in old}) > USUAL_DAYS + len(policy.periods)


def _period(backup: Backup, unit: str, earlier: int = 0) -> str:
    return clock.format_time(max(0, backup.date - earlier), PERIODS[unit])


def _last_nights(nightly: Sequence[Backup], count: int, start: str) -> list[Backup]:
    """Those that are not the last of their day go first, so that many backups on one day push out no other day."""
    hours, minutes = map(int, start.split(":"))
    days = {backup: _period(backup, "days", 3600 * hours + 60 * minutes) for backup in nightly}
    early = {backup for backup, later in pairwise(nightly) if days[backup] == days[later]}
    return sorted(nightly, key=lambda backup: backup not in early)[-count:]


def _last_by_hand(history: Sequence[Backup], count: int) -> list[Backup]:
    """One stays until `count` later ones were made by hand, or that many nights have followed."""
    kept: list[Backup] = []
    nights = set[str]()
    for backup in reversed(history):
        if not backup.by_hand:
            nights.add(_period(backup, "days"))
        elif len(kept) < count and len(nights) < count:
            kept.append(backup)
    return kept


def _last_of_each(history: Sequence[Backup], period: str, now: float) -> list[Backup]:
    """Only periods that have a backup count, so that a guest that was off for a year loses nothing."""
    count, unit = period.split()
    dated = sorted((backup for backup in history if not backup.is_in_future(now)), key=lambda backup: backup.date)
    return list({_period(backup, unit): backup for backup in dated}.values())[::-1][: int(count)]
