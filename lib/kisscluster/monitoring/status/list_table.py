"""The text that kc-list prints."""

from typing import Any

from kisscluster.base.definition_text import MIB, size_text
from kisscluster.base.terminal import clean, print_table

Row = dict[str, Any]
ByNode = dict[str, int | None]  # MiB; None is unknown
FIRST = ("VM", "RUNS ON", "STATE", "MEMORY", "CPUS")


def short(size: int) -> str:
    """Bytes, such as 512K, 1.5G or 20G. Rounded down, so that what is shown as left does fit."""
    for unit, shift in (("T", 40), ("G", 30), ("M", 20), ("K", 10)):
        if size >> shift:
            tenths = (size * 10) >> shift
            return f"{tenths / 10:g}{unit}" if tenths < 1000 else f"{tenths // 10}{unit}"
    return "0"


def _first(row: Row) -> tuple[str, ...]:
    return row["name"], row["runs_on"], row["state"], size_text(row["memory"] * MIB), str(row["cpus"])


def _activity(row: Row) -> tuple[str, ...]:
    """A guest whose load is not known must not look idle."""
    none = "-" if row["runs_on"] == "-" else "?"
    load = none if row["cpu_percent"] is None else f"{row['cpu_percent']}%"
    return load, *(none if row[key] is None else short(row[key]) for key in ("disk_rate", "network_rate"))


def print_short(rows: list[Row]) -> None:
    """Scripts read these columns by their position."""
    print_table([(*FIRST, "ADDRESSES"), *((*_first(row), " ".join(row["addresses"])) for row in clean(rows))])


def print_long(rows: list[Row], memory: ByNode, groups: dict[str, ByNode]) -> None:
    table: list[tuple[str, ...]] = [(*FIRST, "DISKS", "LOAD", "DISK/s", "NET/s", "ADDRESSES")]
    for row in clean(rows):
        disks = "+".join(short(size * MIB) for size in row["disks"]) or "?"
        table.append((*_first(row), disks, *_activity(row), " ".join(row["addresses"])))
    print_table(table)
    print()
    table = [("LEFT", "FOR A NEW GUEST", *(f"ON {node}" for node in memory))]
    table += [_left("memory", memory), *(_left(f"disk in {name}", sizes) for name, sizes in groups.items())]
    print_table(clean([list(line) for line in table]))
    if any(row["state"] == "stopped" for row in rows):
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
