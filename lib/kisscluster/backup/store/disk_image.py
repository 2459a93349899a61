"""A disk image in the store, as QEMU's tools get it: never by its name.

A qcow2 header can refer to other files, and can be rewritten at any moment. So the tools read the image over NBD, and
get the header that was checked from our memory.
"""

import errno
import os
import re
import socket
import struct
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import IO

from kisscluster.backup.store import nbd, write_image
from kisscluster.backup.store.untrusted import BadFile
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import WITH_US, Running
from kisscluster.images.api import DAMAGED_BACKUP, FEW_WAITS, QCOW2, RAW, SECTOR, Content, backup_refusal, read_layout

HEADER, SIZE_AT = 104, 24  # the bytes of a qcow2 header that can refer to other files; the offset of the disk's size
CHECK_MEMORY = 4 << 30  # address space for qemu-img check, which counts every cluster
ENDLESS = 1 << 60  # export size of a file that is being written
POLL_INTERVAL, CHECK_TIMEOUT = 0.2, 3600.0
LEAKS, NOT_FOUND = 3, 127  # exit statuses
PERCENT = re.compile(r"\s*\(([\d.]+)/100%\)\s*")
Progress = Callable[[int], object]  # called with the number of bytes done


def options(kind: str, prefix: str = "") -> str:
    """Build --image-opts for a program that Image.running() starts."""
    below = ["driver=nbd", "server.type=fd", "server.str=0"]
    if kind == RAW:
        below = ["driver=file", "filename=/dev/stdin", "locking=off"]
    return ",".join(prefix + option for option in (f"driver={kind}", *(f"file.{option}" for option in below)))


class Image:
    """An open image; `size`: bytes of its disk. Raises BadFile if the image refers to another file."""

    def __init__(self, file: IO[bytes], name: str, kind: str) -> None:
        self.file, self.name, self.format = file, name, kind
        self.size = self.length = os.fstat(file.fileno()).st_size
        self.header = bytearray()
        self.failed: OSError | None = None  # the first failed write: qemu-nbd does not report every one
        if kind == QCOW2:
            self.header = bytearray(os.pread(file.fileno(), HEADER, 0).ljust(HEADER, b"\0"))
            self.size = self._checked_size(tables=False)

    def _checked_size(self, tables: bool) -> int:
        content = Content(self.file.fileno(), bytes(self.header))
        layout = read_layout(content, QCOW2, tables)
        if why := backup_refusal(layout, content.length):
            raise BadFile(f"{self.name}: {why}")
        return layout.size

    @contextmanager
    def running(self, command: list[str], out: int | None = None, writes: bool = False) -> Iterator[Running]:
        if self.format == RAW:
            program = Running(command, out=out, errors=out, source=self.file.fileno())
        else:
            ours, theirs = socket.socketpair()
            given = ours, os.dup(self.file.fileno()), writes
            threading.Thread(target=self._serve, args=given, daemon=True).start()
            with theirs:
                program = Running(command, out=out, errors=out, source=theirs.fileno())
        with program:
            yield program

    def _serve(self, client: socket.socket, fd: int, writes: bool) -> None:
        with client, suppress(OSError):
            # round up: QEMU would wait forever for the rest of a partial sector
            nbd.handshake(client, lambda _: ENDLESS if writes else -(-self.length // SECTOR) * SECTOR)
            while request := nbd.read_request(client):
                data = nbd.receive(client, request.length) if request.kind == nbd.WRITE else bytearray()
                try:
                    read = self._do(fd, request, data, writes)
                except OSError as error:  # NBD has only a few error codes
                    self.failed = self.failed or error
                    full = error.errno in (errno.ENOSPC, errno.EDQUOT)
                    nbd.reply(client, request, errno.ENOSPC if full else errno.EIO)
                else:
                    nbd.reply(client, request, 0, read)
        os.close(fd)

    def _do(self, fd: int, request: nbd.Request, data: bytearray, writes: bool) -> bytes:
        at, end = request.offset, request.offset + request.length
        if request.kind == nbd.READ:
            own = self.header[at:end]
            return (bytes(own) + os.pread(fd, request.length - len(own), at + len(own))).ljust(request.length, b"\0")
        if request.kind == nbd.FLUSH:
            return b""  # the file is synced once, at the end
        if not writes or request.kind not in (nbd.WRITE, nbd.ZEROES):
            raise OSError(errno.EINVAL, "not offered")
        inside = len(self.header[at:end])
        self.header[at : at + inside] = data[:inside].ljust(inside, b"\0")
        if request.kind == nbd.WRITE:
            write_image.write(fd, bytes(data), at)
        else:
            write_image.zero_range(fd, at, end)
        return b""

    def finish(self, size: int) -> None:
        """Set the exact size, which was rounded up to a cluster, and check the image as a restore will."""
        if self.failed:
            raise OSError(self.failed.errno, self.failed.strerror, self.name)
        struct.pack_into(">Q", self.header, SIZE_AT, size)
        write_image.write(self.file.fileno(), bytes(self.header), 0)
        os.fsync(self.file.fileno())
        Image(self.file, self.name, self.format).check()

    def check(self) -> None:
        """Raise BadFile if the image is truncated, or has lost a table. QEMU would read zeroes in both cases."""
        if self.format == RAW:
            return
        self._checked_size(tables=True)  # qemu-img check misses a cut within the last cluster
        command = ["prlimit", f"--as={CHECK_MEMORY}", "qemu-img", "check", "-q", "--image-opts", options(self.format)]
        with self.running([*WITH_US, *command]) as program:
            if not program.ended(CHECK_TIMEOUT):
                raise Failure(Exit.TIMEOUT, f"{self.name}: qemu-img check did not finish within {CHECK_TIMEOUT:g} s")
            if program.status == NOT_FOUND:
                raise Failure(Exit.UNAVAILABLE, f"{program.result().message}: apt install qemu-utils")
            if program.status == LEAKS:
                raise BadFile(f"{self.name}: it is damaged: its tables have lost track of some of its data")
            if program.status:
                raise BadFile(f"{self.name}: {DAMAGED_BACKUP}")

    def convert(self, device: str, progress: Progress) -> None:
        """Copy the image to a device. Without a device, only read it."""
        target = ["-tnone", device] if device else ["--target-image-opts", f"driver=null-co,size={self.size}"]
        command = [*WITH_US, "qemu-img", "convert", "-pn", *FEW_WAITS, "--image-opts", options(self.format), *target]
        with tempfile.TemporaryFile() as output, self.running(command, output.fileno()) as program:
            while not program.ended(POLL_INTERVAL):
                size = os.fstat(output.fileno()).st_size
                done = PERCENT.findall(os.pread(output.fileno(), 100, max(0, size - 100)).decode(errors="replace"))
                progress(int(self.size * float(done[-1]) / 100) if done else 0)
            output.seek(0)
            if program.status:
                why = PERCENT.sub("", output.read().decode(errors="replace")).strip()
                why = f"{self.name}: {why or program.status}"
                if program.status == 1 and not device:  # nothing was written, so the image is at fault
                    raise BadFile(why)
                raise Failure(Exit.UNAVAILABLE, why)
        if os.fstat(self.file.fileno()).st_size < self.length:  # qemu-img has copied only what was left
            raise BadFile(f"{self.name}: it was truncated while it was read")
