"""Find the backup that an argument means: a path, a guest's name, or the name of a backup in the store."""

import errno
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from kisscluster.backup.catalogue import Backup, Guest
from kisscluster.backup.nightly import last_backup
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
from kisscluster.backup.store.label import pair_name
from kisscluster.backup.store.names import DATE, DATED, is_meant
from kisscluster.backup.store.reader import Source
from kisscluster.backup.store.saved_definition import Saved
from kisscluster.backup.store.stores import is_repository
from kisscluster.backup.store.untrusted import NoRoom
from kisscluster.base.cli import error_text
from kisscluster.base.config import vm_names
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
WHOLE_NAME = "expected a guest, or a backup's whole name: kc-restore without an argument lists the names"


class Chosen(NamedTuple):
    source: Source
    guest: str = ""  # the guest of this pair that was named, if the backup is its own
    older: Sequence[str] = ()  # the same guest's earlier backups, oldest first


def is_unreadable(failure: Failure | OSError) -> bool:
    """Whether a failure to read a backup lies with the backup or its store, and not with this moment or this node."""
    if isinstance(failure, OSError):
        return failure.errno != errno.ENOSPC
    return failure.status not in (Exit.AGAIN, Exit.USAGE) and not isinstance(failure, Signalled | NoRoom)


@contextmanager
def offering(older: Sequence[str]) -> Iterator[None]:
    """If a backup cannot be read, name the one before it."""
    try:
        yield
    except (Failure, OSError) as failure:
        if not older or not is_unreadable(failure):
            raise
        advice = f"older backups: {len(older)}; to restore the newest of them: kc-restore {older[-1]}"
        raise Failure(getattr(failure, "status", Exit.UNAVAILABLE), f"{error_text(failure)}\n{advice}") from None


def definition_of(backup: Source) -> Saved:
    vm, text = backup.head()
    if expected := expected_name(vm):
        raise Failure(Exit.CONFIG, f"{backup}: {vm[:100]}.yml: expected a guest's name: {expected}")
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
    heir = next((one for one in known_vms(local)[0] if vm in former_names(local, one)), None)
    if heir and vm == name and not _was_reused(local, name, heir.name):
        return _of_guest(local, heir.name, scratch)
    found = Contents(local, store_of(local, good_vm(local, vm) if vm in known else heir, EXPECTED)).try_reading()
    if day or name in found.try_reading(on_peer=True).places:
        return _named(found, vm, name, scratch)
    if ONLY_AN_ID.fullmatch(name) and not found.catalogue.by_vm[name]:
        raise Failure(Exit.USAGE, f"{name}: {WHOLE_NAME}")
    return _of_retired_guest(found, checked_vm_name(name), scratch) or _of_gone_guest(found, name, scratch)


def _was_reused(local: LocalNode, name: str, heir: str) -> bool:
    """Whether a later guest had the name that `heir` has given up."""
    last = last_backup.by_name(local, name)
    is_anothers = last is not None and last.guest not in ("", last_backup.guest_mark(good_vm(local, heir)))
    return is_anothers or os.path.exists(f"{local.config.definitions}/vm/{name}.yml")


def as_configured(local: LocalNode, shown: str) -> Store:
    """A store is shown without the password in its address."""
    stores = (opened(local, text) for text in configured_stores(local))
    return next((store for store in stores if str(store) == shown), opened(local, shown))


def choose(found: Contents, history: Sequence[Backup], scratch: str, guest: str = "") -> Chosen:
    """Open the last of these backups."""
    older = [one.name for one in history[:-1]]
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
    """The pair still knows who that is. Its disks may be kept, and must not get the data of a namesake."""
    from kisscluster.configure.api import retired_identity  # it loads the whole planner

    if not (source := retired_identity(found.local, name)):
        return None
    last = last_backup.by_name(found.local, name)
    if last and last.guest not in ("", last_backup.identity_mark(source)):
        last = None
    twins = frozenset(other.name for other in guests(found.local).values() if other.uuid == identity(source))
    guest = Guest(name, identity(source), last, has_first_name=source == name, twins=twins)
    check_newest(found, guest, history := found.history(guest))
    return choose(found, history, scratch, name)


