"""Delete the backups that are no longer kept, and free their space.

A store that shares data between backups does both only while no other backup is being made. So kc-backup tries the
deletion, and kc-night runs prune() when both nodes have finished.
"""

import os
import shlex
from contextlib import suppress

from kisscluster.backup.nightly import job_history
from kisscluster.backup.nightly.jobs import BACKUP, PRUNE, PRUNE_WANTED, unpruned_since
from kisscluster.backup.retention import policy_of, surplus
from kisscluster.backup.store.interface import Locked, Store
from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import is_vm_name
from kisscluster.cluster.api import LocalNode, known_vms, state_files, thaw
from kisscluster.toolkit.peer_ssh import ask_peer

PEER_TIMEOUT = 30.0


def is_restoring(local: LocalNode) -> bool:
    """kc-restore takes its lock on both nodes."""
    return any(local.run.locked(f"lock/{name}") for name in local.run.names("lock") if name.endswith(":restore"))


def is_backing_up(local: LocalNode) -> bool:
    """Whether either node is making a backup. If the peer does not answer, the store's own lock has to do."""
    if any(local.run.locked(f"lock/{name}") for name in local.run.names("lock") if name.endswith(":backup")):
        return True
    if not state_files.node_facts(local).alive:
        return False
    answer = ask_peer(local, f"ls {shlex.quote(local.run.path(thaw.CHANGED))}", clock.monotonic() + PEER_TIMEOUT)
    return not answer.status and any(map(is_vm_name, answer.stdout.split()))


def _surplus(local: LocalNode, store: Store, vm: Vm, newest: str) -> list[str]:
    """`newest`: the address of the last backup. It always stays, even if the clock is wrong."""
    names = [name for name in store.names(vm.name) if store.address(name) != newest]
    if newest:
        names.append(os.path.basename(newest))
    policy = policy_of(local.config, vm)
    return list(surplus(names, policy.keep, policy.periods))


def after_backup(call: Call, local: LocalNode, store: Store, vm: Vm, made: str) -> None:
    """Delete old backups after a complete new one, and record the success on both nodes."""
    records = {f"{BACKUP}/{vm.name}": made}
    try:
        old = _surplus(local, store, vm, made)
        if old and store.needs_pruning and not unpruned_since(local, vm.name):
            records[f"{PRUNE_WANTED}/{vm.name}"] = ""
        if not call.run.locked(f"lock/{vm.name}:restore"):  # a restore may be reading one; the next backup deletes it
            with suppress(Locked):
                store.remove(old)
    except (Failure, OSError) as failure:
        why = f"{made} is complete, but older backups could not be deleted: {error_text(failure)}"
        raise Failure(Exit.UNAVAILABLE, f"{vm.name}: {why}") from None
    finally:
        job_history.write_all(call, local, records)


def prune(call: Call, local: LocalNode, store: Store, of: Vm) -> None:
    """Do it for all guests that share the store of this one."""
    if is_restoring(local):
        raise Failure(Exit.AGAIN, f"{store}: not pruned: a restore is running")
    text = policy_of(local.config, of).store
    vms = [vm for vm in known_vms(local)[0] if policy_of(local.config, vm).store == text]
    old = []
    for vm in vms:
        last = job_history.read(local, BACKUP, vm.name)
        made = os.path.basename(last.text) if last else ""
        is_in_this_store = last is not None and last.text == store.address(made)
        # If the last backup is gone, the older ones are needed
        if is_in_this_store and store.current(made) in store.names(vm.name):
            old += _surplus(local, store, vm, store.address(store.current(made)))
    if store.remove(old):  # in a store that refuses deletion, pruning would only add data
        store.prune()
    job_history.write_all(call, local, {f"{PRUNE}/{vm.name}": "" for vm in vms})
