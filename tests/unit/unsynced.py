"""What a power loss could undo below some folders, if only fsync(2) makes anything last."""

import os
from pathlib import Path


def _content(path: Path) -> object:
    if path.is_dir():
        return {entry.name: entry.inode() for entry in os.scandir(path)}
    return path.read_bytes()


class Unsynced:
    """All that exists at first counts as synced. Put `fsync` in the place of os.fsync."""

    def __init__(self, *folders: Path) -> None:
        self.folders = folders
        self.stable = {path.stat().st_ino: _content(path) for path in self._paths()}

    def _paths(self) -> list[Path]:
        return [path for folder in self.folders for path in (folder, *folder.rglob("*"))]

    def fsync(self, fd: int) -> None:
        self.stable[os.fstat(fd).st_ino] = _content(Path(f"/proc/self/fd/{fd}"))

    def at_risk(self) -> list[str]:
        return [str(path) for path in self._paths() if self.stable.get(path.stat().st_ino) != _content(path)]
