"""What other tools may import: the records of the nightly jobs, which jobs are overdue, and a try of the stores."""

import os
from contextlib import suppress

from kisscluster.backup.nightly import last_backup
from kisscluster.backup.nightly.comparisons import forget_compared, last_compared, note_equal
from kisscluster.backup.nightly.job_history import last_success
from kisscluster.backup.nightly.jobs import (
    COMPARISON_RECORDS,
    DISK_RECORDS,
    LAST_BACKUP_RECORDS,
    UNTESTED,
    backed_up,
    find_overdue,
    find_too_large,
    find_unproven,
    find_unsaved_pair,
    never_booted,
)
from kisscluster.backup.policy import policy_of
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.exits import Failure
from kisscluster.base.problem import Problem
from kisscluster.base.state_names import Lock, Var
from kisscluster.cluster.observe.state_files import LocalNode

__all__ = ["COMPARISON_RECORDS", "DISK_RECORDS", "LAST_BACKUP_RECORDS", "UNTESTED", "ambiguous_settings"]
__all__ += ["find_overdue", "find_unproven", "forget_compared", "last_compared", "last_success", "never_booted"]
__all__ += ["backed_up", "exposed_files", "find_unsaved_pair", "policy_of", "store_problem", "store_problems"]
__all__ += ["find_too_large", "find_unrestored", "note_equal", "store_pair_id"]
__all__ += ["last_backup_address", "without_passwords"]


def find_unrestored(local: LocalNode) -> list[Problem]:
    """kc-restore --all has ended, and guests are still missing."""
    if not local.state.has(Var.RESTORE_AWAITED) or local.run.locked(Lock.PAIR_RESTORE):
        return []
    from kisscluster.backup.pair.unrestored import missing_guests

    return missing_guests(local)


def last_backup_address(local: LocalNode, vm: Vm) -> str:
    """Empty unless the guest's present store has a backup of it."""
    last = last_backup.in_store(local, vm)
    return last.address if last else ""


def without_passwords(value: str) -> str:
    from kisscluster.backup.masking import masked  # slow to import

    return masked(value)


def store_problem(local: LocalNode, store: str, timeout: float) -> str:
    """Return why this node cannot use the store, or ""."""
    from kisscluster.backup.store.stores import unusable  # imported here, because kc-status must start quickly

    return unusable(local.config, store, timeout)


def store_problems(local: LocalNode, timeout: float) -> list[str]:
    """The same for all configured stores, but more thoroughly: this may write to them."""
    from kisscluster.backup.store.contents import configured_stores
    from kisscluster.backup.store.stores import unusable

    reasons = (unusable(local.config, store, timeout, writing=True) for store in configured_stores(local))
    return list(filter(None, reasons))


def ambiguous_settings(local: LocalNode) -> tuple[str, list[int]]:
    """The path of restic.env, and its lines that a shell reads differently. A try of the store reports errors."""
    from kisscluster.backup.store.restic import SETTINGS
    from kisscluster.backup.store.restic_env import ambiguous_lines

    file = f"{os.path.dirname(local.config.file)}/{SETTINGS}"
    with suppress(OSError, Failure):
        return file, ambiguous_lines(file)
    return file, []


def exposed_files(local: LocalNode) -> list[str]:
    """List the stores' passwords and credentials that are open to other users."""
    from kisscluster.backup.store.contents import configured_stores
    from kisscluster.backup.store.stores import exposed_secrets

    return sorted({file for store in configured_stores(local) for file in exposed_secrets(local.config, store)})


def store_pair_id(call: Call, local: LocalNode) -> None:
    from kisscluster.backup import pair_id

    pair_id.store_pair_id(call, local)
