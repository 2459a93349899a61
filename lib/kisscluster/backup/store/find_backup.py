"""Find the backup that an argument means: a path, a guest's name, or the name of a backup in the store."""

import os
import re
from typing import NamedTuple

from kisscluster.backup.nightly import job_history
from kisscluster.backup.retention import policy_of
from kisscluster.backup.store import location, reader, saved_definition
from kisscluster.backup.store.location import Store
from kisscluster.backup.store.reader import Source
from kisscluster.backup.store.saved_definition import Saved
from kisscluster.base.cli import error_text
from kisscluster.base.config import Vm, vm_names
from kisscluster.base.definition_yaml import read_keys
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.ssh import ask
from kisscluster.base.state import expected_name, is_vm_name
from kisscluster.cluster.commands.common import checked_vm_name
from kisscluster.cluster.commands.peer_ssh import SSH_COMMAND, addresses
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.last_good_config import good_vm
from kisscluster.cluster.observe.state_files import LocalNode

DATED = re.compile(rf"_{location.DATE}({re.escape(location.ENDING)})?$")
EXPECTED = "expected the path of a backup's folder or archive"


class Chosen(NamedTuple):
    """`guest`: the guest whose name was given, or "" for a path."""

    source: Source
    guest: str = ""


def definition_of(backup: Source) -> Saved:
    vm, text = backup.head()
    if expected := expected_name(vm):
        raise Failure(Exit.CONFIG, f"{backup}: {vm[:100]}.yml: expected a guest's name: {expected}")
    return saved_definition.read(f"{backup}/{vm}.yml", vm, text)


def find_backup(local: LocalNode, name: str, scratch: str) -> Chosen:
    config = local.config
    known = vm_names(config)
    folder, base = os.path.split(name.rstrip("/"))
    day = None if name in known else DATED.search(base)
    vm = base[: day.start()] if day else name
    if day and folder.startswith("/") and folder == config.backup.rstrip("/") and not os.path.exists(name):
        name = base  # a path that kc-backup printed on the peer
    if name not in known and ("/" in name or ":" in name or os.path.exists(name)):
        return Chosen(reader.opened(name, scratch, vm.rpartition(":")[2] if day else ""))
    own = good_vm(local, vm) if checked_vm_name(vm) in known else None
    names = [vm, *former_names(local, own)] if own and not day else [vm]
    of, address = _find_any(local, store_of(local, own, EXPECTED), names, name if day else "")
    found = reader.opened(address, scratch, of)
    found.in_store = True
    return Chosen(found, vm if own else "")


def store_of(local: LocalNode, own: Vm | None, advice: str) -> Store:
    config = local.config
    text = policy_of(config, own).store if own else config.backup
    if text not in ("", "no"):
        return Store.parse(text)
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


def _find_any(local: LocalNode, where: Store, vms: list[str], name: str) -> tuple[str, str]:
    """Return the first of a guest's names that has a backup, and the backup's address."""
    failures = []
    for vm in vms:
        try:
            return vm, _find(local, where, vm, name)
        except Failure as failure:
            failures.append(failure)
            if job_history.read(local, "backup", vm):
                break  # it was backed up under this name, so backups under earlier names are outdated
    raise failures[0]


def _find(local: LocalNode, where: Store, vm: str, name: str) -> str:
    """Return the address of the named backup, or of the newest. Each node may have a different folder at that path."""
    last = job_history.read(local, "backup", vm)
    made = os.path.basename(last.text) if last else ""
    newest = made if last and last.text == where.address(made) else ""
    found, errors, best = dict[str, str](), list[str](), ""
    only_here = where.host or state_files.node_facts(local).missing
    for on_peer in (False,) if only_here else (False, True):
        try:
            found = _addresses(local, where, vm, on_peer) | found
        except (Failure, OSError) as failure:
            errors.append(error_text(failure))
        matching = [one for one in found if not name or location.date(one) == location.date(name)]
        best = location.by_age(matching)[-1] if matching else ""
        if best and (name or best == newest and not state_files.node_facts(local).alive):
            break  # do not wait for a dead peer
    if not best or errors and not name and newest and location.by_age([newest, best])[-1] != best:
        nodes = "" if only_here else f" on {local.config.me.name} or {local.config.peer.name}"
        text = f"expected {name or newest or f'a backup of {vm}'} in {where}{nodes}, found {best or 'none'}"
        if last and not newest:
            errors.append(f"the last one was made elsewhere: {last.text}")
        raise Failure(Exit.UNAVAILABLE, "; ".join([text, *errors]))
    return found[best]


def _addresses(local: LocalNode, where: Store, vm: str, on_peer: bool) -> dict[str, str]:
    store = of_peer(local, where) if on_peer else where
    return {name: store.address(name) for name in (location.folders if on_peer else location.listed)(store, vm)}


def of_peer(local: LocalNode, where: Store) -> Store:
    why, known = "", addresses(local)
    for address in known if state_files.node_facts(local).links.storage else known[1:]:
        tried = ask([*SSH_COMMAND, address, "true"], location.COMMAND_TIMEOUT)
        if not tried.status:
            return where._replace(host=address)
        why = why or tried.message or f"ssh exited with {tried.status}"
    raise Failure(Exit.UNAVAILABLE, f"{local.config.peer.name}: {why}")
