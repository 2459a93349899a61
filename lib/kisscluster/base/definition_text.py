"""Sizes and other values, as guest definitions have them."""

import json
import re
from collections.abc import Collection, Iterable

DEFAULTS, NUMBERS = "defaults.yml", "numbers.yml"  # beside the folder vm/
MIB, GIB = 1 << 20, 1 << 30
COPY_RATE = 110 * MIB  # bytes a second on a gigabit link
PLAIN = re.compile(r"[A-Za-z/][A-Za-z0-9_./-]*")
KEYWORDS = frozenset("y n yes no on off true false null".split())  # not strings in YAML
POOL = "vg0"  # unless a definition names another
SIZES = "a list of sizes such as [20G] or [512M, 2T]"
ABSENT = "absent"  # in `disks`, `import` and `bridge`: the place of a disk or card that was removed
SIZE = r"(?i)0*([0-9]{1,9})(?:\.([0-9]{1,2}))? ?([MGT])(?:i?B)?"  # no third decimal: 1.500G may mean 1500G
MIB_PER_UNIT = {"M": 1, "G": 1 << 10, "T": 1 << 20}


def size_of(text: object) -> int:
    """Bytes of a size such as 512M, 20 GB or 1.5T, rounded down to MiB; 0 for anything else."""
    found = re.fullmatch(SIZE, text) if isinstance(text, str) else None
    if not found:
        return 0
    whole, decimals, unit = found.groups("")
    hundredths = int(whole + decimals.ljust(2, "0"))
    return hundredths * MIB_PER_UNIT[unit.upper()] // 100 * MIB


def is_absent(entry: object) -> bool:
    return isinstance(entry, str) and entry.lower() == ABSENT


def are_disks(entries: Iterable[object]) -> bool:
    """Sizes, and after the first also `absent`."""
    return all(size_of(entry) or (number > 0 and is_absent(entry)) for number, entry in enumerate(entries))


def disks_text(sizes: Iterable[int]) -> list[str]:
    """The value of `disks`. An absent disk has the size 0."""
    return [size_text(size) if size else ABSENT for size in sizes]


def size_text(size: int | None) -> str:
    if size is None:
        return "unknown"
    mib = -(-size // MIB)
    return f"{mib >> 10}G" if mib % 1024 == 0 else f"{mib}M"


def amount(size: int) -> str:
    """For a message about a copy."""
    return f"{size / GIB:.1f} GiB" if size >= GIB else f"{-(-size // MIB)} MiB"


def yaml_value(value: object) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(yaml_value, value))}]"
    if isinstance(value, dict):
        return f"{{{', '.join(f'{key}: {yaml_value(one)}' for key, one in value.items())}}}"
    text = str(value)
    if isinstance(value, int) or re.fullmatch(r"[1-9][0-9]*[MGT]", text):
        return text
    if PLAIN.fullmatch(text) and text.lower() not in KEYWORDS:
        return text
    return json.dumps(text, ensure_ascii=not text.isprintable())


def skip_mistake(skipped: Collection[int], disks: list[int]) -> str:
    """Return what is wrong with the key backup_skip of a guest whose disks have these numbers, or ""."""
    if unknown := [number for number in skipped if number not in disks]:
        known = "0, its only disk" if len(disks) == 1 else f"numbers from 0 to {disks[-1]}"
        removed = ", without the absent ones" if len(disks) <= disks[-1] else ""
        return f"it has no disk {unknown[0]}: expected {known}{removed}"
    if len(set(skipped)) == len(disks):
        return "that leaves out every disk: expected one to remain; to end its backups, set `backup` to no"
    return ""
