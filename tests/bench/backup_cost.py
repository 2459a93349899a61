"""Fourteen nights of backups to restic: their space, time and memory.

The guest is a real QEMU. Its disk is an ext4 with files of this machine, and gains 1 % of its size in files each night.
"""

from __future__ import annotations

import hashlib
import os
import re
import select
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import IO, NamedTuple

from tests.bench.processor_time import process_seconds
from tests.cli.node import FakeNode
from tests.cli.qemu_guest import HALT, MIB, Guest
from tests.cli.stores import PASSWORD, Site

GIB = 1 << 30
NIGHTS = 14
FILLED = 0.6  # of the disk, before the first night


class Usage(NamedTuple):
    elapsed: float  # seconds
    seconds: float  # of a processor, with all children
    memory: float  # MiB at the peak, without children


class Nights(NamedTuple):
    first_room: int
    room: int
    exact: int  # restores
    backup: Usage
    restore: Usage


def real_files() -> Iterator[Path]:
    for top in ("/usr/bin", "/usr/lib", "/usr/share"):
        for folder, folders, names in os.walk(top):
            folders.sort()
            paths = (Path(folder, name) for name in sorted(names) if re.fullmatch(r"[\w.+-]+", name))
            yield from (path for path in paths if not path.is_symlink() and 0 < path.stat().st_size < 4 * MIB)


def take(files: Iterator[Path], size: float) -> Iterator[Path]:
    while size > 0:
        file = next(files)
        size -= file.stat().st_size
        yield file


class Ext4(Guest):
    sizes, copies = (GIB,), 1  # of the file system, one after the other

    def fill(self, disk: IO[bytes], size: int) -> None:
        self.files, root = real_files(), self.node.base / "files"
        for file in take(self.files, FILLED * GIB):
            copy = root / file.relative_to("/")
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, copy)
        subprocess.run(["/sbin/mke2fs", "-qFt", "ext4", "-d", root, disk.name, f"{GIB >> 10}k"], check=True)
        shutil.rmtree(root)
        disk.write(HALT)
        disk.truncate(size)
        disk.flush()
        with open(disk.name, "r+b", buffering=0) as whole:  # QEMU would skip holes, but DRBD's devices have none
            for at in range(0, self.copies * GIB, MIB):
                os.pwrite(whole.fileno(), os.pread(whole.fileno(), MIB, at % GIB), at)

    def uncache(self) -> None:
        """Terabytes do not fit into the page cache, and QEMU never uses it."""
        with self.disks[0].open("rb") as disk:
            os.fsync(disk.fileno())
            os.posix_fadvise(disk.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def add_files(self, night: int) -> None:
        lines = [f"write {file} {number}" for number, file in enumerate(take(self.files, self.copies * GIB / 100))]
        script = "\n".join([f"mkdir night{night}", f"cd night{night}", *lines])
        subprocess.run(["/sbin/debugfs", "-wf-", self.disks[0]], input=script.encode(), capture_output=True, check=True)

    def seconds(self) -> float:
        return process_seconds(self.process.pid)


class Fourfold(Ext4):
    """restic has to cut and hash each copy, just like any other data that has not changed."""

    sizes, copies = (4 * GIB,), 4


class Large(Ext4):
    """A hole follows the file system."""

    sizes = (10 * GIB,)


@contextmanager
def new_site(guest: type[Ext4]) -> Iterator[tuple[Site, Ext4]]:
    with TemporaryDirectory(dir="/var/tmp") as base, closing(Site(FakeNode(Path(base)), "restic", guest)) as site:
        shutil.rmtree(site.folder)
        site.restic("init")  # with a key of the usual cost
        assert isinstance(site.guest, Ext4)
        yield site, site.guest


def usage(command: list[str], variables: dict[str, str], source: IO[bytes] | None = None) -> Usage:
    peak, begun = 0, time.monotonic()
    with subprocess.Popen(command, env=variables, stdin=source, stdout=subprocess.DEVNULL) as process:
        handle = os.pidfd_open(process.pid)
        while not select.select([handle], [], [], 0.05)[0]:
            with suppress(IndexError):
                peak = int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[0])
        elapsed, ended = time.monotonic() - begun, os.wait4(process.pid, 0)
        os.close(handle)
    assert ended[1] == 0, command
    return Usage(elapsed, ended[2].ru_utime + ended[2].ru_stime, peak / 1024)


def run_command(site: Site, *command: str) -> Usage:
    with site.node.beating():
        return usage(site.node.argv(*command), site.node.environment())


def back_up(site: Site, guest: Ext4) -> Usage:
    """Includes what the guest's QEMU needs to read and send the disk."""
    guest.uncache()
    before, used = guest.seconds(), run_command(site, "kc-backup", "--nightly", "-q", "web1")
    return used._replace(seconds=used.seconds + guest.seconds() - before)


def restic_alone(site: Site, guest: Ext4) -> Usage:
    """`restic backup --stdin < DISK`, on a copy of the repository."""
    copy = site.node.base / "copy"
    subprocess.run(["cp", "-al", site.folder, copy], check=True)
    variables = {"PATH": os.defpath, "RESTIC_PASSWORD": PASSWORD, "RESTIC_CACHE_DIR": f"{site.node.base}/cache"}
    guest.uncache()
    with guest.disks[0].open("rb") as disk:
        used = usage(["restic", "-r", str(copy), "backup", "--quiet", "--stdin"], variables, disk)
    shutil.rmtree(copy)
    return used


def medians(runs: list[Usage]) -> Usage:
    return Usage(*map(median, zip(*runs, strict=True)))


def room(site: Site) -> int:
    return sum(path.stat().st_size for path in site.folder.rglob("*") if path.is_file())


def digest(file: Path) -> str:
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


def times(kind: type[Ext4], count: int) -> tuple[Usage, Usage, Usage]:
    """Return the first night, a later one, and restic alone for that. The two take turns, so a load slows both."""
    with new_site(kind) as (site, guest):
        first, later, alone = back_up(site, guest), list[Usage](), list[Usage]()
        for night in range(count):
            guest.add_files(night)
            alone.append(restic_alone(site, guest))
            later.append(back_up(site, guest))
        return first, medians(later), medians(alone)


def nights() -> Nights:
    with new_site(Ext4) as (site, guest):
        backup, first_room, digests = back_up(site, guest), room(site), [digest(guest.disks[0])]
        for night in range(1, NIGHTS):
            guest.add_files(night)
            digests.append(digest(guest.disks[0]))
            backup = back_up(site, guest)
        site.stop()
        exact = 0
        for name, wanted in zip(site.listed(), digests, strict=True):
            restore = run_command(site, "kc-restore", "-q", "--yes", name)
            exact += digest(site.devices[0]) == wanted
        assert len(set(digests)) == NIGHTS
        return Nights(first_room, room(site), exact, backup, restore)


def large() -> Usage:
    with new_site(Large) as (site, guest):
        return back_up(site, guest)
