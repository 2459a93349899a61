"""Find the backup that an argument means: a path, a guest's name, or the name of a backup in the store.

A guest's name means its newest backup. In doubt nothing is chosen, and the error lists the candidates.
"""

import errno
import os
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from kisscluster.backup.catalogue import newest_of_each_pair
from kisscluster.backup.facts import Backup, Guest
from kisscluster.backup.nightly import last_backup
from kisscluster.backup.scratch_folder import Unprotected
from kisscluster.backup.store import reader, saved_definition
from kisscluster.backup.store.contents import (
    Contents,
    configured_stores,
    former_names,
    guest_of,
    guests,
    opened,
    store_of,
)
from kisscluster.backup.store.interface import Store
from kisscluster.backup.store.names import DATE, DATED, OF_PAIR, is_meant
from kisscluster.backup.store.reader import Source
from kisscluster.backup.store.saved_definition import Saved
from kisscluster.backup.store.stores import is_repository
from kisscluster.backup.store.untrusted import NoRoom
from kisscluster.base.cli import error_text
from kisscluster.base.config import Vm, vm_names
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state import expected_name
from kisscluster.cluster.arguments import checked_vm_name
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.last_good_config import good_vm, known_vms
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor.hardware import identity

EXPECTED = "expected the path of a backup's folder or archive"
ONLY_AN_ID = re.compile(r"[0-9a-f]{8}|[0-9a-f]{64}")
NAME_IT = "name the backup that you want"
MAX_CANDIDATES = 5  # kc-restore lists all
WHOLE_NAME = "expected a guest, or a backup's whole name: kc-restore without an argument lists the names"


class Chosen(NamedTuple):
    source: Source
    guest: str = ""  # the guest of this pair that was named, if the backup is its own
    older: Sequence[str] = ()  # the same guest's earlier backups, oldest first


def is_unreadable(failure: Failure | OSError) -> bool:
    """Whether a failure to read a backup lies with the backup or its store, and not with this moment or this node."""
    if isinstance(failure, OSError):
        return failure.errno != errno.ENOSPC
    not_its_fault = Signalled | NoRoom | Unprotected
    return failure.status not in (Exit.AGAIN, Exit.USAGE) and not isinstance(failure, not_its_fault)


@contextmanager
def offering(older: Sequence[str], options: Sequence[str] = ()) -> Iterator[None]:
    """If a backup cannot be read, name the one before it."""
    try:
        yield
    except (Failure, OSError) as failure:
        if not older or not is_unreadable(failure):
            raise
        command = " ".join(["kc-restore", *options, older[-1]])
        advice = f"older backups: {len(older)}; to restore the newest of them: {command}"
        raise Failure(getattr(failure, "status", Exit.UNAVAILABLE), f"{error_text(failure)}\n{advice}") from None


def definition_of(backup: Source) -> Saved:
    vm, text = backup.head()
    if expected := expected_name(vm, "a guest's name"):
        raise Failure(Exit.CONFIG, f"{backup}: {vm[:100]}.yml: expected {expected}")
    return saved_definition.read(f"{backup}/{vm}.yml", vm, text)


def find_backup(local: LocalNode, name: str, scratch: str) -> Chosen:
    if name in ("-", "/dev/stdin"):
        why = "a backup is read twice, so it cannot come from a pipe: save it as a file, or name it as HOST:PATH"
        raise Failure(Exit.USAGE, f"{name}: {why}")
    config, known = local.config, vm_names(local.config)
    if name in known:
        return _of_guest(local, name, scratch)
    folder, base = os.path.split(name.rstrip("/"))
    day = DATED.search(base)
    vm = base[: day.start()] if day else ""
    is_in_store = folder.startswith("/") and os.path.normpath(folder) == os.path.normpath(config.backup)
    if day and is_in_store and not os.path.exists(name):
        name = base  # a path that kc-backup printed on the peer
    if day and is_repository(config, repository := name.rpartition("/")[0]):
        return _named(Contents(local, as_configured(local, repository)).try_reading(), vm, base, scratch)
    if "/" in name or ":" in name or os.path.exists(name):
        return Chosen(reader.opened(name, scratch, vm.rpartition(":")[2]))
    vm = vm or re.split(f"_{DATE}", name)[0]  # a protected backup may have any ending
    renamed = next((guest for guest in known_vms(local)[0] if vm in former_names(local, guest)), None)
    if renamed and vm == name and not _was_reused(local, name, renamed):
        return _of_guest(local, renamed.name, scratch)
    found = Contents(local, store_of(local, good_vm(local, vm) if vm in known else renamed, EXPECTED)).try_reading()
    if day or name in found.try_reading(on_peer=True).places:
        return _named(found, vm, name, scratch)
    if ONLY_AN_ID.fullmatch(name) and not found.catalogue.by_vm[name]:
        raise Failure(Exit.USAGE, f"{name}: {WHOLE_NAME}")
    return _of_retired_guest(found, checked_vm_name(name), scratch) or _of_gone_guest(found, name, scratch)


