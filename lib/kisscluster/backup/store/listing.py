"""kc-restore without an argument: list the backups with their age and size."""

import json
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from kisscluster.backup.store.find_backup import EXPECTED, configured_stores, former_names, of_peer, store_of
from kisscluster.backup.store.interface import Store
from kisscluster.backup.store.names import TIME, date, guest
from kisscluster.backup.store.stores import open_store
from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.definition_text import size_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import is_vm_name
from kisscluster.base.terminal import print_table
from kisscluster.cluster.api import LocalNode, known_vms, state_files

HOUR, DAY = 3600, 86400


class Row(NamedTuple):
    vm: str
    backup: str
    age: int
    size: int
    where: str


def in_store(call: Call, local: LocalNode, where: Store) -> tuple[dict[str, tuple[int, str]], bool]:
    """Return size and location by backup name, and whether every node answered."""
    found, complete = dict[str, tuple[int, str]](), True
    only_here = where.is_shared or state_files.node_facts(local).missing
    for on_peer in (False,) if only_here else (False, True):
        try:
            if on_peer and not state_files.node_facts(local).alive:
                raise Failure(Exit.UNAVAILABLE, f"the peer is silent: backups in its {where} are not listed")
            shown = f"{local.config.peer.name}:{where}" if on_peer else str(where)
            sizes = (of_peer(local, where) if on_peer else where).sizes()
            found = {name: (size, shown) for name, size in sizes.items()} | found
        except (Failure, OSError) as failure:
            call.log(error_text(failure))
            complete = False
    return found, complete


def gather(call: Call, local: LocalNode) -> tuple[list[Row], bool]:
    vms = known_vms(local)[0]
    today = {old: vm.name for vm in vms for old in former_names(local, vm)}
    stores = [open_store(local.config, text) for text in configured_stores(local)]
    rows, complete = [], True
    for where in stores or [store_of(local, None, EXPECTED)]:
        found, seen = in_store(call, local, where)
        complete &= seen
        for name, (size, shown) in found.items():
            with suppress(ValueError, OverflowError):  # a name with an impossible date
                age = clock.wall() - datetime.strptime(date(name), TIME).timestamp()
                if is_vm_name(vm := guest(name)):
                    rows.append(Row(today.get(vm, vm), name, int(age), size, shown))
    return sorted(rows, key=lambda row: (row.vm, -row.age)), complete


def age_text(seconds: int) -> str:
    if seconds < -HOUR:
        return "in the future"
    return f"{max(0, seconds) // HOUR} h" if seconds < 2 * DAY else f"{seconds // DAY} days"


def list_backups(call: Call, local: LocalNode) -> int:
    rows, complete = gather(call, local)
    if call.options.json:
        print(json.dumps({"backups": [row._asdict() for row in rows]}))
    elif not call.options.quiet:
        lines = [(row.vm, row.backup, age_text(row.age), size_text(max(1, row.size)), row.where) for row in rows]
        print_table([("VM", "BACKUP", "AGE", "SIZE", "WHERE"), *lines])
    return Exit.OK if complete else Exit.UNAVAILABLE
