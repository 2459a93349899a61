"""Delete the backups that are no longer kept, and free their space.

A store that shares data between backups does both only while no other backup is being made. So kc-backup tries the
deletion, and kc-night runs prune() when both nodes have finished.
"""

import re
import shlex
import zlib
from collections import Counter
from collections.abc import Collection
from contextlib import suppress

from kisscluster.backup.facts import Backup, Guest
from kisscluster.backup.nightly import job_history
from kisscluster.backup.nightly.jobs import (
    unpruned_since,
)
from kisscluster.backup.nightly.last_backup import spelling
from kisscluster.backup.older_stores import backlog, uuid_of
from kisscluster.backup.policy import PERIOD, Policy, policy_of
from kisscluster.backup.retention import held_back, is_unusual, surplus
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
from kisscluster.cluster.peer_ssh import ask_peer

DELETED = "deleted"  # begins the line about each deletion, which kc-night repeats
PEER_TIMEOUT = 30.0
RECIPE = '"Delete a retired guest\'s backups" in /usr/share/doc/kisscluster/backup.md'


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
        return f"{ahead[-1]} is dated in the future: check the clock, and set it by NTP; or else rename that backup"
    return ""


def delete(call: Call, store: Store, old: list[Backup]) -> bool:
    """Print each deletion. Return False if the store refuses them by design."""

    def deleted(name: str) -> None:
        call.log(f"{DELETED} {store.address(name)}")
        journal.log("kc-backup", f"{DELETED} {store.address(name)}", journal.NOTICE)

    if call.dry:
        for one in old:
            call.log(f"would delete {store.address(one.name)}")
        return False
    return store.remove([one.name for one in old], deleted)


class Pruning:
    """Collects the backups that may be deleted from one store, and the records about those that have to wait."""

    def __init__(self, call: Call, found: Contents, store: Store) -> None:
        self.call, self.local, self.found, self.store = call, found.local, found, store
        self.store_mark = f"{zlib.crc32(spelling(str(store)).encode()):08x}"
        self.old: dict[str, list[Backup]] = {}
        self.records: dict[RecordName, str] = {}

    def add(self, vm: Vm, guest: Guest, confirmed: bool = False, only_by_hand: bool = False) -> str:
        """Return why a part of the guest's surplus stays, or "". `confirmed`: the administrator has typed --prune."""
        guest, policy = self.found.seen(guest), policy_of(self.local.config, vm)
        history = self.found.catalogue.deletable(guest, confirmed)
        old = [backup for backup in surplus(history, policy, clock.wall()) if backup.by_hand or not only_by_hand]
        held, why = set(old), (doubt(self.local, vm, history) or self._lacks_last(guest)) if old else ""
        if why:
            why += "; correct that"
        else:
            held, why = (set(), "") if confirmed else self._brake(vm.name, history, old, policy)
        message = f"old backups are not deleted ({len(held)} of {len(history)}), because {why}" if why else ""
        if message or not only_by_hand:
            self._note(Past.PRUNE_HELD, vm.name, f"{self.local.config.me.name} {message}" if message else "")
        if not (message or only_by_hand):
            self._note(Past.PRUNE_SETTINGS, vm.name, self._settings(vm.name, policy))
        old = [backup for backup in old if backup not in held]
        self.old[vm.name] = [backup for backup in old if backup.pair or uuid_of(self.store, backup.name) == backup.uuid]
        return message

    def _brake(self, name: str, history: list[Backup], old: list[Backup], policy: Policy) -> tuple[set[Backup], str]:
        """The backups that wait for a typed --prune. With a reason, kc-status warns of them."""
        recorded = self._text(Past.PRUNE_SETTINGS, name).split(", ")
        keep = re.fullmatch(rf"([1-9][0-9]{{0,4}}) in {self.store_mark}", recorded[-1])
        before = policy._replace(keep=int(keep[1]) if keep else policy.keep)
        before = before._replace(periods=tuple(filter(PERIOD.fullmatch, recorded)))
        held, why = held_back(history, policy, before, clock.wall())
        quiet = backlog(self.store, old, policy)
        rest, refuses = [backup for backup in old if backup not in quiet], self._text(Past.PRUNE_REFUSED, name)
        if (refuses or not keep) and is_unusual(rest, policy):  # no earlier deletion here can be compared with this
            if refuses:
                return set(old) - (set(rest[:1]) - held), ""  # one is enough to learn whether the store still refuses
            return set(old), "that is unusually many: check `backups` and `backup_keep`"
        return (held | quiet).intersection(old), "" if held.isdisjoint(old) else why

    def _settings(self, name: str, policy: Policy) -> str:
        """Such as "8 weeks, 14 in 1a2b3c4d". `backups` counts only for the store in which it has taken effect."""
        keep = [] if self._text(Past.PRUNE_REFUSED, name) else [f"{policy.keep} in {self.store_mark}"]
        return ", ".join([*policy.periods, *keep])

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


def describe_kept(pruning: Pruning, vm: Vm, guest: Guest) -> str:
    """What stays of the guest's history, and why."""
    found, policy = pruning.found, policy_of(pruning.local.config, vm)
    governed = found.catalogue.deletable(found.seen(guest), confirmed=True)
    older = set(surplus(governed, policy._replace(periods=()), clock.wall()))
    spared = set(surplus(governed, policy, clock.wall()))  # Pruning.add has not found this guest's UUID in them

    def reason(backup: Backup) -> str:
        """With {} for the number of such backups."""
        if backup not in governed:
            return "{} protected" if backup.protected else "{} of an earlier pair that may still run"
        if backup in spared:
            return "{} that may be another guest's"
        if backup in older:
            return f"{{}} older (`backup_keep = {', '.join(policy.periods)}`)"
        return f"the newest {{}} {'by hand' if backup.by_hand else 'nightly'} (`backups = {policy.keep}`)"

    gone = set(pruning.old[vm.name])
    reasons = Counter(reason(backup) for backup in found.history(guest) if backup not in gone)
    if not reasons:
        return f"{vm.name} has no backup here"
    total = "1 backup" if reasons.total() == 1 else f"{reasons.total()} backups"
    return f"{vm.name} keeps {total}: {'; '.join(text.format(count) for text, count in reasons.items())}"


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
    """Do it for all guests of that store. Only for the guests in `confirmed` is the brake released."""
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
    elif any(pruning.old.values()) and not call.dry:
        call.log(f"{store} refuses to delete, so all backups stay")
        confirmed = ()
    for vm in [vm for vm in vms if vm.name in confirmed and vm.name not in held]:
        call.log(describe_kept(pruning, vm, current[vm.name]))
    owned = {backup for guest in current.values() for backup in pruning.found.history(guest)} if confirmed else set()
    others = [backup for backup in pruning.found.catalogue.backups if backup not in owned and is_vm_name(backup.vm)]
    if confirmed and others:
        call.log(f"backups of no guest of this pair: {len(others)}; they stay until you delete them: see {RECIPE}")
    if not call.dry:
        job_history.write_all(call, local, pruning.records | {Past.PRUNE / vm.name: "" for vm in vms})
    if held:
        raise Failure(Exit.UNSAFE, "\n".join(f"{name}: {why}" for name, why in held.items()))
