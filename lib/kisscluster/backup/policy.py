"""Where and when a guest is backed up, and how many of its backups stay."""

import re
from typing import NamedTuple

from kisscluster.base.config import Config, Vm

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