def _of_gone_guest(found: Contents, name: str, scratch: str) -> Chosen:
    """The name means the last guest that had it. That one may have been renamed afterwards."""
    catalogue, local = found.catalogue, found.local
    named, last = catalogue.by_vm[name], last_backup.by_name(local, name)
    own = [one for one in named if one.pair == catalogue.pair or one.is_recorded_by(last)]
    if not (latest := _last_owner(own, last) or catalogue.latest_pairs(named) or named[-1:]):
        check_newest(found, Guest(name, "", last), [])
    if len(latest) > 1:
        several = ", ".join(f"{one.name} of {pair_name(one.pair)}" for one in latest)
        raise Failure(Exit.UNSAFE, f"{found.store} has a {name} of several pairs: name a backup, such as {several}")
    guest = Guest(name, latest[0].uuid or identity(name), last)
    for other in guests(local).values():
        if other.uuid == guest.uuid:
            raise Failure(Exit.UNSAFE, f"{name} is now the guest {other.name}: kc-restore {other.name}")
    heirs = [one for one in catalogue.by_uuid[guest.uuid] if latest[0].pair in ("", one.pair, *dict(one.earlier))]
    pair = catalogue.pair if own else next((one.pair for one in reversed(catalogue.latest_pairs(heirs))), "")
    history = found.history(guest, pair)
    check_newest(found, guest, history)
    return choose(found, history, scratch)


def _last_owner(own: list[Backup], last: last_backup.Last | None) -> list[Backup]:
    return [one for one in own if one.is_recorded_by(last)][-1:] or own[-1:]


def check_newest(found: Contents, guest: Guest, history: Sequence[Backup]) -> None:
    """Raise Failure unless the history ends with the last backup that was made."""
    last, best = found.seen(guest).last, history[-1] if history else None
    if best and best.is_recorded_by(last):
        return
    if best and (not last or best.serial > last.serial):
        if not best.pair and best.is_in_future(found.catalogue.now):
            raise Failure(Exit.UNSAFE, f"{best.name} is dated in the future, so a clock is or was wrong: {NAME_IT}")
        _check_single(found, [one for one in history if one.serial == best.serial and not one.protected])
        return
    reasons, wanted = list(found.errors), f"a backup of {guest.name}"
    if last and found.store and last.is_in(str(found.store)):
        was_read = not reasons or found.store in found.places.values()
        wanted, damage = last.name, found.store.damage(last.name) if was_read else ""
        if damage or not reasons:
            reasons.append(f"{damage or 'it was deleted or renamed'}: {NAME_IT}")
    elif last:
        reasons.append(f"the last one was made elsewhere: {last.address}")
    elif others := found.catalogue.by_vm[guest.name]:
        reasons.append(f"{others[-1].name} may be of another guest or pair: {NAME_IT}")
    raise _not_found(found, wanted, best.name if best else "none", reasons)


def _named(found: Contents, vm: str, typed: str, scratch: str) -> Chosen:
    def matching() -> list[Backup]:
        name = found.current(typed)
        if name in found.places:
            return [one for one in found.catalogue.backups if one.name == name]
        return [one for one in found.catalogue.by_vm[vm] if is_meant(name, one.name)]

    if not matching():
        found.try_reading(on_peer=True)
    if not (meant := matching()):
        raise _not_found(found, typed, "none", found.errors)
    _check_single(found, meant)
    own = guests(found.local).get(meant[0].vm)
    if own and meant[0] in (history := found.history(own)):
        return choose(found, history[: history.index(meant[0]) + 1], scratch, own.name)
    alike = [
        one for one in found.catalogue.by_vm[meant[0].vm] if (one.uuid, one.pair) == (meant[0].uuid, meant[0].pair)
    ]
    return choose(found, alike[: alike.index(meant[0]) + 1], scratch)


def _check_single(found: Contents, backups: Sequence[Backup]) -> None:
    if len(backups) > 1:
        names = ", ".join(one.name for one in backups)
        raise Failure(Exit.UNSAFE, f"{found.store} has several backups of that time: name one of {names}")


def _not_found(found: Contents, wanted: str, instead: str, reasons: Sequence[str]) -> Failure:
    config = found.local.config
    nodes = f" on {config.me.name} or {config.peer.name}" if found.may_be_on_peer else ""
    return Failure(
        Exit.UNAVAILABLE, "; ".join([f"expected {wanted} in {found.store}{nodes}, found {instead}", *reasons])
    )
