"""kc-night: run the nightly jobs that are due, one guest at a time."""

import argparse
import shlex
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress

from kisscluster.backup.nightly import job_history
from kisscluster.backup.nightly.comparisons import changed_expectation
from kisscluster.backup.nightly.jobs import (
    FAILURES,
    backups,
    on_since,
    tasks,
)
from kisscluster.backup.nightly.schedule import UNWANTED, Task, due, is_expected, may_work
from kisscluster.backup.pair import save
from kisscluster.backup.pair_id import store_pair_id
from kisscluster.backup.policy import policy_of
from kisscluster.backup.pruning import DELETED, is_backing_up, is_restoring
from kisscluster.backup.store.contents import configured_stores
from kisscluster.backup.store.interface import Store
from kisscluster.backup.store.stores import open_store
from kisscluster.base import clock, journal
from kisscluster.base.cli import Call, Command, read_by_journal
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed, Running
from kisscluster.base.state_names import Lock, Past, Run, Var
from kisscluster.cluster.arguments import load_node, unit_option
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, facts_of_all, vm_facts

MAX_EXCHANGE_LENGTH = 1 << 20
JOB_TIMEOUT, STOP_TIMEOUT, POLL_INTERVAL = 86400.0, 100.0, 10.0
LONG_READ = 3600.0  # seconds; a boot test that is aborted later than that was still reading
BACKUP_DUE, TOO_LONG = "a backup is due", "it did not finish within a day"
COMMANDS = {
    Past.BACKUP: "kc-backup --nightly",
    Past.PRUNE: "kc-backup --prune --nightly",
    Past.PROVE: "kc-prove --nightly",
    Past.COMPARE: "kc-compare --nightly",
}
PAIR_TIMEOUT = 900.0


def arguments(parser: argparse.ArgumentParser) -> None:
    unit_option(parser, "--exchange")


def note_expected(call: Call, local: LocalNode) -> None:
    """Record since when each guest's missed nights count: since it is new, was started, or the pair was switched on."""
    new, disks, node = {}, kernel.read(), state_files.node_facts(local)
    on = on_since(local, node)
    for vm, task in backups(local, known_vms(local)[0]):
        text = "" if is_expected(vm_facts(local, vm.name, vm.node, disks, node)) else UNWANTED
        old = job_history.read(local, Past.BACKUP_SINCE, vm.name)
        if old and old.text != UNWANTED and task.was_excused:
            continue
        has_changed = old is None or old.text != text
        pair_was_off = not text and task.good < on <= clock.wall()
        if has_changed or pair_was_off:
            new[Past.BACKUP_SINCE / vm.name] = text
    for _, node, facts in facts_of_all(local, known_vms(local)[0]):
        new |= changed_expectation(local, node, facts)
    job_history.write_all(call, local, new)


def ready_tasks(
    local: LocalNode, work: Callable[[LocalNode, Iterable[Vm]], Iterator[tuple[Vm, Task]]] = tasks
) -> Iterator[Task]:
    vms = {vm.name: vm for vm in known_vms(local)[0]}
    waiting = due((task for _, task in work(local, vms.values())), clock.wall())
    every = facts_of_all(local, (vms[task.vm] for task in waiting))
    for task, (_, node, facts) in zip(waiting, every, strict=True):
        if task.kind == Past.COMPARE and local.run.has(Run.COMPARING.peer):
            continue  # one comparison per pair
        if task.kind == Past.COMPARE and node.missing:
            continue  # there is no second copy
        if task.kind == Past.PRUNE and needs_store(local):
            continue
        silent = clock.boottime() - node.links.silence if node.links.silence else 0.0
        if may_work(node, facts, silent, also_stopped=task.kind != Past.COMPARE):
            yield task


def needs_store(local: LocalNode) -> bool:
    """Whether either node restores a guest, makes a backup, or has one to make. Pruning would lock them out."""
    waiting = [vm for vm, task in backups(local, known_vms(local)[0]) if task.is_due(clock.wall())]
    runs = (facts.me.running or (node.alive and facts.peer.running) for _, node, facts in facts_of_all(local, waiting))
    return any(runs) or is_restoring(local) or is_backing_up(local)


def store_of(local: LocalNode, task: Task) -> Store | None:
    """The store that a job uses, if any."""
    if task.kind == Past.COMPARE:
        return None
    text = next((policy_of(local.config, vm).store for vm in known_vms(local)[0] if vm.name == task.vm), "")
    return open_store(local.config, text) if text else None


def reason_to_stop(local: LocalNode, task: Task, store: Store | None) -> str:
    if task.kind == Past.PRUNE and needs_store(local):
        return "a backup or a restore needs the store"
    if task.kind != Past.BACKUP and any(ready_tasks(local, backups)):
        return BACKUP_DUE
    if store and store.hangs():  # a job that writes to a dead NFS server cannot time out by itself
        return "the store does not answer: is its server on?"
    return ""


