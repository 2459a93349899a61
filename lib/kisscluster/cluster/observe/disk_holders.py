"""What else has a guest's disk open. DRBD refuses to demote such a disk, so the guest could not run on the peer."""

import os
from collections.abc import Iterator
from contextlib import suppress

from kisscluster.base.state import as_value, system_path
from kisscluster.cluster.observe import kernel

# Beginnings of process names. QEMU (kc-VM), swtpm and our commands end with the guest; udev only takes a look.
HARMLESS = ("kc-", "swtpm", "(udev-worker)", "systemd-udevd")


def refusal(name: str) -> str:
    """The reason that names the first holder, or "". Only root sees all processes. It touches no disk."""
    devices = {os.path.realpath(volume) for volume in kernel.volumes(name)}
    holder = next(_in_kernel(devices), "") or next(_processes(devices), "")
    return as_value(f"its disk is held open by {holder}") if holder else ""


def _names(folder: str) -> list[str]:
    try:
        return os.listdir(folder)
    except OSError:
        return []


def _in_kernel(devices: set[str]) -> Iterator[str]:
    block = system_path("/sys/class/block")
    for device in devices:
        for holder in _names(f"{block}/{os.path.basename(device)}/holders"):
            yield f"the device {kernel.text_of(f'{block}/{holder}/dm/name').strip() or holder}"
    for loop in _names(block):
        if loop.startswith("loop") and kernel.text_of(f"{block}/{loop}/loop/backing_file").strip() in devices:
            yield f"the device {loop}"
    for line in kernel.text_of(system_path("/proc/mounts")).splitlines():
        source, _, rest = line.partition(" ")
        if source in devices:
            yield f"the mount {rest.partition(' ')[0]}"


def _processes(devices: set[str]) -> Iterator[str]:
    for pid in filter(str.isdecimal, _names("/proc")):
        program = kernel.text_of(f"/proc/{pid}/comm").strip()
        for number in [] if program.startswith(HARMLESS) else _names(f"/proc/{pid}/fd"):
            with suppress(OSError):
                if os.readlink(f"/proc/{pid}/fd/{number}") in devices:
                    yield f"{program} (process {pid})"
