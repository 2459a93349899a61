"""The targets of a backup: a folder with an image for each disk, or a tar archive on a pipe."""

import hashlib
import os
import re
import shutil
import tarfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import IO, NamedTuple

from kisscluster.backup.store import checksums, untrusted, write_image
from kisscluster.backup.store.disk_image import Image, Progress, options
from kisscluster.backup.store.names import DATE, new_name
from kisscluster.backup.store.nbd_to_pipe import PipeServer
from kisscluster.backup.store.untrusted import BadFile, Directory, is_at, remove
from kisscluster.base import clock, pipes
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Running, environment, run
from kisscluster.base.state import State, errors_name_file
from kisscluster.hypervisor.block_filters import Disk
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES
from kisscluster.images.api import QCOW2

OPEN_TIMEOUT = 60.0  # seconds for a server to open its image
# The umask lets the guest's QEMU connect; the socket's folder keeps others out. The server exits when we do.
SERVE = 'umask 0; exec setpriv --pdeathsig TERM "$@"'
LAST_STEP = 0.02  # seconds in which QEMU ends a job that has sent everything
CLUSTER = 1 << 16  # bytes; qemu-nbd serves whole clusters
DEFAULTS = "_defaults.yml"  # the pair's defaults; not a valid guest name
PAIR_FILES = "files.tar.gz"  # in a saved pair
SMALL = {extra.file: volume for volume, extra in EXTRA_VOLUMES.items()}


def image(disk: Disk, target: "Target") -> str:
    return f"disk{disk.number}.{target.ending}"


class Receiver(NamedTuple):
    """`wait`: sleep for that many seconds, or less if the disk has arrived. `finish`: call it after the copy; it raises
    Failure if data is missing.
    """

    wait: Callable[[float], None]
    finish: Callable[[Progress], None]


