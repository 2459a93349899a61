"""kc-restore without an argument: list the backups with their age and size."""

from typing import NamedTuple

from kisscluster.backup.facts import Backup, Guest
from kisscluster.backup.store.contents import Contents, configured_stores, guests, opened, store_of
from kisscluster.backup.store.find_backup import EXPECTED
from kisscluster.backup.store.interface import Store
from kisscluster.backup.store.label import pair_name
from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.definition_text import size_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import is_vm_name
from kisscluster.base.terminal import print_table
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode

HOUR, DAY = 3600, 86400


class Row(NamedTuple):
    vm: str
    backup: str
    age: int
    size: int
    where: str
    note: str


def read(local: LocalNode, where: Store) -> Contents:
    found = Contents(local, where).try_reading()
    if found.may_be_on_peer and not state_files.node_facts(local).alive:
        found.errors.append(f"the peer is silent: backups in its {where} are not listed")
        return found
    return found.try_reading(on_peer=True)


def read_sizes(found: Contents) -> dict[str, int]:
    out: dict[str, int] = {}
    for place in set(found.places.values()):
        try:
            out |= place.sizes([name for name, its in found.places.items() if its is place])
        except Failure as failure:
            found.errors.append(f"the sizes are not known: {error_text(failure)}")
    return out


def why_ownerless(one: Backup, pair: str, current: dict[str, Guest], uuids: set[str]) -> str:
    if one.pair not in ("", pair):
        return f"another pair: {pair_name(one.pair)}"
    if not one.uuid or one.uuid in uuids:
        return "owner unclear"
    return "earlier guest" if one.vm in current else "guest is gone"


def rows_of(found: Contents, current: dict[str, Guest]) -> list[Row]:
    """A guest is listed under its latest name."""
    catalogue, sizes, uuids = found.catalogue, read_sizes(found), {guest.uuid for guest in current.values()}
    owners = {one: guest.name for guest in current.values() for one in found.history(guest)}
    others = [one for one in catalogue.backups if one not in owners and is_vm_name(one.vm)]
    latest = {(pair, one.uuid): one.vm for one in others if one.uuid for pair in ("", one.pair, *dict(one.earlier))}
    out = []
    for one in [*others, *owners]:
        notes = [] if one in owners else [why_ownerless(one, catalogue.pair, current, uuids)]
        notes += [word for word, applies in (("by hand", one.by_hand), ("protected", one.protected)) if applies]
        node = "" if found.places[one.name] is found.store else f"{found.local.config.peer.name}:"
        vm, age = owners.get(one) or latest.get((one.pair, one.uuid), one.vm), int(clock.wall() - one.date)
        out.append(Row(vm, one.name, age, sizes.get(one.name, 0), f"{node}{found.store}", ", ".join(notes)))
    return out


def gather(call: Call, local: LocalNode) -> tuple[list[Row], bool]:
    current, rows, errors = guests(local), [], []
    for where in [opened(local, text) for text in configured_stores(local)] or [store_of(local, None, EXPECTED)]:
        found = read(local, where)
        rows += rows_of(found, current)
        errors += found.errors
    for line in errors:
        call.error(line)
    return sorted(rows, key=lambda row: row.vm), not errors


def age_text(seconds: int) -> str:
    if seconds < -HOUR:
        return "in the future"
    return f"{max(0, seconds) // HOUR} h" if seconds < 2 * DAY else f"{seconds // DAY} days"


def list_backups(call: Call, local: LocalNode) -> int:
    rows, complete = gather(call, local)
    if call.options.json:
        call.result = {"backups": [row._asdict() for row in rows]}
    elif not call.options.quiet:
        table = [("VM", "BACKUP", "AGE", "SIZE", "WHERE", "")]
        for row in rows:
            table.append((row.vm, row.backup, age_text(row.age), size_text(max(1, row.size)), row.where, row.note))
        print_table(table)
    return Exit.OK if complete else Exit.UNAVAILABLE
