"""Save the pair into each of its stores. Both nodes do that, because their networks and hooks may differ."""

import zlib
from contextlib import suppress

from kisscluster.backup import pruning
from kisscluster.backup.facts import Backup, Guest
from kisscluster.backup.nightly.job_history import Record
from kisscluster.backup.nightly.jobs import DAYS
from kisscluster.backup.nightly.last_backup import Last
from kisscluster.backup.nightly.schedule import RETRY_DELAY
from kisscluster.backup.pair import files, guest_list
from kisscluster.backup.policy import Policy, policy_of
from kisscluster.backup.retention import surplus
from kisscluster.backup.store.contents import Contents, configured_stores, opened
from kisscluster.backup.store.interface import Locked, Store
from kisscluster.backup.store.names import OF_PAIR
from kisscluster.backup.store.writer import PAIR_FILES
from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode

UUID = "00000000-0000-0000-0000-000000000000"  # in the label, in place of a guest's
KEPT = Policy("", (), 30, ("12 months",))


def digest(local: LocalNode, guests: list[guest_list.Member]) -> str:
    settled = [one._replace(last="", serial=0, pair="") for one in guests]
    return f"{zlib.crc32(ascii((settled, configured_stores(local))).encode()):08x}"


def is_due(local: LocalNode) -> bool:
    """Each night, and when the list of guests has changed. A node with another configuration may have an old list."""
    node, now, vms = state_files.node_facts(local), clock.wall(), known_vms(local)[0]
    saved, tried = Record.parse(local.state.read(Var.PAIR_SAVED)), Record.parse(local.run.read(Run.PAIR_TRIED))
    waits = tried is not None and 0 <= now - tried.when < RETRY_DELAY
    is_unsure = node.stale or node.links.starting or node.me.leaving or (node.alive and node.conflict)
    if waits or is_unsure or not configured_stores(local) or not (vms or saved):
        return False
    times = clock.recent_times({at for vm in vms for at in policy_of(local.config, vm).at}, now, DAYS)
    is_of_tonight = saved is not None and max(times, default=0) <= saved.when <= now
    return not (saved and is_of_tonight and saved.text == digest(local, guest_list.members(local)))


def save(call: Call, local: LocalNode, continues: Backup | None = None) -> None:
    """`continues`: the saved pair whose guests this one has restored."""
    if not call.runner.announce("kc-backup --pair"):
        preview_deletions(call, local)
        return
    call.progress("saving the pair's settings")
    guests, errors = guest_list.members(local), []
    with call.locked(Lock.PAIR_BACKUP):
        for text in configured_stores(local):
            try:
                _save_into(call, local, opened(local, text), guests, continues)
            except Signalled:
                raise
            except (Failure, OSError) as failure:
                errors.append(error_text(failure))
    if errors:
        raise Failure(Exit.UNAVAILABLE, f"the pair's settings are not saved: {'; '.join(errors)}")
    local.state.write(Var.PAIR_SAVED, str(Record(int(clock.wall()), digest(local, guests))))
    local.state.remove(Var.PAIR_FAILED)
    local.run.remove(Run.PAIR_TRIED)


def _save_into(
    call: Call, local: LocalNode, store: Store, guests: list[guest_list.Member], continues: Backup | None
) -> None:
    name, found = f"{OF_PAIR}{local.config.me.name}", Contents(local, store).read()
    last = Last(0, "", continues.name, continues.serial, continues.pair) if continues else None
    archive = files.pack(local.config, store.is_encrypted)
    found.await_free_name(name)
    store.remember_mount()
    target = store.target(name)
    label = found.next_label(Guest(name, UUID, last), target.name, by_hand=False)
    target.label = str(label)
    target.make()
    try:
        target.begin(len(archive))
        target.put(f"{name}.yml", guest_list.render(label, guests))
        target.put(PAIR_FILES, archive)
        target.finish()
    finally:
        target.undo()
    _delete_old(call, found, store)


def preview_deletions(call: Call, local: LocalNode) -> None:
    """For a dry run: print the saves that a new one would push out."""
    for text in configured_stores(local):
        store = opened(local, text)
        _delete_old(call, Contents(local, store).try_reading(), store)


def _delete_old(call: Call, found: Contents, store: Store) -> None:
    local, catalogue = found.local, found.catalogue
    saves = catalogue.by_vm[f"{OF_PAIR}{local.config.me.name}"]
    own = [backup for backup in saves if backup.pair == catalogue.pair and not backup.protected]
    if (old := surplus(own, KEPT, clock.wall())) and not pruning.doubt(local, None, own):
        with suppress(Locked):
            pruning.delete(call, store, old)
