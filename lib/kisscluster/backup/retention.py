"""Where and when a guest is backed up, and which of its backups stay."""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from kisscluster.base.config import Config, Vm

DAY = re.compile(r"_(\d{4}-\d\d-\d\d)_")  # in a backup's name, after the guest's name
PERIODS = {"days": "%Y-%j", "weeks": "%G-%V", "months": "%Y-%m", "years": "%Y"}  # what the dates of one period share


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


def surplus(names: Sequence[str], count: int, periods: Sequence[str] = ()) -> Sequence[str]:
    """Which backups to delete so that `count` remain, and those that `periods` keep; `names`: the oldest first.

    Those that are not the last of their day go first, so that many backups on one day push out no other day.
    """
    last = set({DAY.findall(name)[-1]: name for name in names}.values())
    kept = {name for period in periods for name in _last_of_each(names, period)}
    oldest = sorted(names, key=lambda name: name in last)[: max(0, len(names) - count)]
    return [name for name in oldest if name not in kept]


def _last_of_each(names: Sequence[str], period: str) -> Iterator[str]:
    """Only periods that have a backup count, so that a guest that was off for a year loses nothing."""
    from datetime import date  # slow to import, and kc-status does not need it

    count, unit = period.split()
    seen = set[str]()
    for name in reversed(names):
        with suppress(ValueError):  # an impossible date
            key = date.fromisoformat(DAY.findall(name)[-1]).strftime(PERIODS[unit])
            if key not in seen and len(seen) < int(count):
                seen.add(key)
                yield name
