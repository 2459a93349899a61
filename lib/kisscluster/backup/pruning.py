"""Delete the backups that are no longer kept, and free their space.

A store that shares data between backups does both only while no other backup is being made. So kc-backup tries the
deletion, and kc-night runs prune() when both nodes have finished.
"""

import shlex
from collections.abc import Collection
from contextlib import suppress

from kisscluster.backup.catalogue import Backup, Guest
from kisscluster.backup.nightly import job_history
from kisscluster.backup.nightly.jobs import (
    unpruned_since,
)
from kisscluster.backup.policy import PERIOD, policy_of
from kisscluster.backup.retention import is_unusual, surplus
from kisscluster.backup.store import unlabelled
from kisscluster.backup.store.contents import Contents, guests, has_ntp_time, opened
from kisscluster.backup.store.interface import Locked, Store
from kisscluster.base import clock, journal
from kisscluster.base.cli import Call, error_text
from kisscluster.base.config import Vm, load_vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import is_vm_name
from kisscluster.base.state_names import Lock, Past, Run
from kisscluster.base.state_types import RecordKind, RecordName, RunPattern
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.toolkit.peer_ssh import ask_peer

PEER_TIMEOUT = 30.0


def _is_any_held(local: LocalNode, kind: RunPattern) -> bool:
    locks = [Lock.FOLDER / name for name in local.run.names(Lock.FOLDER)]
    return any(local.run.locked(lock) for lock in locks if kind.matches(lock))


def is_restoring(local: LocalNode) -> bool:
    """kc-restore takes its lock on both nodes."""
    return _is_any_held(local, Lock.RESTORE)


def is_backing_up(local: LocalNode) -> bool:
    """Whether either node is making a backup. If the peer does not answer, the store's own lock has to do."""
    if _is_any_held(local, Lock.BACKUP):
        return True
    if not state_files.node_facts(local).alive:
        return False
    answer = ask_peer(local, f"ls {shlex.quote(local.run.path(Run.BACKUP))}", clock.monotonic() + PEER_TIMEOUT)
    return not answer.status and any(map(is_vm_name, answer.stdout.split()))


def doubt(local: LocalNode, vm: Vm | None, history: list[Backup]) -> str:
    """Why nothing may be deleted now, or ""."""
    if local.config.mistake:
        return f"the configuration has an error: {local.config.mistake}"
    try:
        if vm and policy_of(local.config, load_vm(local.config, vm.name)) != policy_of(local.config, vm):
            return "its configuration has just changed"
    except Failure as failure:
        return f"its configuration has an error: {str(failure).splitlines()[0]}"
    if (node := state_files.node_facts(local)).alive and node.conflict:
        return "the nodes' configurations differ"
    ahead = [one.name for one in history if one.is_in_future(clock.wall())]
    if ahead and not has_ntp_time():
        return f"{ahead[-1]} is dated in the future: set the clock by NTP, or else rename or delete that backup"
    return ""


def delete(call: Call, store: Store, old: list[Backup]) -> bool:
    """Print each deletion. Return False if the store refuses them by design."""

    def deleted(name: str) -> None:
        call.log(f"deleted {store.address(name)}")
        journal.log("kc-backup", f"deleted {store.address(name)}", journal.NOTICE)

    if call.dry:
        for one in old:
            call.log(f"would delete {store.address(one.name)}")
        return False
    return store.remove([one.name for one in old], deleted)


