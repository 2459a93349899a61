"""kc-restore --all: bring back the guests of a saved pair, in their start order. No existing guest is overwritten."""

import shlex
import sys
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from itertools import takewhile
from typing import NamedTuple

from kisscluster.backup.each_guest import Results
from kisscluster.backup.facts import Backup, Guest
from kisscluster.backup.new_definition import NewDefinition, is_retired, wider_retention
from kisscluster.backup.nightly.last_backup import Last, spelling
from kisscluster.backup.pair import save
from kisscluster.backup.pair.find_pair import SavedPair, find_pair, partly_restored
from kisscluster.backup.pair.guest_list import Member, render
from kisscluster.backup.pair.preflight import without_room
from kisscluster.backup.pair_id import store_pair_id
from kisscluster.backup.policy import policy_of
from kisscluster.backup.restore import Restore, restore, start
from kisscluster.backup.store.contents import Contents, guests
from kisscluster.backup.store.find_backup import check_newest, choose, definition_of, offering
from kisscluster.backup.store.label import pair_name
from kisscluster.backup.store.restic import without_password
from kisscluster.base import clock
from kisscluster.base.atomic_write import store
from kisscluster.base.cli import Call, error_text
from kisscluster.base.config import vm_names
from kisscluster.base.confirmation import confirm
from kisscluster.base.definition_text import yaml_value
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state import as_value, is_vm_name, printable
from kisscluster.base.state_names import Flags, Lock, Var
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, read_flag
from kisscluster.hypervisor.hardware import uuid_of

COMMAND = "kc-restore --all"
NEVER_SAVED = "never had a backup: create it anew; its definition is among the saved settings"
NOT_BACKED_UP = "is not restored: it had `backup = no`"


class Step(NamedTuple):
    """A step without a history restores nothing. `is_missed`: that is a failure."""

    guest: Member
    text: str
    history: tuple[Backup, ...] = ()
    is_missed: bool = False
    definition: NewDefinition | None = None


def later_guests(found: Contents, pair: SavedPair) -> list[Member]:
    """The guests that were created and backed up after this save of the pair, and before its next."""
    saved, listed = pair.backup, {member.uuid for member in pair.guests}
    later = [backup for backup in found.catalogue.backups if backup.pair == saved.pair and backup.serial > saved.serial]
    newest = {backup.uuid: backup for backup in takewhile(lambda backup: is_vm_name(backup.vm), later)}
    return [Member(newest[uuid].vm, uuid, False, "?", 1, [], "", 0, "") for uuid in newest if uuid not in listed]


def plan(call: Call, found: Contents, pair: SavedPair) -> list[Step]:
    current = guests(found.local)
    members = {member.name: member for member in [*pair.guests, *later_guests(found, pair)]}.values()
    steps = [_left_alone(found, pair, member, current) or _restoring(found, pair, member) for member in members]
    steps += _never_restored(call, found, pair, current)
    new = {step.guest.name: step.definition for step in steps if step.definition and step.guest.name not in current}
    call.progress("checking that the nodes have room for the guests")
    refused = without_room(call, found.local.config, new)
    return [
        Step(step.guest, f"cannot be created: {refused[name]}", is_missed=True)
        if (name := step.guest.name) in refused
        else step
        for step in steps
    ]


def _never_restored(call: Call, found: Contents, pair: SavedPair, current: dict[str, Guest]) -> Iterator[Step]:
    """A pair that was lost amid its own restore has saved only some of the guests."""
    catalogue, lost = found.catalogue, pair.backup.pair
    listed = [_as_guest(pair, member) for member in pair.guests]
    sources = {source for guest in listed for source in catalogue.pairs_of(guest, lost)}
    known = {guest.uuid for guest in [*listed, *current.values()]}
    known |= {backup.uuid for backup in catalogue.backups if backup.pair == lost}
    for earlier in partly_restored(call, found, pair.backup, sources):
        command = f"{COMMAND} {shlex.quote(found.address(earlier.backup))}"
        for member in [*earlier.guests, *later_guests(found, earlier)]:
            has_backup = member.last or catalogue.by_uuid[member.uuid]
            if member.store and has_backup and member.uuid not in known:
                yield Step(member, f"is missing since an earlier loss; to have it back: {command}", is_missed=True)


def _as_guest(pair: SavedPair, member: Member) -> Guest:
    """The guest as its lost pair knew it."""
    last = Last(0, f"{member.store}/{member.last}", member.last, member.serial, member.pair) if member.last else None
    others = frozenset(other.name for other in pair.guests if other.uuid == member.uuid and other.name != member.name)
    return Guest(member.name, member.uuid, last, shares_uuid_with=others)


def _left_alone(found: Contents, pair: SavedPair, member: Member, current: dict[str, Guest]) -> Step | None:
    local, lost = found.local, _as_guest(pair, member)
    same = [name for name, guest in current.items() if guest.uuid == member.uuid and name not in lost.shares_uuid_with]
    name = member.name if member.name in same or not same else same[0]
    history, is_own_save = found.history(lost, pair.backup.pair), pair.backup.pair == found.catalogue.pair
    if name not in vm_names(local.config):
        if not is_retired(f"{local.config.definitions}/vm/{name}.yml"):
            return None
        why = f"is retired here; to have it back: kc-restore {_newest(found, history)}"
        return Step(member, why, is_missed=not is_own_save)
    flag = read_flag(local, Flags.UNFINISHED / name)
    if same and flag.yes and COMMAND in flag.text:
        return None
    if same and not flag.yes:
        if is_own_save:
            history = found.catalogue.since_restore(current[name])
            is_current = not history
        else:
            is_current = _has_newest(found, current[name], member, history)
        if is_current:
            text = "is here already" if name == member.name else f"is here already, as {name}"
            is_elsewhere = member.last and not (history or is_own_save)
            return Step(member, f"{text}; its store {member.store} was not read" if is_elsewhere else text)
    why = f"exists without the data of its newest backup; to overwrite it: kc-restore {_newest(found, history)}"
    return Step(member, f"{why} --as {name}", is_missed=True)


