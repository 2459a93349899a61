"""The nightly jobs of each guest: when they last ran, and which are overdue."""

import os
import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from kisscluster.backup.nightly import comparisons, job_history, last_backup
from kisscluster.backup.nightly.job_failure import lack_of_room, reason_of
from kisscluster.backup.nightly.job_history import last_success, moment
from kisscluster.backup.nightly.last_backup import NONE
from kisscluster.backup.nightly.schedule import MAX_DURATION, MAX_MISSED, START_WINDOW, Task, is_expected
from kisscluster.backup.policy import policy_of
from kisscluster.backup.verify.compare_result import Result
from kisscluster.backup.verify.compare_rules import unequal
from kisscluster.base import clock
from kisscluster.base.config import Vm
from kisscluster.base.exits import is_out_of_space
from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Flags, Past, Run, Var
from kisscluster.base.state_types import RecordKind
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.safety_rules import running_where
from kisscluster.cluster.observe.state_files import LocalNode, read_flag

FAILURES = {
    Past.BACKUP: Past.BACKUP_FAILED,
    Past.PRUNE: Past.PRUNE_FAILED,
    Past.PROVE: Past.PROVE_FAILED,
    Past.COMPARE: Past.COMPARE_FAILED,
}
EXPECTED_SINCE = {Past.BACKUP: Past.BACKUP_SINCE, Past.COMPARE: Past.COMPARE_SINCE}
PROOFS = (Past.PROVE, Past.PROVE_BAD, Past.PROVE_READ, Past.PROVE_ROOM, Past.PROVE_LONG)
# Folders of state files. Their records describe a guest's disks, and not its name.
COMPARISON_RECORDS = tuple(Var.PAST.folder(kind).prefix for kind in comparisons.KINDS)
DISK_RECORDS = (*COMPARISON_RECORDS, *(Var.PAST.folder(kind).prefix for kind in PROOFS))
LAST_BACKUP_RECORDS = tuple(
    Var.PAST.folder(kind).prefix
    for kind in (Past.BACKUP, Past.BACKUP_DETAILS, Past.PRUNE_SETTINGS, Past.PRUNE_REFUSED)
)
DAY, MONTH, WEEK = 86400.0, 30 * 86400.0, 7 * 86400.0
MAX_UPLOAD = 2 * WEEK  # for which a failing backup delays pruning; 2 TB take four days at 50 Mbit/s
MAX_UNPRUNED, MAX_UNREAD = 3 * 86400.0, 3 * MONTH  # until an alarm
UNTESTED = "not tested yet"  # a value of `unproven` in kc-status --json
DAYS = 4  # how far a job looks back


def task(local: LocalNode, kind: RecordKind, vm: Vm, at: tuple[str, ...]) -> Task:
    """`at` holds the job's times of day."""
    tried = job_history.Record.parse(local.run.read(Run.TRIED.folder(kind) / vm.name))
    times = clock.recent_times(at, clock.wall(), DAYS)
    good, failed = (last_success(local, record, vm.name) for record in (kind, FAILURES[kind]))
    since = last_success(local, EXPECTED_SINCE[kind], vm.name) if kind in EXPECTED_SINCE else 0
    return Task(kind, vm.name, times, good, failed, tried.when if tried else 0, since or _known_since(local, vm))


def _known_since(local: LocalNode, vm: Vm) -> float:
    """When the configuration last changed. Used until kc-night has recorded the job."""
    found = [0.0]
    for file in (local.config.file, f"{local.config.vm_folder}/{vm.name}.conf"):
        with suppress(OSError):
            found.append(os.stat(file).st_mtime)
    return max(time for time in found if job_history.is_plausible(time, clock.wall()))


def backups(local: LocalNode, vms: Iterable[Vm]) -> Iterator[tuple[Vm, Task]]:
    """The backup jobs of all guests that have a store, wherever they run."""
    for vm in vms:
        if (plan := policy_of(local.config, vm)).store:
            yield vm, task(local, Past.BACKUP, vm, plan.at)._replace(good=_last_good_night(local, vm))


