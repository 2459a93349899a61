"""kc-restore --all: bring back the guests of a saved pair, in their start order. No existing guest is overwritten."""

import shlex
import sys
from contextlib import closing
from functools import partial
from typing import NamedTuple

from kisscluster.backup.catalogue import Backup, Guest
from kisscluster.backup.each_guest import Results
from kisscluster.backup.new_definition import NewDefinition, is_retired
from kisscluster.backup.nightly.last_backup import Last
from kisscluster.backup.pair import save
from kisscluster.backup.pair.find_pair import SavedPair, find_pair
from kisscluster.backup.pair.guest_list import Member, render
from kisscluster.backup.restore import Restore, restore, start
from kisscluster.backup.store.contents import Contents, guests
from kisscluster.backup.store.find_backup import check_newest, choose, definition_of, offering
from kisscluster.backup.store.label import pair_name
from kisscluster.base import clock
from kisscluster.base.atomic_write import store
from kisscluster.base.cli import Call, error_text
from kisscluster.base.config import vm_names
from kisscluster.base.confirmation import confirm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state import as_value, is_vm_name, printable
from kisscluster.base.state_names import Flags, Lock, Var
from kisscluster.cluster.observe.state_files import LocalNode, read_flag

COMMAND = "kc-restore --all"
NEVER_SAVED = "never had a backup: create it anew; its definition is among the saved settings"


class Step(NamedTuple):
    """A step without a history restores nothing. `is_missed`: that is a failure."""

    guest: Member
    text: str
    history: tuple[Backup, ...] = ()
    is_missed: bool = False


def later_guests(found: Contents, pair: SavedPair) -> list[Member]:
    """The guests that were created and backed up after the pair was saved."""
    saved, listed = pair.backup, {one.uuid for one in pair.guests}
    later = [one for one in found.catalogue.backups if one.pair == saved.pair and one.serial > saved.serial]
    newest = {one.uuid: one for one in later if is_vm_name(one.vm) and not one.is_in_future(saved.date + 86400)}
    return [Member(one.vm, uuid, False, "?", 1, [], "", 0, "") for uuid, one in newest.items() if uuid not in listed]


def plan(found: Contents, pair: SavedPair) -> list[Step]:
    current = guests(found.local)
    members = {one.name: one for one in [*pair.guests, *later_guests(found, pair)]}
    return [_left_alone(found, pair, one, current) or _restoring(found, pair, one) for one in members.values()]


def _twins(pair: SavedPair, guest: Member) -> frozenset[str]:
    return frozenset(one.name for one in pair.guests if one.uuid == guest.uuid and one.name != guest.name)


def _left_alone(found: Contents, pair: SavedPair, guest: Member, current: dict[str, Guest]) -> Step | None:
    local, flag = found.local, read_flag(found.local, Flags.UNFINISHED / guest.name)
    same = [name for name, one in current.items() if one.uuid == guest.uuid and name not in _twins(pair, guest)]
    exists = guest.name in vm_names(local.config)
    if same and guest.name not in same:
        return Step(guest, f"is here already, as {same[0]}")
    if not exists:
        is_gone = is_retired(f"{local.config.definitions}/vm/{guest.name}.yml")
        return Step(guest, "is retired here, and stays so") if is_gone else None
    if same and flag.yes and COMMAND in flag.text:
        return None
    has_backup = guest.last or found.catalogue.by_uuid[guest.uuid]
    has_its_data = flag.counter > 0 or pair.backup.pair == found.catalogue.pair or not (guest.store and has_backup)
    if same and has_its_data and not flag.yes:
        return Step(guest, "is here already")
    why = f"exists, and is not overwritten; to overwrite it: kc-restore BACKUP --as {guest.name}"
    return Step(guest, why, is_missed=True)


