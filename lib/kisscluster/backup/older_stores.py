"""What only the backups of release 0.4 and older need. They have no label, so they name no pair and have no serial."""

import hashlib
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from math import inf

from kisscluster.backup.facts import Backup, Guest
from kisscluster.backup.nightly.last_backup import Last
from kisscluster.backup.policy import Policy
from kisscluster.backup.retention import is_unusual
from kisscluster.backup.store import names, saved_definition
from kisscluster.backup.store.interface import Entry, Store
from kisscluster.base.exits import Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state import State, is_uuid, is_vm_name, system_path

NO_PAIR = ""
CACHE = "/var/cache/kisscluster/uuids"  # restic loads its whole index to read one definition


def uuid_of(store: Store, name: str) -> str:
    """The saved definition has it. Return "" if the backup cannot be read."""
    cache, key = State(system_path(CACHE)), hashlib.sha256(ascii(store.address(name)).encode()).hexdigest()
    with suppress(OSError):
        if is_uuid(known := cache.read(key) or ""):
            return known
    try:
        with closing(store.source(name, "", names.guest(name))) as source:
            source.in_store = True
            found = saved_definition.read_keys(name, *source.head()).uuid
    except Signalled:
        raise
    except (Failure, OSError):
        return ""
    if store.is_shared:  # a local folder is read quickly
        with suppress(OSError):
            cache.write(key, found)
    return found


def uuids(store: Store, backups: Sequence[str]) -> list[str]:
    """`backups`: those of one name, by date. A name rarely passes to another guest, so this bisects.

    So a backup's own UUID must be read before it is deleted or restored.
    """
    found = {place: uuid_of(store, backups[place]) for place in {0, len(backups) - 1}}
    spans = [(0, len(backups) - 1)]
    while spans:
        first, last = spans.pop()
        if found[first] == found[last]:
            found |= dict.fromkeys(range(first, last), found[first])
        elif (middle := (first + last) // 2) > first:
            found[middle] = uuid_of(store, backups[middle])
            spans += [(first, middle), (middle, last)]
    return [found[place] for place in range(len(backups))]


def read(store: Store, entries: Mapping[str, Entry]) -> Iterator[Backup]:
    """`entries`: those without a label. The date takes the place of the serial."""
    by_guest: dict[str, list[str]] = {}
    for name in sorted(entries):
        if not entries[name].protected or names.is_backup(name):
            by_guest.setdefault(names.guest(name), []).append(name)
    for vm in filter(is_vm_name, by_guest):
        for name, uuid in zip(by_guest[vm], uuids(store, by_guest[vm]), strict=True):
            yield Backup(name, vm, names.moment(name), names.moment(name), uuid, protected=entries[name].protected)


def corrected_record(guest: Guest, last: Last, with_name: Sequence[Backup], now: float) -> Last | None:
    """Such a record has no serial, and may be of an earlier guest with that name."""
    owners = {backup.uuid for backup in with_name if backup.name == last.name}
    if not last.guest and owners - {"", guest.uuid}:
        return None
    date = names.moment(last.name)
    return last._replace(serial=date) if not last.pair and 0 < date <= now else last


def own_backups(
    guest: Guest, pairs: Collection[str], with_uuid: Sequence[Backup], with_name: Sequence[Backup]
) -> list[Backup]:
    """They are the guest's, unless an unrelated pair has its UUID too. An unreadable one goes by its name."""
    related = {*pairs, NO_PAIR}
    is_unclear = any(related.isdisjoint([backup.pair, *dict(backup.earlier)]) for backup in with_uuid)
    unlabelled = [backup for backup in with_uuid if not backup.pair]
    unreadable = [backup for backup in with_name if not backup.uuid]
    clear = [] if is_unclear else unlabelled + unreadable if guest.has_first_name else unlabelled
    return clear + [backup for backup in {*unlabelled, *unreadable} - {*clear} if backup.is_recorded_by(guest.last)]


def names_in_parallel_use(guest: Guest, with_uuid: Sequence[Backup]) -> set[str]:
    """Another name is a former one, unless it still got backups when the guest had its present name."""
    unlabelled = [backup for backup in with_uuid if not backup.pair]
    first = next((backup.serial for backup in unlabelled if backup.vm == guest.name), inf)
    return {backup.vm for backup in unlabelled if backup.serial >= first}


def in_true_order(history: list[Backup], last: Last | None, now: float) -> list[Backup]:
    """The recorded backup is newer than one whose only claim is a date in the future, or the same date."""
    recorded = next((backup for backup in reversed(history) if backup.is_recorded_by(last)), None)
    if not recorded or (recorded.pair and history[-1].pair):
        return history
    if history[-1].date != recorded.date and not history[-1].is_in_future(now):
        return history
    return [*(backup for backup in history if backup != recorded), recorded]


def backlog(store: Store, old: Sequence[Backup], policy: Policy) -> set[Backup]:
    """Surplus that waits for a typed --prune without a warning: a repository may have refused it all along."""
    unlabelled = [backup for backup in old if not backup.pair]
    return set(unlabelled) if store.needs_pruning and is_unusual(unlabelled, policy) else set()
