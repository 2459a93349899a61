"""The record of the hardware that a guest had at its snapshot."""

import json
from contextlib import suppress

from kisscluster.backup.boot_hardware import KEYS, Hardware, of_vm
from kisscluster.base.config import Vm
from kisscluster.base.state import VarState
from kisscluster.base.state_names import Var


def write(state: VarState, vm: Vm, since: int) -> None:
    state.write(Var.SNAPSHOT_HARDWARE / vm.name, json.dumps({"since": since, **of_vm(vm)}))


def read(state: VarState, name: str, since: int) -> Hardware:
    """Empty for a snapshot of 0.10 or older, which writes no record and removes none."""
    with suppress(ValueError, LookupError, TypeError):
        record = json.loads(state.read(Var.SNAPSHOT_HARDWARE / name) or "")
        if record["since"] == since:
            return {key: record[key] for key in KEYS}
    return {}
