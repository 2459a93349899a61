"""The guests that an interrupted or failed kc-restore --all has not brought back."""

import shlex

from kisscluster.backup.pair import guest_list
from kisscluster.backup.store.contents import guests
from kisscluster.base.cli import error_text
from kisscluster.base.exits import Failure
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Lock, Var
from kisscluster.cluster.observe.state_files import LocalNode


def missing_guests(local: LocalNode) -> list[Problem]:
    """The other node may have finished the restore, so the list alone proves nothing."""
    file = local.state.path(Var.RESTORE_AWAITED)
    try:
        with open(file, "rb") as stream:
            missing = ", ".join(_missing(local, guest_list.parse(file, stream.read())))
    except (OSError, Failure) as error:
        missing = f"unknown ({error_text(error)})"
    if missing and local.run.locked(Lock.PAIR_RESTORE) is None:
        return [problem("unseen:restore", missing, command="kc-restore --all")]
    files = shlex.join([file, local.state.path(Var.RESTORE_BEGUN)])
    return [problem("unfinished:pair", guests=missing, files=files)] if missing else []


def _missing(local: LocalNode, awaited: list[guest_list.Member]) -> list[str]:
    current, listed = guests(local), {member.name for member in awaited}
    renamed = {guest.uuid for name, guest in current.items() if name not in listed}
    absent = [member for member in awaited if member.name not in current and member.uuid not in renamed]
    return [member.name for member in absent if member.store and not _was_retired_since(local, member)]


def _was_retired_since(local: LocalNode, member: guest_list.Member) -> bool:
    """kc-configure registers the UUID of a guest that it retires. An older entry may stem from a trial restore."""
    retired = local.state.age(Var.REGISTER / f"uuid.{member.uuid}")
    return retired is not None and retired < (local.state.age(Var.RESTORE_AWAITED) or 0)