def _last_good_night(local: LocalNode, vm: Vm) -> int:
    """For a stopped guest, a night is good if the store still has its backup."""
    if not (last := last_backup.of(local, vm)):
        return 0
    return last_success(local, Past.BACKUP if last.stop in (NONE, last_backup.LOST) else Past.BACKUP_DETAILS, vm.name)


def backed_up(local: LocalNode, vm: Vm) -> int:
    """When the guest's last backup was made, if that is in its present store. Otherwise 0."""
    return last_success(local, Past.BACKUP, vm.name) if last_backup.in_store(local, vm) else 0


def read_interval(local: LocalNode) -> float:
    return local.config.prove_every * DAY


def proofs(local: LocalNode, vms: Iterable[Vm]) -> Iterator[tuple[Vm, Task]]:
    """The jobs that follow the backups: a boot test, and a comparison.

    A failed run also counts as a turn, or a job that always fails would starve the others.
    """
    for vm in vms:
        plan, rank = policy_of(local.config, vm), 1
        if local.config.prove_every and backed_up(local, vm):
            yield vm, _boot_test(local, vm, plan.at)._replace(rank=rank)
            rank += 1
        yield vm, _comparison(local, vm, plan.at)._replace(rank=rank)


def _boot_test(local: LocalNode, vm: Vm, at: tuple[str, ...]) -> Task:
    found, long_ago = task(local, Past.PROVE, vm, at), clock.wall() - read_interval(local)
    turn = max(found.good, last_success(local, Past.PROVE_BAD, vm.name))
    wanted = (found.good or turn) < long_ago
    if (cut := max(last_success(local, Past.PROVE_LONG, vm.name), moment(lack_of_room(local, vm.name)))) > turn:
        turn, wanted = cut, cut < long_ago  # or it would fill the line every day
    if unreadable(local, vm):
        wanted = True  # every night, so that the alarm ends with the first good backup
    return found._replace(times=found.times if wanted else (), good=turn)


def _comparison(local: LocalNode, vm: Vm, at: tuple[str, ...]) -> Task:
    """It begins at night. One that is unfinished or late runs at any hour: backups can fill every night."""
    found, due = task(local, Past.COMPARE, vm, at), comparisons.due_at(local, vm.name)
    found = found._replace(good=max(found.good, found.failed))
    if comparisons.progress(local, vm.name):
        return found._replace(window=DAY, unfinished=True)
    if clock.wall() > max(due, found.since) + DAY:
        return found._replace(window=DAY)
    return found if clock.wall() > due else found._replace(times=())


def prunings(local: LocalNode, vms: Sequence[Vm]) -> Iterator[tuple[Vm, Task]]:
    """The jobs that free space in a store. They do not touch a guest's disks, and may start late: backups can take
    the whole night.

    Pruning deletes what a failed backup has uploaded, so it waits while the next try can still use that.
    """
    wanted = [vm for vm in vms if policy_of(local.config, vm).store and unpruned_since(local, vm.name)]
    others = backups(local, vms if wanted else ())
    held = {policy_of(local.config, vm).store for vm, backup in others if _is_unfinished(local, backup)}
    for vm in wanted:
        if (plan := policy_of(local.config, vm)).store not in held:
            yield vm, task(local, Past.PRUNE, vm, plan.at)._replace(rank=1, window=MAX_DURATION)


def _is_unfinished(local: LocalNode, backup: Task) -> bool:
    failed = job_history.read(local, Past.BACKUP_FAILED, backup.vm)
    if failed and is_out_of_space(failed.text):
        return False  # only pruning can help
    return backup.failed > backup.good and clock.wall() - max(backup.good, backup.since) < MAX_UPLOAD


