"""The hardware that a guest's system depends on. A restore or a rollback puts the system on no other."""

import os
import shlex
from collections.abc import Mapping
from itertools import count
from typing import Any

from kisscluster.base.config import Config, Vm
from kisscluster.base.definition_text import yaml_value
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Run
from kisscluster.cluster.observe.last_good_config import as_running
from kisscluster.cluster.observe.state_files import LocalNode

KEYS = ("hardware", "firmware", "tpm", "disk", "nic", "slot", "clock")
Hardware = Mapping[str, Any]  # by those keys


def of_vm(vm: Vm) -> Hardware:
    return {key: getattr(vm, key) for key in KEYS}


def with_hardware(vm: Vm, had: Hardware) -> Vm:
    """The guest keeps today's cards. One that was added since keeps its slot, or gets a free one."""
    slots = list(had.get("slot", vm.slot))[: len(vm.bridge)]
    for place in range(len(slots), len(vm.bridge)) if slots else ():
        slots.append(next(slot for slot in count(vm.slot[place] if vm.slot else 1) if slot not in slots))
    return vm._replace(**{**had, "slot": tuple(slots)})


def as_booted(local: LocalNode, vm: Vm) -> Vm:
    """An edit applies at the next start, so the disks of a running guest belong to the hardware before it."""
    return with_hardware(vm, of_vm(as_running(local, vm, local.run.read(Run.DEFINITION / vm.name)) or vm))


def differences(vm: Vm, had: Hardware) -> Hardware:
    """The keys that the guest must get back. An added TPM does no harm, like an added disk."""
    wanted = of_vm(with_hardware(vm, had))
    return {key: value for key, value in wanted.items() if value != getattr(vm, key) and (key, value) != ("tpm", "no")}


def check_hardware(config: Config, vm: Vm, had: Hardware, source: str, again: str) -> None:
    """Raise Failure with the lines to type. `source`: backup or snapshot; `again`: the refused command."""
    if not (wanted := differences(vm, had)):
        return
    changes = [f"{key} was {_as_yaml(old)}, and is {_as_yaml(getattr(vm, key))}" for key, old in wanted.items()]
    lines = [f"{vm.name} is not overwritten, because its {source} is of other hardware: {'; '.join(changes)}"]
    if os.path.exists(file := f"{config.definitions}/vm/{vm.name}.yml"):
        edit = _edit(file, {key: f"{key}: {_as_yaml(value)}" for key, value in wanted.items()})
        lines += ["to give it that hardware again, type:", f"  {edit}", f"  kc-configure {vm.name} && {again}"]
    else:
        file = f"{config.vm_folder}/{vm.name}.conf"
        edit = _edit(file, {key: f"{key} = {_as_conf(value)}" for key, value in wanted.items()})
        lines += ["if the playbook `vms` defines it, apply those keys there; otherwise type on both nodes:"]
        lines += [f"  {edit}", "then type:", f"  {again}"]
    lines.append("if you keep the present system after all, undo that edit before its next start or a failover")
    raise Failure(Exit.CONFIG, "\n".join(lines))


def _as_yaml(value: object) -> str:
    return yaml_value(list(value) if isinstance(value, tuple) else value)


def _as_conf(value: object) -> str:
    return f"{', '.join(map(str, value))}," if isinstance(value, tuple) else str(value)


def _edit(file: str, lines: Mapping[str, str]) -> str:
    """The command that replaces these keys. A list may have one line for each item, and the last line no end.

    A line of three dots would end the YAML document before the new keys.
    """
    items = "/^slot *:/,/^[a-z]/{/^ *-/d}; " if "slot" in lines else ""
    remove = shlex.join(["sed", "-Ei", f"{items}/^[.]{{3}}$/d; /^ *({'|'.join(lines)}) *[:=]/d", file])
    append = shlex.join(["printf", r"%s\n", "", *lines.values()])
    return f"{remove} && {append} >> {shlex.quote(file)}"
