"""What the administrator has set for a guest's unit, such as CPUQuota= or CPUAffinity=."""

from pathlib import Path

from kisscluster.base.atomic_write import store, sync
from kisscluster.base.cli import Call
from kisscluster.base.state import system_path
from kisscluster.base.systemd import unit
from kisscluster.configure.disks import change

FOLDERS = ("/etc/systemd/system.control", "/etc/systemd/system")  # of `systemctl set-property`, and of `edit`
DISKS = "/dev/drbd/by-res/{}/"  # a limit of I/O names its device


def rename(call: Call, old: str, new: str) -> None:
    """The files move one by one, because an earlier guest may have left the new folder. A call can be repeated."""
    for top in map(system_path, FOLDERS):
        folder, target = (Path(top, f"{unit('vm', name)}.d") for name in (old, new))
        if folder.is_symlink():  # its files may serve other guests, too
            folder.replace(target)
        elif folder.is_dir():
            for file in filter(Path.is_file, folder.glob("*.conf")):
                before = file.read_bytes()
                after = before.replace(DISKS.format(old).encode(), DISKS.format(new).encode())
                if after != before:
                    store(str(file), after, like=str(file))
            target.mkdir(exist_ok=True)
            for file in list(folder.iterdir()):
                file.replace(target / file.name)
            sync(str(target))
            folder.rmdir()
        else:
            continue
        sync(top)
        change(call, "systemctl", "daemon-reload")