def unpruned_since(local: LocalNode, name: str) -> int:
    """Since when the guest's store has to be pruned, or 0."""
    wanted = last_success(local, Past.PRUNE_WANTED, name)
    return wanted if wanted > last_success(local, Past.PRUNE, name) else 0


def tasks(local: LocalNode, vms: Iterable[Vm]) -> Iterator[tuple[Vm, Task]]:
    found = list(vms)
    yield from backups(local, found)
    yield from prunings(local, found)
    yield from proofs(local, found)


def unreadable(local: LocalNode, vm: Vm) -> str:
    """Why kc-prove could not read the guest's newest backup, or ""."""
    found = job_history.read(local, Past.PROVE_READ, vm.name)
    return found.text if found and policy_of(local.config, vm).store else ""


def is_damaged(local: LocalNode, vm: Vm) -> bool:
    """Whether it is still the unreadable backup that is the newest."""
    return bool(unreadable(local, vm)) and last_success(local, Past.PROVE_READ, vm.name) >= backed_up(local, vm)


def is_too_long_to_read(local: LocalNode, vm: Vm) -> bool:
    """Whether kc-night still cuts off the read, months after a whole one. A new guest gets a second try."""
    cut = last_success(local, Past.PROVE_LONG, vm.name)
    if not cut or not local.config.prove_every or not policy_of(local.config, vm).store:
        return False
    read, since = (last_success(local, kind, vm.name) for kind in (Past.PROVE_READ, Past.BACKUP_SINCE))
    return cut > (read + max(MAX_UNREAD, 3 * read_interval(local)) if read else since + WEEK)


def find_unproven(local: LocalNode, node: NodeFacts, conf: Vm, vm: VmFacts, lacking: int) -> list[Problem]:
    """Copies that differ or are not compared, and a bad backup. `lacking` is DRBD's out-of-sync count."""
    here = running_where(node, vm) != "peer"
    there, out = "" if here else PEER, comparisons.find_uncompared(local, node, vm)
    compared = job_history.read(local, Past.COMPARE, vm.name)
    if compared:  # during a resync, DRBD's marks are no comparison's
        out += unequal(vm.name, Result.parse(compared.text), lacking if vm.me.same else 0, here)
    if why := unreadable(local, conf):
        return [*out, problem("unbootable:unreadable", vm.name, there, reason=why)]
    if is_too_long_to_read(local, conf):
        out.append(problem("unbootable:unread", vm.name, there))
    good, bad = (job_history.read(local, kind, vm.name) for kind in (Past.PROVE, Past.PROVE_BAD))
    fails_now = policy_of(local.config, conf).store and moment(bad) > moment(good)
    if good and bad and fails_now:
        out.append(problem("unbootable:newest", vm.name, there, reason=bad.text))
    return out


def find_too_large(local: LocalNode, node: NodeFacts, conf: Vm, vm: VmFacts) -> list[Problem]:
    """Only a remark: the backup is still read, and a site may have no room for its largest guest."""
    failed = lack_of_room(local, conf.name)
    if not (failed and local.config.prove_every and backed_up(local, conf)):
        return []
    there = PEER if running_where(node, vm) == "peer" else ""
    return [problem("unbootable:room", vm.name, there, reason=reason_of(failed))]


def never_booted(local: LocalNode, vm: Vm) -> str:
    """Why none of a guest's backups has booted yet; empty if one has, or if it has none.

    This is no alarm: a guest without an agent, a console or a screen may never pass the test.
    """
    has_backup = local.config.prove_every and backed_up(local, vm)
    if not has_backup or last_success(local, Past.PROVE, vm.name):
        return ""
    # kc-night also records a failure after each test that ran to its end, with less detail
    found = job_history.read(local, Past.PROVE_BAD, vm.name) or job_history.read(local, Past.PROVE_FAILED, vm.name)
    why = reason_of(found) if found else ""
    return why or UNTESTED


