"""The logical volumes or files below the guests' disks, and whether a disk can have the wanted size."""

from __future__ import annotations

import os
from functools import cached_property
from typing import Any, NamedTuple

OWN_TAG = "kisscluster"
NEW_TAG = "kisscluster_new"  # the volume's end has not been zeroed yet
LVM_OPTIONS = ["--noheadings", "--nosuffix", "--units=b", "--separator=|"]


class Found(NamedTuple):
    """An existing disk, with sizes in bytes. thin: its space comes from a thin pool, not from the volume group."""

    size: int
    extent: int
    tags: list[str]
    thin: bool = False


def refusal(path: str, found: Found, size: int, known: bool) -> str:
    """Why an existing volume cannot be a guest's disk of that size; empty if it can."""
    if NEW_TAG not in found.tags and OWN_TAG not in found.tags and not known:
        return (f"{path} already exists, and is not a guest's disk. To use it regardless of its content: "
                f"lvchange --addtag {OWN_TAG} {path}")
    if found.size >= size + found.extent:
        return f"{path} has {found.size >> 20} MiB: a disk is never made smaller"
    return ""


def _rows(module: Any, program: str, columns: str) -> list[list[str]]:
    """The rows that an LVM command lists; none if LVM is not installed."""
    if not module.get_bin_path(program):
        return []
    _, output, _ = module.run_command([program, *LVM_OPTIONS, "-o", columns], check_rc=True)
    return [line.strip().split("|") for line in output.splitlines() if line.strip()]


def length(path: str) -> int:
    """Bytes of a file or a block device."""
    with open(path, "rb") as stream:
        return stream.seek(0, os.SEEK_END)


class Room:
    """A node's logical volumes, and the free space that remains in its volume groups during one run."""

    def __init__(self, module: Any) -> None:
        self.module = module

    @cached_property
    def volumes(self) -> dict[str, Found]:
        rows = _rows(self.module, "lvs", "lv_path,lv_size,vg_extent_size,lv_tags,pool_lv")
        return {path: Found(int(size), int(extent), tags.split(","), bool(pool))
                for path, size, extent, tags, pool in rows}

    @cached_property
    def groups(self) -> dict[str, tuple[int, int]]:
        """The extent size and the free space of each volume group, in bytes."""
        rows = _rows(self.module, "vgs", "vg_name,vg_extent_size,vg_free")
        return {name: (int(extent), int(free)) for name, extent, free in rows}

    def is_fixed(self, path: str) -> bool:
        """Is this a device that cannot be enlarged here, such as a partition or a whole disk?"""
        return path.startswith("/dev/") and path not in self.volumes and os.path.exists(path)

    def is_theirs(self, path: str) -> bool:
        """Was this logical volume created by hand?"""
        return path in self.volumes and not {NEW_TAG, OWN_TAG} & {*self.volumes[path].tags}

    def is_thin(self, path: str) -> bool:
        return path.startswith("/dev/") and path in self.volumes and self.volumes[path].thin

    def give_back(self, path: str) -> None:
        """Count a disk's space as free: disks are removed before new ones are created."""
        found = self.volumes.get(path)
        if found and not found.thin:
            group = path.split("/")[2]
            extent, free = self.groups[group]
            self.groups[group] = (extent, free + found.size)

    def wrong(self, path: str, size: int, known: bool) -> str:
        """Why the disk cannot have that size; empty if it can, and then the space is reserved."""
        return self._file(path, size) if not path.startswith("/dev/") else self._volume(path, size, known)

    def _file(self, path: str, size: int) -> str:
        folder = os.path.dirname(path)
        if os.path.exists(path):
            return refusal(path, Found(length(path), 1 << 20, [OWN_TAG]), size, True)
        if not os.path.isdir(folder):
            return f"no directory {folder}"
        whole = os.statvfs(folder)
        room = whole.f_blocks * whole.f_frsize
        return f"{folder} has {room >> 20} MiB in total" if size > room else ""

    def _volume(self, path: str, size: int, known: bool) -> str:
        found = self.volumes.get(path)
        if found and (why := refusal(path, found, size, known)):
            return why
        group = path.split("/")[2]
        if group not in self.groups or path.count("/") != 3:
            return f"no volume group {group}"
        extent, free = self.groups[group]
        more = -(-size // extent) * extent - (found.size if found else 0)
        if more <= 0 or (found and found.thin):
            return ""
        if more > free:
            return f"volume group {group} has {free >> 20} MiB left, but {more >> 20} MiB are needed"
        self.groups[group] = (extent, free - more)
        return ""
