"""The node's USB devices that a guest's `extra` passes through. QEMU usually starts without them, silently."""

import grp
import os
import pwd
import shlex
import stat
from collections.abc import Iterator
from contextlib import suppress
from glob import glob

from kisscluster.base.config import Vm
from kisscluster.base.config_text import contents
from kisscluster.base.finding import Finding, finding
from kisscluster.base.state import system_path
from kisscluster.hypervisor import qemu

DEVICES, FACTS = "/dev/bus/usb", "/sys/bus/usb/devices"
NUMBERS = {"vendorid": ("idVendor", 16), "productid": ("idProduct", 16), "hostbus": ("busnum", 10)}
NUMBERS |= {"hostaddr": ("devnum", 10)}  # QEMU's property: its file in sysfs, and that file's base
SELECTORS = (*NUMBERS, "hostport", "hostdevice")


def refusal(vm: Vm, fatal: bool = False) -> Finding:
    """Why the guest would run here without one of its USB devices, or (`fatal`) would not start."""
    for wanted in _wanted(vm.extra):
        is_opened_at_start = "hostdevice" in wanted or wanted.keys() == {"hostbus", "hostaddr"}
        if is_opened_at_start != fatal:
            continue
        files = _files(wanted)
        if not files:
            return finding("usb:absent", device=",".join(f"{key}={value}" for key, value in wanted.items()))
        if not any(_may_open(vm, file) for file in files):
            return finding("usb:denied", path=files[0])
    return Finding()


def _wanted(extra: str) -> Iterator[dict[str, str]]:
    """The properties that select each device."""
    for word in shlex.split(extra):
        parts = word.split(",")
        if {"usb-host", "driver=usb-host"} & set(parts):
            pairs = (part.partition("=") for part in parts)
            yield {key: value for key, _, value in pairs if key in SELECTORS}


def _files(wanted: dict[str, str]) -> list[str]:
    """The device files of all devices that match."""
    if "hostdevice" in wanted:
        return [wanted["hostdevice"]] if os.path.exists(system_path(wanted["hostdevice"])) else []
    out = []
    for folder in sorted(glob(f"{system_path(FACTS)}/*")):
        with suppress(OSError, ValueError):  # an interface of a device, or a device that was just unplugged
            found = {key: int(contents(f"{folder}/{file}"), base) for key, (file, base) in NUMBERS.items()}
            same = all(_number(wanted.get(key, "0")) in (0, value) for key, value in found.items())
            if same and wanted.get("hostport") in (None, contents(f"{folder}/devpath").decode().strip()):
                out.append(f"{DEVICES}/{found['hostbus']:03}/{found['hostaddr']:03}")
    return out


def _number(text: str) -> int:
    """QEMU reads numbers as C does, so 0529 is not hexadecimal. 0 matches every device."""
    if text.lower().startswith("0x"):
        return int(text, 16)
    return int(text, 8 if text.startswith("0") else 10)


def _may_open(vm: Vm, file: str) -> bool:
    """QEMU's user is in the group kvm, and needs to read and write."""
    try:
        found = os.stat(system_path(file))
    except OSError:
        return False
    owner, bits = qemu.user(vm), stat.S_IROTH | stat.S_IWOTH
    with suppress(KeyError):
        if found.st_gid == grp.getgrnam("kvm").gr_gid:
            bits = stat.S_IRGRP | stat.S_IWGRP
    with suppress(KeyError):
        uid = int(owner) if owner.isdecimal() else pwd.getpwnam(owner).pw_uid
        if found.st_uid == uid:
            bits = stat.S_IRUSR | stat.S_IWUSR
    return found.st_mode & bits == bits
