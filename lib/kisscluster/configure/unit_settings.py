"""What the administrator has set for a guest's unit, such as CPUQuota= or CPUAffinity=."""

import os
from pathlib import Path

from kisscluster.base.atomic_write import store, sync
from kisscluster.base.cli import Call
from kisscluster.base.state import system_path
from kisscluster.base.systemd import unit
from kisscluster.configure.disks import change

FOLDERS = ("/etc/systemd/system.control", "/etc/systemd/system")  # of `systemctl set-property`, and of `edit`
DISKS = "/dev/drbd/by-res/{}/"  # a limit of I/O names its device


def rename(call: Call, old: str, new: str) -> None:
    """The folder moves last, so an interrupted call can be repeated."""
    for top in map(system_path, FOLDERS):
        folder = Path(top, f"{unit('vm', old)}.d")
        if folder.is_dir():
            for file in filter(Path.is_file, folder.glob("*.conf")):
                before = file.read_bytes()
                after = before.replace(DISKS.format(old).encode(), DISKS.format(new).encode())
                if after != before:
                    store(str(file), after, like=str(file))
            os.rename(folder, f"{top}/{unit('vm', new)}.d")
            sync(top)
            change(call, "systemctl", "daemon-reload")