def _was_reused(local: LocalNode, name: str, renamed: Vm) -> bool:
    """Whether a later guest had the name that `renamed` has given up."""
    last = last_backup.by_name(local, name)
    is_anothers = last is not None and last.guest not in ("", last_backup.guest_mark(renamed))
    return is_anothers or os.path.exists(f"{local.config.definitions}/vm/{name}.yml")


def as_configured(local: LocalNode, shown: str) -> Store:
    """A store is shown without the password in its address."""
    stores = (opened(local, text) for text in configured_stores(local))
    return next((store for store in stores if str(store) == shown), opened(local, shown))


def choose(found: Contents, history: Sequence[Backup], scratch: str, guest: str = "") -> Chosen:
    """Open the last of these backups."""
    older = [backup.name for backup in history[:-1]]
    with offering(older):
        return Chosen(found.source(history[-1], scratch), guest, older)


def _of_guest(local: LocalNode, name: str, scratch: str) -> Chosen:
    found = Contents(local, store_of(local, good_vm(local, name), EXPECTED)).try_reading()
    guest = guest_of(local, good_vm(local, name))
    if not found.has_last(guest) or state_files.node_facts(local).alive:  # do not wait for a dead peer
        found.try_reading(on_peer=True)
    history = found.history(guest)
    check_newest(found, guest, history)
    return choose(found, history, scratch, name)


def _of_retired_guest(found: Contents, name: str, scratch: str) -> Chosen | None:
    """The pair still knows who that is. Its disks may be kept, and must not get another guest's data."""
    from kisscluster.configure.api import retired_identity  # it loads the whole planner

    if not (source := retired_identity(found.local, name)):
        return None
    last = last_backup.by_name(found.local, name)
    if last and last.guest not in ("", last_backup.identity_mark(source)):
        last = None
    others = frozenset(other.name for other in guests(found.local).values() if other.uuid == identity(source))
    guest = Guest(name, identity(source), last, has_first_name=source == name, shares_uuid_with=others)
    check_newest(found, guest, history := found.history(guest))
    return choose(found, history, scratch, name)


def _of_gone_guest(found: Contents, name: str, scratch: str) -> Chosen:
    """The name means the last guest that had it: in this pair, or else in the only pair that had that guest."""
    catalogue, last = found.catalogue, last_backup.by_name(found.local, name)
    if not (named := catalogue.by_vm[name]):
        check_newest(found, Guest(name, "", last), [])
    recorded = [backup for backup in named if backup.is_recorded_by(last)]
    own = recorded or [backup for backup in named if backup.pair == catalogue.pair]
    owners = own[-1:] or newest_of_each_pair(named) or named[-1:]
    guest, uuids = Guest(name, owners[0].uuid or identity(name), last), {backup.uuid for backup in owners}
    candidates = [] if recorded else newest_of_each_pair(one for one in catalogue.backups if one.uuid in uuids)
    if len(candidates) > 1:
        raise Failure(Exit.UNSAFE, f"{found.store} has {name} from several pairs: {NAME_IT}{commands(candidates)}")
    for other in guests(found.local).values():
        if other.uuid == guest.uuid:
            raise Failure(Exit.UNSAFE, f"{name} is now the guest {other.name}: kc-restore {other.name}")
    history = found.history(guest, candidates[0].pair if candidates else "")
    check_newest(found, guest, history)
    return choose(found, history, scratch)


