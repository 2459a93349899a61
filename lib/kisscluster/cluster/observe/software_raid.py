"""Find software RAID arrays (md) that lack a disk, or have not started, and the members that are in sync."""

import os
import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from kisscluster.base.finding import Finding, finding
from kisscluster.base.state import State, system_path
from kisscluster.cluster.observe.kernel import devices_below, text_of

# A container only holds the disks of a mainboard's RAID, and is always inactive
CONTAINER = r"external:(imsm|ddf)"
ID_LENGTH = 8  # of a UUID's characters


class Faults(NamedTuple):
    """The names of the arrays. Each is in one list at most."""

    degraded: list[str]
    inactive: list[str]
    rebuilding: list[str]


def parse(mdstat: str) -> Faults:
    """A check, a resync, a spare and a failed disk that is already replaced leave an array complete."""
    found = Faults([], [], [])
    for name, state, details in sorted(re.findall(r"^(md\S*) : (\w+).*((?:\n[ \t].*)*)", mdstat, re.M)):
        if state == "inactive":
            if not re.search(CONTAINER, details):
                found.inactive.append(name)
        elif state == "broken":
            found.degraded.append(name)
        elif re.search(r"\[U*_[U_]*\]", details):
            # a rebuild that waits for another array on the same disks shows as resync=DELAYED
            rebuilds = re.search(r"recovery =|=DELAYED", details)
            (found.rebuilding if rebuilds else found.degraded).append(name)
    return found


def _is_complete(folder: str) -> bool:
    if re.match(CONTAINER, text_of(f"{folder}/metadata_version")):
        return True
    runs = text_of(f"{folder}/array_state").strip() not in ("", "inactive", "broken")
    return runs and text_of(f"{folder}/degraded").strip() in ("", "0")  # a RAID 0 has no such file


def _arrays() -> dict[str, str]:
    """The folder of each array in sysfs, by its name."""
    block = State(system_path("/sys/block"))
    return {name: block.path(f"{name}/md") for name in block.names(".") if name.startswith("md")}


def exists() -> bool:
    return bool(_arrays())


def members_below(devices: Iterable[str]) -> frozenset[str]:
    """ARRAY/DISK for each member that is in sync, of all arrays below these names in /dev. No disk is read."""
    names = (os.path.basename(os.path.realpath(device)) for device in devices)
    return frozenset(member for name in names for member in _members_below(name))


def _members_below(device: str) -> Iterator[str]:
    for lower in devices_below(device):
        yield from _members_below(lower)
    folder = system_path(f"/sys/class/block/{device}")
    array = text_of(f"{folder}/md/uuid", ID_LENGTH)
    if array.strip("0"):  # Linux does not know the UUID of a mainboard's RAID
        members = (f"{folder}/md/{name}" for name in State(folder).names("md") if name.startswith("dev-"))
        yield from (f"{array}/{_identity(member)}" for member in members if _is_in_sync(member))


def _is_in_sync(member: str) -> bool:
    flags = text_of(f"{member}/state").strip().split(",")
    return "in_sync" in flags and "faulty" not in flags


def _identity(member: str) -> str:
    """The disk's UUID, because its successor gets the same slot. Meta-data of version 0.90 have none."""
    known = text_of(system_path(f"/run/udev/data/b{text_of(f'{member}/block/dev').strip()}"))
    uuid = re.search(r"^E:ID_FS_UUID_SUB=(\S+)", known, re.M)
    return uuid[1][:ID_LENGTH] if uuid else text_of(f"{member}/slot").strip()


def unstarted() -> list[str]:
    """The arrays that wait for a further member."""
    arrays = _arrays()
    inactive = [name for name, folder in arrays.items() if text_of(f"{folder}/array_state").strip() == "inactive"]
    return [name for name in inactive if not _is_complete(arrays[name])]


def find_fault() -> Finding:
    """The worst fault. Its text has no progress, or it would change with every tick.

    Reading /proc/mdstat hangs while a disk of an array does (docs/dev/platform.md, "Software RAID"). So it is left out
    when sysfs shows that all arrays are complete.
    """
    arrays = _arrays()
    if arrays and all(map(_is_complete, arrays.values())):
        return Finding()
    found = parse(text_of(system_path("/proc/mdstat")))
    if found.degraded:
        return finding("raid:degraded", found.degraded[0], arrays=", ".join(found.degraded))
    if found.inactive:
        return finding("raid:inactive", found.inactive[0], arrays=", ".join(found.inactive))
    if found.rebuilding:
        return finding("raid:rebuilding", arrays=", ".join(found.rebuilding))
    return Finding()
