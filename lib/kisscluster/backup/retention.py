"""Where and when a guest is backed up, and which of its backups stay."""

import re
from collections.abc import Sequence
from typing import NamedTuple

from kisscluster.base.config import Config, Vm

DAY = re.compile(r"_(\d{4}-\d\d-\d\d)_")  # in a backup's name, after the guest's name


class Policy(NamedTuple):
    """`store`: as configured, or "" for no backups; `at`: times of day; `keep`: how many backups stay."""

    store: str
    at: tuple[str, ...]
    keep: int


def policy_of(config: Config, vm: Vm) -> Policy:
    store = vm.backup or config.backup
    # `backup_at = ,` is an empty list: no backup would ever be due, and none would be missed
    at = vm.backup_at or config.backup_at or Config._field_defaults["backup_at"]
    return Policy("" if store == "no" else store, at, vm.backups or config.backups)


def surplus(names: Sequence[str], count: int) -> Sequence[str]:
    """Which backups to delete so that `count` remain; `names`: the oldest first.

    Those that are not the last of their day go first, so that many backups on one day push out no other day.
    """
    last = set({DAY.findall(name)[-1]: name for name in names}.values())
    return sorted(names, key=last.__contains__)[: max(0, len(names) - count)]