def _newest(found: Contents, history: list[Backup]) -> str:
    return shlex.quote(found.address(history[-1])) if history else "BACKUP"


def _has_newest(found: Contents, guest: Guest, member: Member, history: list[Backup]) -> bool:
    """Whether this pair has restored the guest, and the lost pair has not backed it up since. A test is older."""
    if not member.store or not (history or member.last):
        return True
    # A guest with a store of its own has no history in this one.
    pair, serial = (history[-1].pair, history[-1].serial) if history else (member.pair, member.serial)
    if pair:
        return found.catalogue.pairs_of(guest).get(pair, -1) >= serial
    was_written = read_flag(found.local, Flags.UNFINISHED / guest.name).counter > 0
    return was_written and guest.last is not None and guest.last.serial >= serial


def _restoring(found: Contents, pair: SavedPair, member: Member) -> Step:
    if not member.store:
        return Step(member, NOT_BACKED_UP)
    guest, config = _as_guest(pair, member), found.local.config
    history = found.history(guest, pair.backup.pair)
    if not (history or guest.last or found.errors):
        return Step(member, NEVER_SAVED, is_missed=True)
    if guest.last and not (history or found.errors or guest.last.is_in(str(found.store))):
        command = f"{COMMAND} {shlex.quote(member.store)}"
        return Step(member, f"cannot be restored from this store; to read its own: {command}", is_missed=True)
    try:
        check_newest(found, guest, history)
        with offering([backup.name for backup in history[:-1]]), closing(found.source(history[-1], "")) as source:
            definition = NewDefinition(config, member.name, definition_of(source), False)
            definition.saved.values()
    except Signalled:
        raise
    except (Failure, OSError) as failure:
        return Step(member, f"cannot be restored: {error_text(failure)}", is_missed=True)
    then = "started" if member.runs else "left stopped"
    if lacking := definition.lacking():
        then = f"left stopped until you approve its `{'` and `'.join(lacking)}`"
    if others := found.catalogue.since_restore(guest, pair.backup.pair):
        then += f"; this may come from a test restore: the pair {others[-1].pair} continued until {others[-1].name}"
    return Step(member, f"from {history[-1].name}, then {then}", tuple(history), definition=definition)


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
    call.progress(f"{step.guest.name}: opening its backup")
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


def report_other_stores(call: Call, local: LocalNode, members: list[Member]) -> None:
    """A store is never taken from a backup. kc-status has an alarm for a guest that has none now."""
    stores = {vm.name: without_password(policy_of(local.config, vm).store) for vm in known_vms(local)[0]}
    changes: dict[str, list[str]] = {}
    for member in members:
        if member.store and spelling(now := stores.get(member.name, member.store)) != spelling(member.store):
            changes.setdefault(f"to {now or 'no store'}, and no longer to {member.store}", []).append(member.name)
    for change, names in changes.items():
        call.warn(printable(f"the backups of {', '.join(names)} go {change}: see the key `backup`", ""))


def report_less_kept(call: Call, local: LocalNode, members: list[Member]) -> None:
    """A guest that was restored by its name has not got the lost pair's settings."""
    lost = {member.uuid: member for member in members if member.store}
    for vm in known_vms(local)[0]:
        old, policy = lost.get(uuid_of(vm)), policy_of(local.config, vm)
        if old and (keys := wider_retention(old.backups, old.backup_keep, policy.keep, policy.periods)):
            lines = " and ".join(f"`{key}: {yaml_value(value)}`" for key, value in keys.items())
            advice = f"write {lines} into {local.config.definitions}/vm/{vm.name}.yml, and type: kc-configure"
            call.warn(f"{vm.name} keeps fewer backups than it used to: {advice}")


def restore_all(call: Call, local: LocalNode) -> int:
    found, pair = find_pair(local, call.options.backup or "")
    for line in found.errors:
        call.warn(line)
    call.progress("reading each guest's newest backup for the plan")
    steps = plan(call, found, pair)
    ask(call, found, pair.backup, steps)
    call.progress("preparing the restore")
    if call.dry:
        save.preview_deletions(call, local)
        if missed := [f"{step.guest.name} {step.text}" for step in steps if step.is_missed]:
            raise Failure(Exit.UNAVAILABLE, "\n".join(missed))
        return Exit.OK
    results, name = Results(call), pair.backup.name.removesuffix(".tar.zst")
    archive = local.state.path(Var.RESTORED / f"{name}.tar.gz")
    store_pair_id(call, local)
    with call.locked(Lock.PAIR_RESTORE, 0):
        local.state.write(Var.RESTORE_BEGUN, pair.backup.name)
        store(archive, pair.archive, mode=0o600)
        awaited = {step.guest.name: step.guest for step in reversed(steps)}  # an earlier pair may have had the name too
        store(local.state.path(Var.RESTORE_AWAITED), render(pair.backup.name, list(awaited.values())[::-1]))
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
    for step in steps:
        if step.text == NOT_BACKED_UP:
            call.warn(f"{step.guest.name} {step.text}")
    report_other_stores(call, local, pair.guests)
    report_less_kept(call, local, pair.guests)
    report_still_stopped(call, local, pair.guests)
    return results.finish("not restored", "first do what each guest's line above requires, then repeat this command")
