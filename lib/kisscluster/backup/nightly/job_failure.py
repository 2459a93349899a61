"""The stored failures of the nightly jobs. kc-night takes their text from the job's last error."""

from kisscluster.backup.nightly import job_history
from kisscluster.backup.nightly.job_history import Record, last_success, moment
from kisscluster.base.state_names import Past
from kisscluster.cluster.observe.state_files import LocalNode

# These begin a job's error. A problem has its own words for them
NO_BACKUP, NOT_PROVEN, NOT_COMPARED = LABELS = ("no backup", "not proven", "not compared")
NO_ROOM_IN_0_10 = "MiB free, but the boot test needs"  # it has no Past.PROVE_ROOM, and finds this in Past.PROVE_FAILED


def reason_of(failure: Record) -> str:
    label, _, reason = failure.text.partition(": ")
    return reason if label in LABELS else failure.text


def lack_of_room(local: LocalNode, name: str) -> Record | None:
    """Why the scratch folder was too small for the guest's boot test, if none has run since."""
    failed = job_history.read(local, Past.PROVE_FAILED, name)
    by_0_10 = failed if failed and NO_ROOM_IN_0_10 in failed.text else None
    newest = max(job_history.read(local, Past.PROVE_ROOM, name), by_0_10, key=moment)
    ran = max(last_success(local, kind, name) for kind in (Past.PROVE, Past.PROVE_BAD))
    return newest if moment(newest) > ran else None