class Folder:
    """A backup folder, which gets its final name only when it is complete. `made`: the location to print."""

    ending, has_checksums = "qcow2", True
    was_locked = False
    label = ""

    def __init__(self, where: str, vm: str) -> None:
        if not os.path.isdir(where):
            raise Failure(Exit.USAGE, f"{where}: expected an existing folder, or - for stdout")
        self.where, self.vm = os.path.abspath(where), vm
        name = self.name = new_name(vm)
        self.place, self.part = f"{self.where}/{name}", f"{self.where}/.{name}.part"
        self.made = self.place
        self.files: dict[str, IO[bytes]] = {}
        self.sums: dict[str, str] = {}
        self.opened = ExitStack()

    def make(self) -> None:
        for other in os.listdir(self.where):
            if re.fullmatch(rf"\.{re.escape(self.vm)}_{DATE}\.part", other):
                remove(f"{self.where}/{other}")
        os.mkdir(self.part, 0o700)
        self.folder = self.opened.enter_context(closing(Directory(self.part)))

    def begin(self, size: int) -> None: ...

    def commands(self, disk: Disk, path: str) -> list[list[str]]:
        """The commands that create an empty image in memory, and serve the image in the store."""
        layers = f"driver=raw,size={disk.size},file.driver=compress,{options(QCOW2, 'file.file.')}"
        # cache=unsafe: we sync the file once, at the end
        serve = ["--persistent", "--shared=2", "--cache=unsafe", "--discard=unmap", "--detect-zeroes=unmap"]
        rounded = -(-disk.size // CLUSTER) * CLUSTER
        return [
            ["qemu-img", "create", "-qf", QCOW2, "-o", "compression_type=zstd", "/dev/stdin", str(rounded)],
            ["qemu-nbd", f"--socket={path}", "--export-name=disk", *serve, "--image-opts", layers],
        ]

    @contextmanager
    def receive(self, disk: Disk, path: str) -> Iterator[Receiver]:
        """Listen for one disk."""
        make, serve = self.commands(disk, path)
        name = image(disk, self)
        self.put(name, _made_by(make))
        made = Image(self.files[name], f"{self.part}/{name}", QCOW2)
        with made.running(["sh", "-c", SERVE, "sh", *serve], writes=True) as server:
            # The guest's QEMU could answer in the server's place, so root must not parse a format
            until_open(server, ["qemu-img", "info", "-fraw", f"nbd+unix:///disk?socket={path}"], "qemu-nbd")

            def finish(progress: Progress) -> None:
                server.end()
                if not server.ended(untrusted.STALL_TIMEOUT) or server.result().status:
                    raise Failure(Exit.UNAVAILABLE, f"qemu-nbd: {server.result().message or 'it does not exit'}")
                made.finish(disk.size)
                with errors_name_file(made.name):
                    self.sums[name] = checksums.of_file(made.file, progress)

            yield Receiver(clock.sleep, finish)

    def put(self, name: str, data: bytes) -> None:
        file = self.files[name] = self.opened.enter_context(self.folder.create(name))
        with errors_name_file(self.part):
            write_image.write(file.fileno(), data, 0)
            os.fsync(file.fileno())
        self.sums[name] = checksums.of_bytes(data)

    def finish(self) -> None:
        self.put(checksums.FILE, checksums.render(self.sums))
        if not is_at(self.folder.fd, self.part):
            raise BadFile(f"{self.part}: found another file in its place")
        if changed := [name for name, file in self.files.items() if not is_at(file.fileno(), f"{self.part}/{name}")]:
            raise BadFile(f"{self.part}/{changed[0]}: found another file in its place")
        os.fsync(self.folder.fd)
        os.rename(self.part, self.place)
        State.sync(self.where)

    def undo(self) -> None:
        self.opened.close()
        with suppress(OSError):
            remove(self.part)


def until_open(server: Running, ask: list[str], whose: str) -> None:
    """Retry `ask` until the server has opened its image; it listens earlier. `whose`: the prefix of an error."""
    end = clock.monotonic() + OPEN_TIMEOUT
    while (asked := run(ask, OPEN_TIMEOUT)).status:
        if server.ended(0.1) or clock.monotonic() > end:
            message = server.result().message if server.ended(0) else asked.message
            raise Failure(Exit.UNAVAILABLE, f"{whose}: {message}")


def _made_by(command: list[str]) -> bytes:
    """Run a command that writes to its stdin, and return what it wrote."""
    if not shutil.which(command[0], path=environment()["PATH"]):
        raise Failure(Exit.UNAVAILABLE, f"{command[0]} is not installed: apt install qemu-utils")
    with open(os.memfd_create("image"), "r+b") as file, Running(command, source=file.fileno()) as program:
        if not program.ended(OPEN_TIMEOUT) or program.status:
            why = program.result().message if program.status else "it hangs"
            raise Failure(Exit.UNAVAILABLE, f"{command[0]}: {why}")
        return file.read()


class Pipe:
    ending, has_checksums, place = "raw", True, ""
    out, made, where = 1, "", ""
    label = ""  # set it before begin()
    was_locked = False  # it has failed only because another program had locked the store

    def __init__(self, vm: str) -> None:
        if self.out == 1 and os.isatty(1):
            raise Failure(Exit.USAGE, "-: expected a pipe or a file as stdout, not a terminal")
        self.name = new_name(vm)
        self.sums: dict[str, str] = {}

    def make(self) -> None: ...

    def begin(self, size: int) -> None:
        """Called before the guest is frozen. `size`: bytes of all disks."""

    def commands(self, disk: Disk, path: str) -> list[list[str]]:
        return []

    def write(self, data: bytes) -> None:
        pipes.write(self.out, data, untrusted.STALL_TIMEOUT)

    def explain(self, why: str) -> str:
        return f"stdout: {why}"

    def _head(self, name: str, size: int) -> None:
        about = tarfile.TarInfo(f"{self.name}/{name}")
        about.size, about.mode, about.mtime = size, 0o600, int(clock.wall())
        self.write(about.tobuf(tarfile.GNU_FORMAT))

    @contextmanager
    def receive(self, disk: Disk, path: str) -> Iterator[Receiver]:
        self._head(image(disk, self), disk.size)
        digest = hashlib.sha256()
        server = PipeServer(path, disk.size, self.out, digest.update if self.has_checksums else None)
        server.start()

        def wait(seconds: float) -> None:
            server.complete.wait(seconds)
            clock.sleep(LAST_STEP)

        def finish(_: Progress) -> None:
            if server.missing:
                raise Failure(Exit.UNAVAILABLE, self.explain(server.error or "the disk was not written completely"))
            self.write(bytes(-disk.size % tarfile.BLOCKSIZE))
            self.sums[image(disk, self)] = digest.hexdigest()

        try:
            yield Receiver(wait, finish)
        except Failure as failure:
            raise Failure(failure.status, self.explain(server.error) if server.error else str(failure)) from None
        finally:
            server.listener.close()

    def put(self, name: str, data: bytes) -> None:
        self._head(name, len(data))
        self.write(data + bytes(-len(data) % tarfile.BLOCKSIZE))
        self.sums[name] = checksums.of_bytes(data)

    def finish(self) -> None:
        if self.has_checksums:
            self.put(checksums.FILE, checksums.render(self.sums))
        self.write(bytes(2 * tarfile.BLOCKSIZE))

    def undo(self) -> None:
        """Nothing to do: the reader sees a truncated archive."""


Target = Folder | Pipe
