"""Which limits a guest's QEMU gets, and the record of those that hold."""

import re

from kisscluster.base.config import Vm

FOLDER, FILES, NETWORK, MEMORY = LIMITS = ("folder", "files", "network", "memory")
PEER = "peer"  # the limit that a migration lifts
SPARE_MEMORY = 2048  # MiB; without KVM, QEMU keeps up to 1 GiB of translated code

Record = dict[str, bool]  # the limits that were tried, and whether each holds


def wanted(vm: Vm) -> tuple[str, ...]:
    """An `extra` may need anything. A `vnc` that is no plain address may need a file, or the name service."""
    if vm.extra:
        return (FOLDER,)
    if vm.vnc in ("", "socket"):
        return LIMITS
    return (FOLDER, FILES, MEMORY) if re.fullmatch(r"(localhost|[0-9.]*):[0-9]+", vm.vnc) else (FOLDER, MEMORY)


def memory_limit(memory: int) -> int:
    """MiB. Far above memory.most(), because the kernel kills a guest that reaches it."""
    return memory + memory // 2 + SPARE_MEMORY


def properties(vm: Vm, earlier: Record) -> list[str]:
    """The settings for the guest's unit, which still has those of an `earlier` start."""
    out = []
    if NETWORK in wanted(vm):
        out += ["IPAddressDeny=any", "IPAddressAllow="]
    elif NETWORK in earlier:
        out.append("IPAddressAllow=any")  # an empty IPAddressDeny= would leave the filter attached
    if MEMORY in wanted(vm):
        out.append(f"MemoryMax={memory_limit(vm.memory)}M")
    elif MEMORY in earlier:
        out.append("MemoryMax=infinity")
    return out


def is_too_tight(vm: Vm, earlier: Record, memory_max: str) -> bool:
    """Would a limit of an `earlier` start harm the guest as it is now? `memory_max`: of its cgroup, in bytes."""
    if NETWORK in earlier and NETWORK not in wanted(vm):
        return True
    if MEMORY not in earlier or not memory_max.isdecimal():
        return False
    return MEMORY not in wanted(vm) or int(memory_max) < memory_limit(vm.memory) << 20


def parse(text: str | None) -> Record:
    return {word.partition("=")[0]: word.endswith("=yes") for word in (text or "").split()}


def as_text(record: Record) -> str:
    return " ".join(f"{limit}={'yes' if holds else 'no'}" for limit, holds in record.items())