def run_preemptible(call: Call, local: LocalNode, task: Task, line: list[str]) -> Completed:
    """Run a job, but stop it when a backup or its retry is due: comparing a large disk takes days."""
    store = store_of(local, task)
    end, why = clock.monotonic() + JOB_TIMEOUT, ""
    with Running(line) as program:
        while not why:
            if program.ended(POLL_INTERVAL):
                return program.result()
            if task.kind in (Past.PROVE, Past.COMPARE):  # they may take all day
                save_pair(call, load_node(call))
            why = reason_to_stop(local, task, store)
            if not why and clock.monotonic() > end:
                why = TOO_LONG
        program.end()
        program.ended(STOP_TIMEOUT)
    return Completed(Exit.AGAIN, "", why)


def concerned(local: LocalNode, task: Task) -> list[str]:
    """The guests for which a job has failed. Pruning is done for all guests of a store at once."""
    if task.kind != Past.PRUNE:
        return [task.vm]
    stores = {vm.name: policy_of(local.config, vm).store for vm in known_vms(local)[0]}
    return [name for name, store in stores.items() if store == stores.get(task.vm)]


def relay_deletions(call: Call, done: Completed) -> None:
    """For a typed kc-night. kc-backup writes them to the journal itself."""
    for line in done.stderr.splitlines():
        if line.startswith(f"kc-backup: {DELETED} ") and not read_by_journal():
            call.log(line.removeprefix("kc-backup: "))


def command_line(call: Call, task: Task) -> list[str]:
    return [*COMMANDS[task.kind].split(), "--config", call.config_file, "--run-dir", call.run.root, task.vm]


def preview_deletions(call: Call, local: LocalNode) -> None:
    """For a dry run: print the backups that all due jobs would delete."""
    for task in ready_tasks(local):
        if task.kind in (Past.BACKUP, Past.PRUNE):
            done = call.runner.query(*command_line(call, task), "--dry-run")
            for line in done.stderr.splitlines():
                call.log(line.removeprefix("kc-backup: "))
            if done.status:
                call.warn(f"{task.vm}: cannot list the backups that would be deleted")
    if save.is_due(local):
        save.preview_deletions(call, local)


def run_task(call: Call, local: LocalNode, task: Task) -> bool:
    """Run one job. Its command records a success itself."""
    # in /run, so that a full disk cannot cause endless retries
    call.write(local.run, Run.TRIED.folder(task.kind) / task.vm, str(job_history.Record(int(clock.wall()))))
    line = command_line(call, task)
    command = line[0]
    if not call.runner.announce(shlex.join(line)):
        return True
    begun = clock.monotonic()
    done = run_preemptible(call, local, task, line)
    relay_deletions(call, done)
    was_cut_off = done.stderr in (BACKUP_DUE, TOO_LONG)
    was_reading = task.kind == Past.PROVE and clock.monotonic() - begun > LONG_READ
    if was_cut_off and was_reading:
        job_history.write_here(call, local, Past.PROVE_LONG / task.vm, "")
    if done.status:
        why = done.stderr.strip().rpartition("\n")[2] or f"exit status {done.status}"
        why = why.removeprefix(f"{command}: ").removeprefix(f"{task.vm}: ")
        job_history.write_all(call, local, {FAILURES[task.kind] / vm: why for vm in concerned(local, task)})
        if not (was_cut_off and task.kind == Past.COMPARE):  # that one continues later
            call.error(f"{task.vm}: {command}: {why}", journal.WARNING)
    return not done.status


def save_pair(call: Call, local: LocalNode) -> None:
    if not configured_stores(local):
        call.remove(local.state, Var.PAIR_FAILED)
    if not save.is_due(local):
        return
    now = job_history.Record(int(clock.wall()))
    call.write(local.run, Run.PAIR_TRIED, str(now))
    line = ["kc-backup", "--config", call.config_file, "--run-dir", call.run.root, "--pair"]
    done = call.runner.do(*line, timeout=PAIR_TIMEOUT)
    relay_deletions(call, done)
    if done.status:
        why = done.stderr.strip().rpartition("\n")[2].removeprefix("kc-backup: ")
        call.error(why, journal.WARNING)
        with suppress(OSError):
            first = job_history.Record.parse(local.state.read(Var.PAIR_FAILED)) or now
            call.write(local.state, Var.PAIR_FAILED, str(first._replace(text=why)))


def work(call: Call) -> int:
    if call.options.exchange:
        call.prints_data = True
        print(job_history.answer_sync(call, load_node(call), sys.stdin.read(MAX_EXCHANGE_LENGTH)), end="")
        return Exit.OK
    done = 0
    call.progress("looking for jobs that are due")
    with call.locked(Lock.NIGHT, 0):
        local = load_node(call)
        store_pair_id(call, local)
        job_history.sync(call, local)
        note_expected(call, local)
        if call.dry:
            preview_deletions(call, local)
        while task := next(ready_tasks(local), None):
            if task.kind != Past.BACKUP and not call.dry:
                save_pair(call, local)
            call.progress(f"running the nightly jobs: {done} done")
            if run_task(call, local, task):
                done += 1
            local = load_node(call)  # the configuration may have changed meanwhile
            if call.dry:
                break
        else:
            save_pair(call, local)
    call.answer(done=done)
    return Exit.OK


DANGER = "it deletes the backups that `backups` and `backup_keep` no longer keep, without asking."
main = Command("kc-night", "Run the backups, boot tests and comparisons that are due.", work, arguments, danger=DANGER)
