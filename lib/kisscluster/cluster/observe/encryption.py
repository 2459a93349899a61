"""Whether this node's guests lie on dm-crypt, and where their data could reach a disk that does not.

It reads only the kernel's and udev's lists, so it waits for no disk.
"""

import os
import re

from kisscluster.base.finding import Finding, finding
from kisscluster.base.state import State, system_path
from kisscluster.cluster.observe.kernel import devices_below, text_of

CRYPT = r"CRYPT-(?!INTEGRITY|VERITY|SUBDEV)"  # the UUID that cryptsetup gives a mapping; those three do not encrypt
VOLUME = "kc_scratch"  # the logical volume of docs/encryption.md


def _block() -> State:
    return State(system_path("/sys/class/block"))


def _is_encrypted(device: str) -> bool:
    if re.match(CRYPT, text_of(_block().path(f"{device}/dm/uuid"))):
        return True
    below = devices_below(device)
    return bool(below) and all(map(_is_encrypted, below))


def _is_encrypted_path(path: str) -> bool:
    """`path`: such as /dev/vg0/web1. A file server or a pool of ZFS has none, and counts as unencrypted."""
    return path.startswith("/dev/") and _is_encrypted(os.path.basename(os.path.realpath(system_path(path))))


def _rows(file: str) -> list[list[str]]:
    """The fields of a table in /proc, where a space is written as \\040."""
    lines = text_of(system_path(file)).splitlines()
    return [[word.replace("\\040", " ") for word in line.split()] for line in lines]


def _mount_of(path: str) -> tuple[str, str]:
    """The source and the type of the file system that holds it."""
    real = os.path.realpath(path)
    above = [row for row in _rows("/proc/mounts") if f"{real}/".startswith(f"{row[1].rstrip('/')}/")]
    source, _, kind, *_ = max(reversed(above), key=lambda row: len(row[1]), default=["", "", ""])
    return source, kind


def plain_swap() -> list[str]:
    """The swap areas in use that are neither encrypted nor in memory."""
    areas = [(path, kind) for path, kind, *_ in _rows("/proc/swaps")[1:] if not path.startswith("/dev/zram")]
    return [path for path, kind in areas if not _is_encrypted_path(_mount_of(path)[0] if kind == "file" else path)]


def is_protected(folder: str) -> bool:
    """Nothing that is written there reaches a disk unencrypted."""
    source, kind = _mount_of(folder)
    return not plain_swap() if kind == "tmpfs" else _is_encrypted_path(source)


def _attached_disks() -> list[str]:
    return [disk for device in _block().names(".") if device.startswith("drbd") for disk in devices_below(device)]


def has_encrypted_guests() -> bool:
    """A new or locked node has no guest's disk attached, but can unpack a backup.

    There, a LUKS disk counts unless it shows a file system, as a disk for backups does.
    """
    if disks := _attached_disks():
        return any(map(_is_encrypted, disks))
    udev = State(system_path("/run/udev/data"))
    devices = [text_of(udev.path(name)) for name in udev.names(".") if name.startswith("b")]
    luks = sum("E:ID_FS_TYPE=crypto_LUKS\n" in one for one in devices)
    return luks > sum("E:DM_UUID=CRYPT-LUKS" in one and "E:ID_FS_USAGE=filesystem\n" in one for one in devices)


def _volume_group(device: str) -> str:
    """LVM names a device GROUP-VOLUME, and doubles each hyphen within these. Without LVM, return the manual's name."""
    found = re.match(r"((?:[^-]|--)+)-(?!-)", text_of(_block().path(f"{device}/dm/name")))
    return found[1].replace("--", "-") if found else "vg0"


def find_leaks(scratch: str) -> dict[str, Finding]:
    """By topic. A locked node reports none: it has an alarm for its disks, and cannot mount the folder yet."""
    disk = next(filter(_is_encrypted, _attached_disks()), None)
    if disk is None:
        return {}
    out = {}
    if areas := plain_swap():
        out["swap"] = finding("swap:plain", areas[0])
    if not is_protected(scratch):
        group = _volume_group(disk)
        if _is_encrypted_path(f"/dev/{group}/{VOLUME}"):
            out["scratch"] = finding("scratch:unmounted", scratch)
        else:
            out["scratch"] = finding("scratch:plain", group)
    return out
