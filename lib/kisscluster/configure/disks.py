"""The disks below DRBD: logical volumes, or plain files in a test setup."""

import os
import shutil
from math import inf
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.atomic_write import sync
from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import environment
from kisscluster.base.state import system_path
from kisscluster.cluster.observe import kernel
from kisscluster.configure import zeroing
from kisscluster.configure.decide.facts import NEW_TAG, OWN_TAG, UNZEROED_TAG, Disk, Node, extension_of, pool_of

SAVE_INTERVAL = 120.0  # seconds of zeroing that an interruption can cost
LISTING = ("--noheadings", "--nosuffix", "--units=b", "--separator=|", "-o")
GROUP_COLUMNS = "vg_name,vg_extent_size,vg_free,pv_name"
VOLUME_COLUMNS = "lv_path,lv_size,vg_extent_size,lv_tags,lv_layout"


class Zeroed(NamedTuple):
    """How far a volume has come, in bytes."""

    now: int = 0  # in this call
    done: int = 0
    total: int = 0


def output(call: Call, *argv: str) -> str:
    """Run a program that changes nothing. Raises Failure."""
    return call.runner.query(*argv).checked(argv[0])


def change(call: Call, *argv: str) -> None:
    call.runner.do(*argv).checked(" ".join(argv))


def has_lvm() -> bool:
    return bool(shutil.which("lvs", path=environment()["PATH"]))


def _rows(call: Call, program: str, columns: str) -> list[list[str]]:
    return [line.strip().split("|") for line in output(call, program, *LISTING, columns).splitlines() if line.strip()]


def _flush_group(call: Call, group: str) -> None:
    """LVM's records may still be in a disk's cache. A volume that exists flushes them with its own writes."""
    for name, _, _, device in _rows(call, "vgs", GROUP_COLUMNS):
        if name == group and os.path.exists(system_path(device)):  # LVM also lists a missing disk
            sync(system_path(device))


def _volumes(call: Call) -> dict[str, Disk]:
    return {
        path: Disk(int(size), int(extent), tags.split(","), thin="sparse" in layout, linear=layout == "linear")
        for path, size, extent, tags, layout in _rows(call, "lvs", VOLUME_COLUMNS)
    }


def _volume(call: Call, path: str) -> Disk:
    if found := _volumes(call).get(path):
        return found
    raise Failure(Exit.UNAVAILABLE, f"{path}: no such logical volume")


def add_volumes(call: Call, node: Node) -> None:
    """Add all logical volumes and volume groups to the facts."""
    if has_lvm():
        node.disks |= _volumes(call)
        for name, extent, free, device in _rows(call, "vgs", GROUP_COLUMNS):
            node.extents[name], node.room[name] = int(extent), int(free)
            node.sectors[name] = max(node.sectors.get(name, 0), kernel.sector_size(device))


def add(node: Node, path: str) -> Disk | None:
    """Add a file or a device to the facts if it exists, and the size of a file's folder."""
    folder = pool_of(path)
    if not _is_device(path) and os.path.isdir(system_path(folder)):
        whole = os.statvfs(system_path(folder))
        node.room[folder] = whole.f_blocks * whole.f_frsize
    if path not in node.disks and os.path.exists(system_path(path)):
        node.disks[path] = Disk(_length(path), fixed=True) if _is_device(path) else Disk(_length(path), tags=[OWN_TAG])
        node.sectors[path] = kernel.sector_size(path)
    return node.disks.get(path)


def _is_device(path: str) -> bool:
    return path.startswith("/dev/")


def _length(path: str) -> int:
    with open(system_path(path), "rb") as stream:
        return stream.seek(0, os.SEEK_END)


def _retag(call: Call, path: str, disk: Disk, *tags: str) -> None:
    """Replace our tags in one change."""
    ours = {tag for tag in disk.tags if tag in (OWN_TAG, NEW_TAG) or tag.startswith(UNZEROED_TAG)}
    options = [f"--deltag={tag}" for tag in sorted(ours - {*tags})]
    options += [f"--addtag={tag}" for tag in tags if tag not in ours]
    if options:
        change(call, "lvchange", *options, path.removeprefix("/dev/"))
    disk.tags = list(tags)


