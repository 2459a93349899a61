"""Find the backup that an argument means: a path, a guest's name, or the name of a backup in the store."""

import errno
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from kisscluster.backup.nightly import job_history
from kisscluster.backup.retention import policy_of
from kisscluster.backup.store import peer_locks, reader, saved_definition
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Store
from kisscluster.backup.store.names import DATED, by_age, date, is_meant
from kisscluster.backup.store.reader import Source
from kisscluster.backup.store.saved_definition import Saved
from kisscluster.backup.store.stores import is_repository, open_store
from kisscluster.backup.store.untrusted import NoRoom
from kisscluster.base.cli import error_text
from kisscluster.base.config import Vm, vm_names
from kisscluster.base.definition_yaml import read_keys
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.ssh import ask
from kisscluster.base.state import expected_name, is_vm_name
from kisscluster.cluster.api import LocalNode, checked_vm_name, good_vm, known_vms, state_files
from kisscluster.toolkit.peer_ssh import SSH_COMMAND, addresses

EXPECTED = "expected the path of a backup's folder or archive"
ONLY_AN_ID = re.compile(r"[0-9a-f]{8}|[0-9a-f]{64}")
WHOLE_NAME = "expected a guest, or a backup's whole name: kc-restore without an argument lists the names"


class Chosen(NamedTuple):
    """`guest`: the guest whose name was given, or "" for a path; `older`: its earlier backups, oldest first."""

    source: Source
    guest: str = ""
    older: Sequence[str] = ()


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
    config = local.config
    known = vm_names(config)
    folder, base = os.path.split(name.rstrip("/"))
    day = None if name in known else DATED.search(base)
    vm = base[: day.start()] if day else name
    is_in_store = folder.startswith("/") and folder == config.backup.rstrip("/")
    if day and is_in_store and not os.path.exists(name):
        name = base  # a path that kc-backup printed on the peer
    if day and is_repository(config, repository := name.rpartition("/")[0]):
        return _choose(*_find(local, _as_configured(local, repository), vm, base), scratch)
    if name not in known:
        is_path = "/" in name or ":" in name or os.path.exists(name)
        if is_path:
            return Chosen(reader.opened(name, scratch, vm.rpartition(":")[2] if day else ""))
        if ONLY_AN_ID.fullmatch(name) and not store_of(local, None, EXPECTED).names(name):
            raise Failure(Exit.USAGE, f"{name}: {WHOLE_NAME}")
    own = good_vm(local, vm) if checked_vm_name(vm) in known else None
    names = [vm, *former_names(local, own)] if own and not day else [vm]
    best, stores = _find_any(local, store_of(local, own, EXPECTED), names, name if day else "")
    return _choose(best, stores, scratch, vm if own else "")


def _choose(best: str, stores: dict[str, Store], scratch: str, guest: str = "") -> Chosen:
    every = by_age(stores)
    older = every[: every.index(best)]
    with offering(older):
        found = stores[best].source(best, scratch)
    found.in_store = True
    return Chosen(found, guest, older)


def configured_stores(local: LocalNode) -> list[str]:
    texts = {local.config.backup, *(policy_of(local.config, vm).store for vm in known_vms(local)[0])}
    return sorted(texts - {"", "no"})


def _as_configured(local: LocalNode, shown: str) -> Store:
    """A store is shown without the password in its address."""
    stores = (open_store(local.config, text) for text in configured_stores(local))
    return next((store for store in stores if str(store) == shown), open_store(local.config, shown))


def store_of(local: LocalNode, own: Vm | None, advice: str) -> Store:
    config = local.config
    text = policy_of(config, own).store if own else config.backup
    if text not in ("", "no"):
        return open_store(config, text, partial(peer_locks.may_expire, local))
    if config.mistake:  # the line may be in a file that was rejected
        raise Failure(Exit.CONFIG, config.mistake)
    if own and own.backup == "no":
        raise Failure(Exit.USAGE, f"{own.name}'s configuration has `backup = no`: {advice}")
    raise Failure(Exit.USAGE, f"no line `backup` in {config.file}: {advice}")


def former_names(local: LocalNode, vm: Vm) -> list[str]:
    """List a renamed guest's earlier names, latest first, except those that another guest has now."""
    found = [str(read_keys(f"{local.config.definitions}/vm/{vm.name}.yml").get("was") or ""), vm.identity]
    names = [name for name in dict.fromkeys(found) if is_vm_name(name)]
    taken = vm_names(local.config) if names else []  # this is called for each guest, and few were renamed
    return [name for name in names if name not in taken]


def _find_any(local: LocalNode, where: Store, vms: list[str], name: str) -> tuple[str, dict[str, Store]]:
    """Return _find() for the first of a guest's names that has a backup."""
    failures = []
    for vm in vms:
        try:
            return _find(local, where, vm, name)
        except Failure as failure:
            failures.append(failure)
            if job_history.read(local, "backup", vm):
                break  # it was backed up under this name, so backups under earlier names are outdated
    raise failures[0]


def _find(local: LocalNode, where: Store, vm: str, name: str) -> tuple[str, dict[str, Store]]:
    """Return the named backup or the newest, and the store of each backup. Each node may have a folder of its own."""
    last = job_history.read(local, "backup", vm)
    made = os.path.basename(last.text) if last else ""
    newest = made if last and last.text == where.address(made) else ""
    found, errors, best = dict[str, Store](), list[str](), ""
    only_here = where.is_shared or state_files.node_facts(local).missing
    for on_peer in (False,) if only_here else (False, True):
        try:
            store = of_peer(local, where) if on_peer else where
            found = dict.fromkeys(store.names(vm), store) | found
            name, newest = store.current(name), store.current(newest)
            newest_is_lost = newest and not name and newest not in found
            if newest_is_lost and (why := store.damage(newest)):
                errors.append(why)
        except (Failure, OSError) as failure:
            errors.append(error_text(failure))
        matching = [one for one in found if not name or is_meant(name, one)]
        best = by_age(matching)[-1] if matching else ""
        if best and name:
            break
        if best and best == newest and not state_files.node_facts(local).alive:
            break  # do not wait for a dead peer
    wants_newest = newest and not name
    may_miss_newest = errors and wants_newest and by_age([newest, best])[-1] != best
    if not best or may_miss_newest:
        nodes = "" if only_here else f" on {local.config.me.name} or {local.config.peer.name}"
        text = f"expected {name or newest or f'a backup of {vm}'} in {where}{nodes}, found {best or 'none'}"
        if last and not newest:
            errors.append(f"the last one was made elsewhere: {last.text}")
        raise Failure(Exit.UNAVAILABLE, "; ".join([text, *errors]))
    twins = [one for one in matching if date(one) == date(best)]
    if len(twins) > 1:
        if newest not in twins or name:
            raise Failure(Exit.UNSAFE, f"{where} has several backups of that time: name one of {', '.join(twins)}")
        best = newest
    return best, found


def of_peer(local: LocalNode, where: Store) -> Store:
    why, known = "", addresses(local)
    if not state_files.node_facts(local).links.storage:
        known = known[1:]
    for address in known:
        tried = ask([*SSH_COMMAND, address, "true"], COMMAND_TIMEOUT)
        if not tried.status:
            return where.on_peer(address) or where
        why = why or tried.message or f"ssh exited with {tried.status}"
    raise Failure(Exit.UNAVAILABLE, f"{local.config.peer.name}: {why}")