class Pruning:
    """Collects the backups that may be deleted from one store, and the records about those that have to wait."""

    def __init__(self, call: Call, found: Contents, store: Store) -> None:
        self.call, self.local, self.found, self.store = call, found.local, found, store
        self.old: dict[str, list[Backup]] = {}
        self.records: dict[RecordName, str] = {}

    def add(self, vm: Vm, guest: Guest, confirmed: bool = False, only_by_hand: bool = False) -> str:
        """Return why the guest's surplus stays, or "". `confirmed`: the administrator has asked for its deletion."""
        guest, policy = self.found.seen(guest), policy_of(self.local.config, vm)
        history = self.found.catalogue.deletable(guest)
        old = [one for one in surplus(history, policy, clock.wall()) if one.by_hand or not only_by_hand]
        why = (doubt(self.local, vm, history) or self._lacks_last(guest)) if old else ""
        if not (why or confirmed) and is_unusual(old, policy):
            if self._text(Past.PRUNE_REFUSED, vm.name):
                old = old[:1]  # enough to learn whether the store still refuses
            else:
                why = "that is unusually many: check `backups` and `backup_keep`"
        before = tuple(filter(PERIOD.fullmatch, self._text(Past.PRUNE_SETTINGS, vm.name).split(", ")))
        if not (why or confirmed) and set(old) - set(surplus(history, policy._replace(periods=before), clock.wall())):
            why = f"`backup_keep` kept them while it was {', '.join(before)}"
        held = f"{len(old)} of its {len(history)} backups are not deleted, because {why}" if why else ""
        if held or not only_by_hand:
            self._note(Past.PRUNE_HELD, vm.name, f"{self.local.config.me.name} {held}" if held else "")
        if not (held or only_by_hand):
            self._note(Past.PRUNE_SETTINGS, vm.name, ", ".join(policy.periods))
        if not held:
            self.old[vm.name] = [one for one in old if one.pair or unlabelled.uuid_of(self.store, one.name) == one.uuid]
        return held

    def _lacks_last(self, guest: Guest) -> str:
        """If the last backup is gone, the older ones are needed. The peer's folder may have it."""
        if not (last := guest.last) or self.found.has_last(guest):
            return ""
        if Contents(self.local, self.store).try_reading(on_peer=True).has_last(guest):
            return ""
        return f"its last backup, {last.name}, is not in the store"

    def _text(self, kind: RecordKind, name: str) -> str:
        record = job_history.read(self.local, kind, name)
        return record.text if record else ""

    def _note(self, kind: RecordKind, name: str, text: str) -> None:
        if text != self._text(kind, name):
            self.records[kind / name] = text

    def delete(self) -> bool:
        done = delete(self.call, self.store, list(dict.fromkeys(one for old in self.old.values() for one in old)))
        for name in filter(self.old.get, self.old):
            self._note(Past.PRUNE_REFUSED, name, "" if done else "yes")
        return done


def warn(call: Call, name: str, held: str) -> None:
    call.warn(f"{name}: {held}; then, to delete them: kc-backup --prune {name}")


def after_backup(call: Call, found: Contents, store: Store, vm: Vm, guest: Guest) -> None:
    """Delete the guest's old backups. A backup by hand deletes no nightly one."""
    pruning, local = Pruning(call, found, store), found.local
    try:
        if held := pruning.add(vm, guest, only_by_hand=not call.options.nightly):
            warn(call, vm.name, held)
        if pruning.old.get(vm.name) and store.needs_pruning and not unpruned_since(local, vm.name):
            pruning.records[Past.PRUNE_WANTED / vm.name] = ""
        names = {vm.name, *(one.vm for one in pruning.old.get(vm.name, ()))}
        if not any(call.run.locked(Lock.RESTORE.of(name)) for name in names):  # the next backup deletes them
            with suppress(Locked):
                pruning.delete()
    except (Failure, OSError) as failure:
        why = f"the backup is complete, but older backups could not be deleted: {error_text(failure)}"
        raise Failure(Exit.UNAVAILABLE, f"{vm.name}: {why}") from None
    finally:
        job_history.write_all(call, local, pruning.records)


def prune(call: Call, local: LocalNode, text: str, confirmed: Collection[str]) -> None:
    """Do it for all guests of that store. Only the guests in `confirmed` may lose unusually many backups."""
    store = opened(local, text)
    if is_restoring(local):
        raise Failure(Exit.AGAIN, f"{store}: not pruned: a restore is running")
    pruning, current = Pruning(call, Contents(local, store).read(), store), guests(local)
    vms = [vm for vm in known_vms(local)[0] if policy_of(local.config, vm).store == text and vm.name in current]
    held = {vm.name: why for vm in vms if (why := pruning.add(vm, current[vm.name], vm.name in confirmed))}
    for name in held.keys() - set(confirmed):
        warn(call, name, held.pop(name))
    if pruning.delete():  # in a store that refuses deletion, pruning would only add data
        store.prune()
    if not call.dry:
        job_history.write_all(call, local, pruning.records | {Past.PRUNE / vm.name: "" for vm in vms})
    if held:
        raise Failure(Exit.UNSAFE, "\n".join(f"{name}: {why}" for name, why in held.items()))