def on_since(local: LocalNode, node: NodeFacts) -> float:
    """Since when at least one node has been on. A night with both nodes off does not count as missed."""
    starts = [local.run.read(Run.TELLS)]
    if node.alive:
        starts.append(local.run.read(Run.TELLS.peer))
    return min((float(start) for start in starts if start and start.isdecimal()), default=0.0)


def find_ended(local: LocalNode, vm: Vm) -> list[Problem]:
    """A guest that had backups or was to get them, and has no store. The pair's `no` excuses no restored guest."""
    if not vm.backup and local.config.backup == "no":
        last, pair = last_backup.of(local, vm), read_flag(local, Flags.PAIR).text
        is_restored = last is not None and pair != "" and last.pair not in ("", pair)
        file = f"{local.config.definitions}/vm/{vm.name}.yml"
        return [problem("backup:ended", vm.name, file=shlex.quote(file))] if is_restored else []
    records = (job_history.read(local, kind, vm.name) for kind in (Past.BACKUP, Past.BACKUP_SINCE))
    if vm.backup or local.config.backup or not any(records):
        return []
    return [problem("backup:unconfigured", vm.name, file=shlex.quote(local.config.file))]


def find_unpruned(local: LocalNode, vm: Vm) -> list[Problem]:
    since = unpruned_since(local, vm.name)
    failed = job_history.read(local, Past.PRUNE_FAILED, vm.name) if since else None
    if not failed or moment(failed) < since + MAX_UNPRUNED:
        return []
    return [problem("backup:unpruned", vm.name, since=clock.format_time(since), reason=failed.text)]


def find_held(local: LocalNode, vm: Vm) -> list[Problem]:
    held = job_history.read(local, Past.PRUNE_HELD, vm.name)
    if not held or not held.text or not last_backup.in_store(local, vm):
        return []
    node, _, why = held.text.partition(" ")
    return [problem("backup:held", vm.name, "" if node == local.config.me.name else PEER, reason=why)]


def find_unsaved_pair(local: LocalNode) -> list[Problem]:
    with suppress(OSError):
        failed = job_history.Record.parse(local.state.read(Var.PAIR_FAILED))
        if failed and failed.when + MAX_MISSED * DAY < clock.wall():
            return [problem("backup:pair", local.config.me.name, reason=failed.text)]
    return []


def _find_unsaved_stop(local: LocalNode, vm: Vm) -> list[Problem]:
    """A stopped guest whose backup keeps failing."""
    failed = job_history.read(local, Past.BACKUP_FAILED, vm.name)
    for _, found in backups(local, [vm] if failed else []):
        if failed and found.failed > max(found.good, found.since) + DAY + START_WINDOW:
            why = reason_of(failed)
            return [problem("backup:overdue", vm.name, since="of the stopped guest", reason=why)]
    return []


def find_overdue(local: LocalNode, node: NodeFacts, vm: Vm, facts: VmFacts) -> list[Problem]:
    """No good backup for two nights, no backup configured any more, or pruning that keeps failing."""
    if not policy_of(local.config, vm).store:
        return find_ended(local, vm)
    at = running_where(node, facts)
    if at == "nowhere" or not is_expected(facts):
        return [] if is_expected(facts) else _find_unsaved_stop(local, vm) or find_held(local, vm)
    for _, found in backups(local, [vm]):
        since = found.since if found.was_excused else max(found.since, on_since(local, node))
        if found._replace(since=since).is_overdue(clock.wall()):
            last = f"since {clock.format_time(found.good)}" if found.good else "yet"
            failed = job_history.read(local, Past.BACKUP_FAILED, vm.name)
            why = "none was started"
            if failed and failed.when > found.good:
                why = reason_of(failed)
            return [problem("backup:overdue", vm.name, PEER if at == "peer" else "", since=last, reason=why)]
        return find_held(local, vm) or find_unpruned(local, vm)
    return []