def check_newest(found: Contents, guest: Guest, history: Sequence[Backup]) -> None:
    """Raise Failure unless the history ends with the last backup that was made."""
    last, newest = found.seen(guest).last, history[-1] if history else None
    if newest and newest.is_recorded_by(last):
        return
    if not newest or (last and newest.serial <= last.serial):
        raise _not_the_last(found, guest, history)
    if not newest.pair and newest.is_in_future(found.catalogue.now):
        why = f"{newest.name} is dated in the future, so a clock is or was wrong"
        raise Failure(Exit.UNSAFE, f"{why}: {NAME_IT}{commands(history)}")
    _check_single(found, [backup for backup in history if backup.serial == newest.serial and not backup.protected])


def _not_the_last(found: Contents, guest: Guest, history: Sequence[Backup]) -> Failure:
    last, with_name = found.seen(guest).last, found.catalogue.by_vm[guest.name]
    reasons, wanted = list(found.errors), f"a backup of {guest.name}"
    if last and found.store and last.is_in(str(found.store)):
        was_read = not reasons or found.store in found.places.values()
        wanted, damage = last.name, found.store.damage(last.name) if was_read else ""
        if damage or not reasons:
            reasons.append(f"{damage or 'it was deleted or renamed'}: {NAME_IT}")
    elif last:
        reasons.append(f"the last one was made elsewhere: {last.address}")
    elif with_name:
        reasons.append(f"{with_name[-1].name} may be of another guest or pair: {NAME_IT}")
    text = _not_found(found, wanted, history[-1].name if history else "none", reasons)
    return Failure(Exit.UNAVAILABLE, text + commands(history if last else with_name))


def _named(found: Contents, vm: str, typed: str, scratch: str) -> Chosen:
    def matching() -> list[Backup]:
        name = found.current(typed)
        if name in found.places:
            return [backup for backup in found.catalogue.backups if backup.name == name]
        return [backup for backup in found.catalogue.by_vm[vm] if is_meant(name, backup.name)]

    if not matching():
        found.try_reading(on_peer=True)
    if not (matches := matching()):
        raise Failure(Exit.UNAVAILABLE, _not_found(found, typed, "none", found.errors))
    _check_single(found, matches)
    [named] = matches
    guest = guests(found.local).get(named.vm)
    if guest and named in (history := found.history(guest)):
        return choose(found, history[: history.index(named) + 1], scratch, guest.name)
    with_name = found.catalogue.by_vm[named.vm]
    history = [backup for backup in with_name if (backup.uuid, backup.pair) == (named.uuid, named.pair)]
    return choose(found, history[: history.index(named) + 1], scratch)


def commands(candidates: Sequence[Backup], prefix: str = "", own_pair: str = "") -> str:
    """Lines that follow an error: the command for each candidate, newest first. `own_pair` comes last."""
    lines = []
    newest = sorted(candidates, key=lambda backup: -backup.serial)[:MAX_CANDIDATES]
    for backup in sorted(newest, key=lambda backup: bool(own_pair) and backup.pair == own_pair):
        option = "--all " if backup.vm.startswith(OF_PAIR) else ""
        whose = "this pair" if backup.pair == own_pair else backup.pair
        if backup.earlier:
            whose += f", restored from {max(backup.earlier, key=lambda earlier: earlier[1])[0]}"
        remark = f"  # {whose}" if backup.pair else ""
        lines.append(f"\n  kc-restore {option}{shlex.quote(prefix + backup.name)}{remark}")
    return "".join(lines)


def _check_single(found: Contents, backups: Sequence[Backup]) -> None:
    if len(backups) > 1:
        raise Failure(Exit.UNSAFE, f"{found.store} has several backups of that time: {NAME_IT}{commands(backups)}")


def _not_found(found: Contents, wanted: str, instead: str, reasons: Sequence[str]) -> str:
    config = found.local.config
    nodes = f" on {config.me.name} or {config.peer.name}" if found.may_be_on_peer else ""
    return "; ".join([f"expected {wanted} in {found.store}{nodes}, found {instead}", *reasons])
