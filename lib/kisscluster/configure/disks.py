"""The disks below DRBD: logical volumes, or plain files in a test setup."""

import os
import shutil

from kisscluster.base.atomic_write import sync
from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import environment
from kisscluster.base.state import system_path
from kisscluster.cluster.observe import kernel
from kisscluster.configure import zeroing
from kisscluster.configure.decide.facts import NEW_TAG, OWN_TAG, Disk, Node, pool_of

CLEARED = 16 << 20  # bytes; covers all of a firmware or TPM volume, which must look unused
LISTING = ("--noheadings", "--nosuffix", "--units=b", "--separator=|", "-o")
GROUP_COLUMNS = "vg_name,vg_extent_size,vg_free,pv_name"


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


def add_volumes(call: Call, node: Node) -> None:
    """Add all logical volumes and volume groups to the facts."""
    if has_lvm():
        for path, size, extent, tags, pool in _rows(call, "lvs", "lv_path,lv_size,vg_extent_size,lv_tags,pool_lv"):
            node.disks[path] = Disk(int(size), int(extent), tags.split(","), thin=bool(pool))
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


def _clear_end(path: str, start: int) -> None:
    """DRBD must not find the meta-data of an earlier disk there. Nothing before `start` is touched."""
    end = _length(path)
    with open(system_path(path), "r+b") as stream:
        stream.write(bytes(end - stream.seek(max(start, end - CLEARED))))
        stream.flush()
        os.fsync(stream.fileno())


def _clear(call: Call, path: str, start: int, deadline: float) -> bool:
    """Return whether everything from `start` on is zeroed.

    The end comes first: the rest can take minutes, and at a reconnect a running DRBD moves its meta-data there.
    """
    end = _length(path)
    last = max(start, end - zeroing.PIECE)
    _clear_end(path, start)
    if zeroing.zero_if_cheap(call, path, last, end, deadline) < end - CLEARED:
        return False
    reached = zeroing.zero_if_cheap(call, path, start, last, deadline)
    sync(system_path(path))
    return reached == last


def create(call: Call, path: str, size: int, begun: bool, deadline: float, must_be_zeroed: bool = False) -> bool:
    """Return whether the disk is zeroed; `deadline` limits the time for that.

    A logical volume gets its final tag last, so that the next run recognises an unfinished one.
    """
    if not _is_device(path):
        if os.path.lexists(system_path(path)):
            raise Failure(Exit.UNSAFE, f"{path} exists already, and is not a guest's disk")
        with open(os.open(system_path(path), os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as stream:
            stream.truncate(size)
        return True
    _, _, group, name = path.split("/")
    if not begun:
        options = ["--yes", "--wipesignatures=y", f"--addtag={NEW_TAG}", f"--size={size}b", f"--name={name}"]
        change(call, "lvcreate", *options, group)
    is_zeroed = _clear(call, path, 0, deadline)
    if must_be_zeroed and not is_zeroed:
        zeroing.write_zeroes(call, path, _length(path))
        is_zeroed = True
    change(call, "lvchange", f"--deltag={NEW_TAG}", f"--addtag={OWN_TAG}", f"{group}/{name}")
    return is_zeroed


def enlarge(call: Call, path: str, size: int, deadline: float) -> bool:
    """Return whether the new space is zeroed."""
    before = _length(path)
    if before < size and _is_device(path):
        change(call, "lvextend", f"--size={size}b", path.removeprefix("/dev/"))
        return _clear(call, path, before, deadline)
    if before < size:
        change(call, "truncate", f"--size={size}", system_path(path))
    return True


def remove(call: Call, path: str) -> None:
    if _is_device(path):
        change(call, "lvremove", "--yes", path.removeprefix("/dev/"))
        _flush_group(call, path.split("/")[2])
    else:
        change(call, "rm", "--", system_path(path))
        sync(os.path.dirname(system_path(path)))
