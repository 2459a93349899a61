"""What other tools may import: the records of the nightly jobs, and which jobs are overdue."""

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

__all__ = ["BACKUP", "COMPARE", "COMPARISON_RECORDS", "DISK_RECORDS", "PROVE"]
__all__ += ["find_overdue", "find_unproven", "forget_compared", "last_success", "never_booted"]