def _restoring(found: Contents, pair: SavedPair, member: Member) -> Step:
    if not member.store:
        return Step(member, "is not restored: it had `backup = no`")
    last = Last(0, f"{member.store}/{member.last}", member.last, member.serial, member.pair) if member.last else None
    guest = Guest(member.name, member.uuid, last, twins=_twins(pair, member))
    history = found.history(guest, pair.backup.pair)
    if not (history or last or found.errors):
        return Step(member, NEVER_SAVED, is_missed=True)
    try:
        check_newest(found, guest, history)
        with offering([one.name for one in history[:-1]]), closing(found.source(history[-1], "")) as source:
            lacking = NewDefinition(found.local.config, member.name, definition_of(source), False).lacking()
    except Signalled:
        raise
    except (Failure, OSError) as failure:
        return Step(member, f"cannot be restored: {error_text(failure)}", is_missed=True)
    then = "started" if member.runs else "left stopped"
    if lacking:
        then = f"left stopped until you approve its `{'` and `'.join(lacking)}`"
    return Step(member, f"from {history[-1].name}, then {then}", tuple(history))


def ask(call: Call, found: Contents, saved: Backup, steps: list[Step]) -> None:
    lines = [f"The pair {pair_name(saved.pair)} of {clock.format_time(saved.date)}, from {found.address(saved)}:"]
    lines += [f"  {step.guest.name}: {step.text}" for step in steps]
    count = sum(bool(step.history) for step in steps)
    asks = count and not (call.options.yes or call.dry)
    if asks or not call.options.quiet:
        print(printable("\n".join(lines)), file=sys.stderr)
    if asks:
        confirm(f"{count} of {len(steps)} guests will be created")


def take(call: Call, found: Contents, step: Step) -> int:
    if step.is_missed:
        raise Failure(Exit.UNAVAILABLE, f"{step.guest.name} {step.text}")
    chosen = choose(found, step.history, call.options.scratch, step.guest.name)
    with closing(chosen.source):
        job = Restore(call, found.local, chosen, step.guest)
        job.again = f"{COMMAND} {as_value(shlex.quote(call.options.backup))[:150]}" if call.options.backup else COMMAND
        restore(job)
    return start(job)


def report_still_stopped(call: Call, local: LocalNode, members: list[Member]) -> None:
    """A guest's own lines may be hours old, or belong to an interrupted run."""
    for name in (one.name for one in members if one.runs and one.name in vm_names(local.config)):
        if read_flag(local, Flags.STOPPED / name).yes and not read_flag(local, Flags.UNFINISHED / name).yes:
            advice = f"put back any key of yours that is a comment in {local.config.definitions}/vm/{name}.yml"
            call.warn(f"{name} used to run, and is stopped: {advice}, and type: kc-configure && kc-vm-start {name}")


def restore_all(call: Call, local: LocalNode) -> int:
    found, pair = find_pair(local, call.options.backup or "")
    for line in found.errors:
        call.warn(line)
    steps = plan(found, pair)
    ask(call, found, pair.backup, steps)
    if call.dry:
        if missed := [f"{step.guest.name} {step.text}" for step in steps if step.is_missed]:
            raise Failure(Exit.UNAVAILABLE, "\n".join(missed))
        return Exit.OK
    results, name = Results(call), pair.backup.name.removesuffix(".tar.zst")
    archive = local.state.path(Var.RESTORED / f"{name}.tar.gz")
    with call.locked(Lock.PAIR_RESTORE, 0):
        local.state.write(Var.RESTORE_BEGUN, pair.backup.name)
        store(archive, pair.archive, mode=0o600)
        store(local.state.path(Var.RESTORE_AWAITED), render(pair.backup.name, pair.guests))
        for step in steps:
            if step.history or step.is_missed:
                results.run(step.guest.name, partial(take, found=found, step=step))
        if is_over := results.failed.keys() <= {step.guest.name for step in steps if step.text == NEVER_SAVED}:
            local.state.remove(Var.RESTORE_AWAITED)
            local.state.remove(Var.RESTORE_BEGUN)
    call.log(f"the saved settings, networks and history are not applied: compare them with yours in {archive}")
    if is_over:
        try:
            save.save(call, local, pair.backup)
        except Failure as failure:  # the guests are back, and kc-night tries again
            call.warn(str(failure))
    report_still_stopped(call, local, pair.guests)
    return results.finish("not restored", "correct that, and type the same command again")
