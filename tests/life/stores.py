"""A store on a file server, as its administrator sees it: with ls or restic, and without the product."""

from __future__ import annotations

import json
import os
import re
import subprocess
from pathlib import Path

from tests.cli.stores import PASSWORD, new_repository

DATED = re.compile(r"(\w[\w.-]*?)_\d{4}-\d\d-\d\d_\d{6}")
# how the user spells the path below /srv
PATHS = {"folder": "nas", "second-folder": "usb/", "double-slash": "/share", "umlaut": "Zürich",
         "restic": "vault", "restic-umlaut": "Büro"}


def system(*argv: str | Path) -> None:
    subprocess.run(argv, check=True)


class Store:
    """Both nodes mount it. `server` has its files even while they do not."""

    def __init__(self, base: Path, kind: str) -> None:
        self.line = f"{base}/srv/{PATHS[kind]}"
        self.point, self.server = Path(self.line), base / "servers" / kind
        for folder in (self.point, self.server):
            folder.mkdir(parents=True)
        system("mount", "-t", "tmpfs", "-o", "size=96M,mode=755", kind, self.server)
        self.repair()

    def backups(self) -> dict[str, str]:
        """Their names, by a key that stays the same when they are protected."""
        return {str(entry.inode()): entry.name for entry in os.scandir(self.server) if DATED.match(entry.name)}

    def protect(self, name: str) -> None:
        (self.server / name).rename(self.server / f"{name}.before-upgrade")

    def fill(self) -> None:
        space = os.statvfs(self.server)
        with (self.server / "films").open("wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, space.f_bavail * space.f_frsize)

    def unmount(self) -> None:
        system("umount", "--lazy", self.point)

    def on_system_disk(self) -> list[str]:
        return [] if self.point.is_mount() else os.listdir(self.point)

    def repair(self) -> None:
        (self.server / "films").unlink(missing_ok=True)
        if not self.point.is_mount():
            system("mount", "--bind", self.server, self.point)


class Repository(Store):
    def __init__(self, base: Path, kind: str) -> None:
        super().__init__(base, kind)
        new_repository(self.server)
        self.line = f"restic:{self.line}"
        self.files: list[str] = []
        self.found: dict[str, str] = {}

    def _restic(self, *words: str) -> bytes:
        variables = {"PATH": os.defpath, "RESTIC_PASSWORD": PASSWORD}
        return subprocess.check_output(["restic", "--no-cache", "--no-lock", "-r", self.server, *words], env=variables)

    def backups(self) -> dict[str, str]:
        if (files := sorted(os.listdir(self.server / "snapshots"))) != self.files:
            self.files = files
            self.found = {one.get("original", one["id"]): f"{tag}.{one['short_id']}"
                          for one in json.loads(self._restic("snapshots", "--json"))
                          for tag in one.get("tags", ()) if DATED.fullmatch(tag)}
        return self.found

    def protect(self, name: str) -> None:
        self._restic("tag", "--add", "keep", name[-8:])