def _add_volume(call: Call, path: str, size: int) -> None:
    _, _, group, name = path.split("/")
    options = ["--yes", "--wipesignatures=y", f"--addtag={NEW_TAG}", f"--size={size}b", f"--name={name}"]
    change(call, "lvcreate", *options, group)


def _zero(call: Call, path: str, disk: Disk, start: int, deadline: float) -> Zeroed:
    """Its tags decide, and not the plan, which may be older than the guest's data."""
    before, kind = disk.unzeroed, NEW_TAG if NEW_TAG in disk.tags else OWN_TAG
    while disk.unzeroed > start:
        until = min(deadline, clock.monotonic() + SAVE_INTERVAL)
        left = zeroing.zero_backwards(call, path, start, disk.unzeroed, until)
        _retag(call, path, disk, kind, f"{UNZEROED_TAG}{left}")
        if clock.monotonic() >= deadline:
            break
    return Zeroed(before - disk.unzeroed, disk.size - max(start, disk.unzeroed), disk.size - start)


def create(call: Call, path: str, size: int, begun: bool, overwritten: int, deadline: float) -> Zeroed:
    """A logical volume gets its final tag last, so that the next run recognises an unfinished one."""
    if not _is_device(path):
        if os.path.lexists(system_path(path)):
            raise Failure(Exit.UNSAFE, f"{path} exists already, and is not a guest's disk")
        with open(os.open(system_path(path), os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as stream:
            stream.truncate(size)
        return Zeroed()
    if not begun:
        _add_volume(call, path, size)
    disk = _volume(call, path)
    zeroed = _zero(call, path, disk, overwritten, deadline)
    if zeroed.done == zeroed.total:
        _retag(call, path, disk, OWN_TAG, *([f"{UNZEROED_TAG}{disk.unzeroed}"] if disk.unzeroed else []))
    return zeroed


def forget_unzeroed(call: Call, path: str) -> None:
    _retag(call, path, _volume(call, path), OWN_TAG)


def prepare_space(call: Call, path: str, size: int, deadline: float) -> Zeroed:
    """Zero what a logical volume lacks of `size`, in a volume of its own."""
    extension, gain = extension_of(path), size - _length(path)
    if gain <= 0:
        return Zeroed()
    found = _volumes(call).get(extension)
    is_ours = found is not None and NEW_TAG in found.tags
    if found and is_ours and found.size >= gain:
        return _zero(call, extension, found, 0, deadline)
    if is_ours:
        remove(call, extension)
    _add_volume(call, extension, gain)
    return _zero(call, extension, _volume(call, extension), 0, deadline)


def enlarge(call: Call, path: str, size: int) -> None:
    if _length(path) >= size:
        return
    if not _is_device(path):
        change(call, "truncate", f"--size={size}", system_path(path))
        return
    extents = [] if _volume(call, path).thin else _free_zeroed_extents(call, path, size)
    change(call, "lvextend", f"--size={size}b", path.removeprefix("/dev/"), *extents)


def _free_zeroed_extents(call: Call, path: str, size: int) -> list[str]:
    """Return their ranges. LVM must not trim them as it frees them: a trimmed block can read as anything."""
    prepare_space(call, path, size, inf)
    name = extension_of(path).removeprefix("/dev/")
    extents = output(call, "lvs", *LISTING, "seg_pe_ranges", name).split()
    if not extents:  # lvextend would take any
        raise Failure(Exit.UNAVAILABLE, f"lvs shows no extents of {name}")
    change(call, "lvremove", "--yes", "--config=devices/issue_discards=0", name)
    return extents


def remove(call: Call, path: str) -> None:
    if _is_device(path):
        change(call, "lvremove", "--yes", path.removeprefix("/dev/"))
        _flush_group(call, path.split("/")[2])
    else:
        change(call, "rm", "--", system_path(path))
        sync(os.path.dirname(system_path(path)))
