"""Find software RAID arrays (md) that lack a disk, or have not started."""

import re
from typing import NamedTuple

from kisscluster.base.finding import Finding, finding
from kisscluster.base.state import State, system_path
from kisscluster.cluster.observe.kernel import text_of

# A container only holds the disks of a mainboard's RAID, and is always inactive
CONTAINER = r"external:(imsm|ddf)"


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
