"""What other tools may import: the records of the nightly jobs, which jobs are overdue, and the stores."""

from kisscluster.backup.nightly.jobs import (
    BACKUP,
    COMPARE,
    COMPARISON_RECORDS,
    DISK_RECORDS,
    PROVE,
    find_overdue,
    find_unproven,
    forget_compared,
    last_success,
    never_booted,
)
from kisscluster.backup.retention import policy_of
from kisscluster.backup.store.access import problem as store_problem

__all__ = ["BACKUP", "COMPARE", "COMPARISON_RECORDS", "DISK_RECORDS", "PROVE"]
__all__ += ["find_overdue", "find_unproven", "forget_compared", "last_success", "never_booted"]
__all__ += ["policy_of", "store_problem"]
