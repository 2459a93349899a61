"""Backups of release 0.4 and older have no label. Their definition tells whose they are."""

import hashlib
from collections.abc import Sequence
from contextlib import closing, suppress

from kisscluster.backup.store import saved_definition
from kisscluster.backup.store.interface import Store
from kisscluster.backup.store.names import guest
from kisscluster.base.exits import Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state import State, is_uuid, system_path

CACHE = "/var/cache/kisscluster/uuids"  # restic loads its whole index to read one definition


def uuid_of(store: Store, name: str) -> str:
    """Return "" if the backup cannot be read."""
    cache, key = State(system_path(CACHE)), hashlib.sha256(ascii(store.address(name)).encode()).hexdigest()
    with suppress(OSError):
        if is_uuid(known := cache.read(key) or ""):
            return known
    try:
        with closing(store.source(name, "", guest(name))) as source:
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


def uuids(store: Store, names: Sequence[str]) -> list[str]:
    """`names`: the backups of one name, by date. A name rarely passes to another guest, so this bisects.

    Whoever deletes or restores one of them has to read that one itself.
    """
    found = {place: uuid_of(store, names[place]) for place in {0, len(names) - 1}}
    spans = [(0, len(names) - 1)]
    while spans:
        first, last = spans.pop()
        if found[first] == found[last]:
            found |= dict.fromkeys(range(first, last), found[first])
        elif (middle := (first + last) // 2) > first:
            found[middle] = uuid_of(store, names[middle])
            spans += [(first, middle), (middle, last)]
    return [found[place] for place in range(len(names))]
