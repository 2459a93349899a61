"""The last valid configuration. It applies while a file has an error, and to guests that were started with it.

/var/lib/kisscluster/good holds copies of the files in /etc/kisscluster, with the same permissions. Its subfolder
`running` holds the configurations of guests that were started before the last edit.
"""

import os
from collections.abc import Callable
from contextlib import suppress

from kisscluster.base import config_cache
from kisscluster.base.atomic_write import store
from kisscluster.base.config import HARDWARE, Config, Vm, load, load_vm, load_vms, vm_files, vm_names
from kisscluster.base.config_text import contents
from kisscluster.base.exits import Failure
from kisscluster.base.state import VarState
from kisscluster.base.state_names import Run, Var
from kisscluster.base.state_types import VarFolder, Whose
from kisscluster.cluster.decide.facts import DRILL_GUEST
from kisscluster.cluster.observe.state_files import LocalNode, vm_facts

CONF = "kisscluster.conf"


def load_config(file: str, state: VarState) -> Config:
    """Read the file. If it has an error or the host was renamed, fall back to the last valid file or name."""
    try:
        return load(file)
    except Failure as failure:
        with suppress(OSError):
            mine = state.read(Var.GOOD_NODE) or ""
            copies = [file, state.path(Var.GOOD / CONF)] if mine else []
            for copy in copies:
                with suppress(Failure):
                    return load(file, copy, mine)._replace(mistake=str(failure).split("\n")[0])
        raise


def _copies(local: LocalNode, folder: VarFolder) -> Config:
    """Return the configuration with its guest files taken from the saved copies in `folder`."""
    return local.config._replace(file=local.state.path(folder / CONF))


def good_vm(local: LocalNode, name: str) -> Vm:
    """Read the guest's file, or else its last valid copy. Raises the file's errors if there is no such copy."""
    try:
        return load_vm(local.config, name)
    except Failure:
        with suppress(Failure):
            return load_vm(_copies(local, Var.GOOD), name)
        raise


def known_vms(local: LocalNode) -> tuple[list[Vm], list[str]]:
    """Return all manageable guests in start order, and one line per error.

    The last valid copy replaces an invalid file. It also replaces a deleted file until the guest has stopped.
    """
    vms, errors = load_vms(local.config)
    files, run = set(vm_names(local.config)), local.run
    there = set(run.names(Run.RUNNING.peer)) - {DRILL_GUEST}  # it is removed while its node is still dead
    there -= {name for name in there - files if _is_retired(local, name)}
    for name in sorted((files | there).union(run.names(Run.RUNNING)) - {vm.name for vm in vms}):
        try:
            vms.append(load_vm(_copies(local, Var.GOOD), name))
        except Failure:
            if name not in there:  # only a leftover state file exists, or the error is already reported
                continue
        if name not in files:
            file = f"{local.config.vm_folder}/{name}.conf"
            remedy = f"copy it from {local.config.peer.name}, or retire the guest with kc-vm-stop {name}"
            errors.append(f"{file}: not found, and the guest runs: {remedy}")
    return sorted(vms, key=lambda vm: (vm.order, vm.name)), errors


def without_drill_guest(local: LocalNode, vms: list[Vm]) -> list[Vm]:
    return [vm for vm in vms if vm.name != DRILL_GUEST or not local.state.has(Var.DRILL)]


def _is_retired(local: LocalNode, name: str) -> bool:
    """A guest in a dead peer's last report must still fail over, unless it was stopped since."""
    facts = vm_facts(local, name, "")
    return facts.stopped and not facts.peer.running


def as_running(local: LocalNode, vm: Vm, edition: str | None) -> Vm | None:
    """Find the configuration with the digest `edition`, or None if this node never had it."""
    if not edition:
        return vm
    if found := _match_edition(vm, {edition}):
        return found
    for folder in (Var.GOOD, Var.GOOD_RUNNING):
        with suppress(Failure):
            if found := _match_edition(load_vm(_copies(local, folder), vm.name), {edition}):
                return found
    return None


def _match_edition(vm: Vm, editions: set[str | None]) -> Vm | None:
    """Match `vm` to one of the digests. Try every hardware version, because the pair's default may have changed."""
    candidates = (vm._replace(hardware=number) for number in (vm.hardware, *range(1, HARDWARE + 1)))
    return next((one for one in candidates if one.edition in editions), None)


def save_config(local: LocalNode, is_busy: Callable[[], bool] = lambda: False) -> bool:
    """Save the valid files, and set aside those that running guests still use. Return False if interrupted."""
    config, run, state = local.config, local.run, local.state
    folders = _copies(local, Var.GOOD), _copies(local, Var.GOOD_RUNNING)
    if not config.mistake:
        _copy(config.file, state.path(Var.GOOD / CONF))
        state.write(Var.GOOD_NODE, config.me.name)
    for vm in load_vms(config)[0]:
        if is_busy():  # each copy syncs the disk on which a failover must store `ahead`
            return False
        file, saved, aside = (f"{one.vm_folder}/{vm.name}.conf" for one in (config, *folders))
        used = {run.read(Run.DEFINITION.at(whose) / vm.name) for whose in Whose} - {vm.edition}
        with suppress(Failure):
            if _match_edition(load_vm(_copies(local, Var.GOOD), vm.name), used):
                _copy(saved, aside)
        _copy(file, saved)
    needed = {*vm_names(config), *run.names(Run.RUNNING), *run.names(Run.RUNNING.peer)}
    for copies in folders:
        for name in set(vm_names(copies)) - needed:
            os.unlink(f"{copies.vm_folder}/{name}.conf")
    cache_config(local)
    return True


def cache_config(local: LocalNode) -> None:
    """Cache the configuration files that this command has parsed."""
    config_cache.save_cache(local.run, [local.config.file, *vm_files(local.config)])


def _copy(file: str, copy: str) -> None:
    """Copy and sync the file. Keep its permissions, because it may contain a password."""
    text = contents(file)
    with suppress(FileNotFoundError):
        if contents(copy) == text and os.stat(copy).st_mode == os.stat(file).st_mode:
            return
    store(copy, text, like=file)
