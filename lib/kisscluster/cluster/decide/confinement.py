"""Which limits a guest's QEMU gets, and the record of those that hold."""

import re

from kisscluster.base.config import Vm

FOLDER, FILES, NETWORK = LIMITS = ("folder", "files", "network")
PEER = "peer"  # the limit that a migration lifts

Record = dict[str, bool]  # the limits that were tried, and whether each holds


def wanted(vm: Vm) -> tuple[str, ...]:
    """An `extra` may need anything. A `vnc` that is no plain address may need a file, or the name service."""
    if vm.extra:
        return (FOLDER,)
    if vm.vnc in ("", "socket"):
        return LIMITS
    return (FOLDER, FILES) if re.fullmatch(r"(localhost|[0-9.]*):[0-9]+", vm.vnc) else (FOLDER,)


def properties(vm: Vm, earlier: Record) -> list[str]:
    """The settings for the guest's unit, which still has those of an `earlier` start."""
    if NETWORK in wanted(vm):
        return ["IPAddressDeny=any", "IPAddressAllow="]
    # an empty IPAddressDeny= would leave the filter attached
    return ["IPAddressAllow=any"] if NETWORK in earlier else []


def is_too_tight(vm: Vm, earlier: Record) -> bool:
    """The filter of an `earlier` start would harm the guest as it is now."""
    return NETWORK in earlier and NETWORK not in wanted(vm)


def parse(text: str | None) -> Record:
    return {word.partition("=")[0]: word.endswith("=yes") for word in (text or "").split()}


def as_text(record: Record) -> str:
    return " ".join(f"{limit}={'yes' if holds else 'no'}" for limit, holds in record.items())
