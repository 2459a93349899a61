"""The text that kc-list prints."""

from typing import NamedTuple

from kisscluster.base.config import Vm
from kisscluster.base.definition_text import ABSENT, MIB, size_text
from kisscluster.base.terminal import print_table
from kisscluster.hypervisor.hardware import uuid_of
from kisscluster.hypervisor.usage import Rates
from kisscluster.monitoring.status.guest_row import GuestRow, Place, State

ByNode = dict[str, int | None]  # MiB; None is unknown
FIRST = ("VM", "RUNS ON", "STATE", "MEMORY", "CPUS")


class Row(NamedTuple):
    guest: GuestRow
    memory: int  # MiB, as are the disks
    cpus: int
    addresses: list[str]
    disks: list[int]
    rates: Rates


def short(size: int) -> str:
    """Bytes, such as 512K, 1.5G or 20G. Rounded down, so that what is shown as left does fit."""
    for unit, shift in (("T", 40), ("G", 30), ("M", 20), ("K", 10)):
        if size >> shift:
            tenths = (size * 10) >> shift
            return f"{tenths / 10:g}{unit}" if tenths < 1000 else f"{tenths // 10}{unit}"
    return "0"


def _first(row: Row) -> tuple[str, ...]:
    return row.guest.name, row.guest.runs_on, row.guest.state.value, size_text(row.memory * MIB), str(row.cpus)


def _activity(row: Row) -> tuple[str, ...]:
    """A guest whose load is not known must not look idle."""
    none = "-" if row.guest.place is Place.NOWHERE else "?"
    load = none if row.rates.cpu_percent is None else f"{row.rates.cpu_percent}%"
    return load, *(none if rate is None else short(rate) for rate in (row.rates.disk_rate, row.rates.network_rate))


def print_short(rows: list[Row]) -> None:
    """Scripts read these columns by their position."""
    print_table([(*FIRST, "ADDRESSES"), *((*_first(row), " ".join(row.addresses)) for row in rows)])


def print_ids(vms: list[Vm]) -> None:
    """Scripts read these columns by their position, too."""
    print_table([("VM", "UUID", "MAC"), *((vm.name, uuid_of(vm), " ".join(vm.macs_in_use)) for vm in vms)])


def print_long(rows: list[Row], memory: ByNode, groups: dict[str, ByNode]) -> None:
    table: list[tuple[str, ...]] = [(*FIRST, "DISKS", "LOAD", "DISK/s", "NET/s", "ADDRESSES")]
    for row in rows:
        disks = "+".join(short(size * MIB) if size else ABSENT for size in row.disks) or "?"
        table.append((*_first(row), disks, *_activity(row), " ".join(row.addresses)))
    print_table(table)
    print()
    table = [("LEFT", "FOR A NEW GUEST", *(f"ON {node}" for node in memory))]
    table += [_left("memory", memory), *(_left(f"disk in {name}", sizes) for name, sizes in groups.items())]
    print_table(table)
    if any(row.guest.state is State.STOPPED for row in rows):
        print("  The memory of stopped guests is not counted.")


def _left(what: str, sizes: ByNode) -> tuple[str, ...]:
    """A new guest must fit on each node."""
    known = [size for size in sizes.values() if size is not None]
    both = short(max(0, min(known)) * MIB) if known else "?"
    if known and len(known) < len(sizes) and min(known) > 0:
        both = f"at most {both}"
    cells = ["?" if size is None else _signed(size) for size in sizes.values()]
    return what, both, *cells


def _signed(mib: int) -> str:
    return short(mib * MIB) if mib >= 0 else f"lacks {short(-mib * MIB)}"
