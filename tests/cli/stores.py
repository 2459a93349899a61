"""A guest with real backups in any kind of store, and disks to restore it to."""

import json
import os
import random
import shutil
import subprocess
from collections.abc import Callable
from datetime import date, timedelta
from pathlib import Path
from typing import IO

from tests.cli.node import FakeNode
from tests.cli.qemu_guest import HALT, MIB, Guest, HaltedGuest
from tests.lab import container_root

# The server is this machine, and the peer does not answer
SSH = """\
#!/bin/sh
case " $* " in *" nas "*) ;; *) exit 255 ;; esac
for line; do :; done
exec sh -c "$line"
"""
RESTIC = ("restic", "rclone")  # packages for the laboratory; the kind restic13 takes its restic from there
PASSWORD = "test"
# An empty repository whose key takes no time to derive. restic's own keys take half a second for each call.
REPOSITORY = Path(__file__).parents[1] / "samples/restic"
SetClock = Callable[[str], None]


def nights(last: str, count: int, step: int = 1) -> list[str]:
    """Names for web1's backups until that day."""
    return [f"web1_{date.fromisoformat(last) - timedelta(ago * step)}_020000" for ago in reversed(range(count))]


def new_repository(folder: Path) -> None:
    shutil.copytree(REPOSITORY, folder, dirs_exist_ok=True)
    for name in ("data", "index", "locks", "snapshots"):
        (folder / name).mkdir()


class SmallGuest(HaltedGuest):
    """Its disks hold text, noise and zeroes."""

    sizes: tuple[int, ...] = (3 * MIB - 36864, MIB)

    def fill(self, disk: IO[bytes], size: int) -> None:
        text = b"".join(b"%d " % number for number in range(50_000))
        disk.write(HALT + text + random.Random(size).randbytes(size // 3))
        disk.truncate(size)


class Site:
    """A guest and its store. `kind` is the kind of store, and `folder` holds the store's files."""

    def __init__(self, node: FakeNode, kind: str, guest: type[Guest] = SmallGuest) -> None:
        self.node, self.kind, self.folder = node, kind, node.base / "store"
        self.folder.mkdir()
        (node.base / "bin/ssh").write_text(SSH)
        self.store = f"nas:{self.folder}" if kind == "ssh" else str(self.folder)
        if kind.startswith("restic"):
            self.use_restic()
        self.configure(f"backup = {self.store}")
        self.guest = guest(node)
        self.devices: dict[int, Path] = {}

    def use_restic(self) -> None:
        self.store = f"restic:{self.folder}"
        new_repository(self.folder)
        password = self.node.etc / "backup.password"
        password.write_text(f"{PASSWORD}\n")
        password.chmod(0o600)
        if self.kind == "restic13":
            (self.node.base / "bin/restic").symlink_to(container_root.layers(None, RESTIC)[0] / "usr/bin/restic")

    def restic(self, *arguments: str, given: bytes = b"") -> str:
        """Run restic as an administrator would."""
        variables = {"PATH": f"{self.node.base}/bin:{os.defpath}", "RESTIC_PASSWORD": PASSWORD}
        command = ["restic", "--no-cache", "-r", str(self.folder), *arguments]
        return subprocess.run(command, env=variables, input=given, stdout=subprocess.PIPE, check=True).stdout.decode()

    def listed(self) -> list[str]:
        done = self.node.call("kc-restore", "--json")
        assert done.returncode == 0 or self.kind == "folder", done.stderr  # the peer has a folder, too
        return [row["backup"] for row in json.loads(done.stdout)["backups"]]

    def add(self, name: str, archive: bytes = b"nothing") -> None:
        """Add a backup with another date."""
        vm = name.partition("_")[0]
        if self.kind.startswith("restic"):
            tags = ["--host", "kisscluster", "--tag", f"{name},bytes=1"]
            self.restic("backup", *tags, "--stdin", "--stdin-filename", f"{vm}.tar", given=archive)
        elif self.kind == "ssh":
            (self.folder / f"{name}.tar.zst").touch()
        else:
            (self.folder / name).mkdir()
            (self.folder / name / f"{vm}.yml").touch()

    def configure(self, line: str, file: str = "kisscluster.conf") -> None:
        conf = self.node.etc / file
        others = [one for one in conf.read_text().splitlines() if one.split()[:1] != line.split()[:1]]
        conf.write_text("\n".join([line, *others, ""]))

    def back_up(self) -> str:
        """Make a nightly backup, and return the argument for kc-restore."""
        if self.kind == "pipe":
            with (self.folder / "web1.tar").open("wb") as archive, self.node.beating():
                subprocess.run(self.node.argv("kc-backup", "web1", "-"), env=self.node.environment(), stdout=archive,
                               check=True)
            return archive.name
        done = self.node.call("kc-backup", "--nightly", "web1")
        assert done.returncode == 0, done.stderr
        return "web1"

    def back_up_mark(self, byte: int) -> None:
        """The guest writes a byte by which mark() recognises this backup."""
        self.guest.io(0, f"write -P {byte} 2M 64k")
        self.back_up()

    def mark(self) -> int:
        return self.devices[0].read_bytes()[2 * MIB]

    def stop(self) -> None:
        """Stop the guest, and give it devices full of other data."""
        self.close()
        self.node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1"})
        self.node.echo_flags()
        self.reset_devices()

    def reset_devices(self) -> None:
        self.devices = self.node.volumes("web1", dict(enumerate(self.guest.sizes)), 21)

    def restore(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.node.call("kc-restore", "--yes", "--scratch", str(self.node.base), *arguments)

    def is_restored(self, *numbers: int) -> bool:
        wanted = numbers or self.devices
        return all(self.devices[number].read_bytes() == self.guest.disks[number].read_bytes() for number in wanted)

    def is_untouched(self, *numbers: int) -> bool:
        return all(not self.devices[number].read_bytes().replace(b"old ", b"") for number in numbers or self.devices)

    def close(self) -> None:
        self.guest.process.kill()
        self.guest.process.wait()
