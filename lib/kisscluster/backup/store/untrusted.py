"""The only module that opens files in the store. Others can write there, so its content is treated as data.

A file is opened once, never through a link, and only if it is a regular file. Then only its descriptor is used.
"""

import errno
import os
import select
import shutil
import stat
import tarfile
from collections.abc import Iterator
from typing import IO

from kisscluster.base.exits import Exit, Failure

MAX_FILES = 500  # per backup
MAX_HEADER_SIZE = 1 << 19  # limit for the tar headers of one file, and for the end of the archive
BUFFER = 1 << 16
STALL_TIMEOUT = 180.0  # seconds for a server to send or accept the next byte; a sleeping disk has to spin up
NOT_REGULAR = {stat.S_IFLNK: "a link", stat.S_IFDIR: "a folder"}


class BadFile(Failure):
    def __init__(self, message: str) -> None:
        super().__init__(Exit.UNAVAILABLE, message)


class NoRoom(Failure):
    """This node lacks the space to write or unpack a backup, or the memory to boot it. The backup is not at fault."""


def open_file(path: str, folder: int | None = None, shown: str = "") -> IO[bytes]:
    """Open a regular file for reading. `folder`: the descriptor of its folder."""
    found = os.open(path, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=folder)  # O_PATH does not open a device
    try:
        mode = os.fstat(found).st_mode
        if not stat.S_ISREG(mode):
            kind = NOT_REGULAR.get(stat.S_IFMT(mode), "a pipe or a device")
            raise BadFile(f"{shown or path}: it is {kind}: expected a regular file")
        return open(f"/proc/self/fd/{found}", "rb", buffering=0)
    finally:
        os.close(found)


class Directory:
    """The folder of one backup, held open so that it cannot be swapped for another."""

    def __init__(self, path: str) -> None:
        self.path = path
        try:
            self.fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
        except OSError as error:
            if error.errno in (errno.ELOOP, errno.ENOTDIR) and os.path.islink(path):
                raise BadFile(f"{path}: it is a link: expected a folder") from None
            raise

    def names(self) -> list[str]:
        found = []
        with os.scandir(self.fd) as entries:
            for entry in entries:
                found.append(entry.name)
                if len(found) > MAX_FILES:
                    raise BadFile(f"{self.path}: more than {MAX_FILES} files: expected a backup")
        return sorted(found)

    def open(self, name: str) -> IO[bytes]:
        try:
            return open_file(name, self.fd, f"{self.path}/{name}")
        except OSError as error:
            raise OSError(error.errno, error.strerror, f"{self.path}/{name}") from None

    def create(self, name: str) -> IO[bytes]:
        """Create a file; fail if the name exists, even as a link."""
        try:
            fd = os.open(name, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600, dir_fd=self.fd)
        except OSError as error:
            raise OSError(error.errno, error.strerror, f"{self.path}/{name}") from None
        return open(fd, "r+b", buffering=0)

    def close(self) -> None:
        if self.fd >= 0:
            os.close(self.fd)
        self.fd = -1


def remove(path: str) -> None:
    """Remove a folder recursively, or whatever is in its place. Never follow a link."""
    if stat.S_ISDIR(os.lstat(path).st_mode):
        shutil.rmtree(path)
    else:
        os.unlink(path)


def is_at(fd: int, path: str) -> bool:
    """Whether the path is still the open file itself, and not a link to it."""
    return os.path.samestat(os.fstat(fd), os.lstat(path))


class Metered:
    """A pipe that yields at most `left` more bytes, and has a timeout."""

    def __init__(self, fd: int) -> None:
        self.fd, self.left, self.ends = fd, MAX_HEADER_SIZE, 0

    def read(self, size: int) -> bytes:
        if self.ends > 2:  # tarfile would keep reading for as long as a header has announced
            raise tarfile.ReadError("it ends too early")
        if self.left <= 0:
            raise tarfile.ReadError(f"more than {MAX_HEADER_SIZE >> 10} KiB that belong to no file")
        if not select.select([self.fd], [], [], STALL_TIMEOUT)[0]:
            raise tarfile.ReadError(f"no data for {STALL_TIMEOUT:g} s")
        data = os.read(self.fd, size)
        self.left -= len(data)
        self.ends += not data
        return data


def members(fd: int, shown: str) -> Iterator[tuple[str, int, IO[bytes]]]:
    """Yield base name, size and content of each file of a tar stream. Raises tarfile.TarError.

    tarfile loads whatever a header announces into memory, so the bytes available for headers are limited.
    """
    pipe, seen = Metered(fd), set[str]()
    try:
        with tarfile.open(fileobj=pipe, mode="r|", bufsize=BUFFER) as archive:  # type: ignore[call-overload]
            for number, member in enumerate(archive):
                name = os.path.basename(member.name)
                if number >= MAX_FILES:
                    raise BadFile(f"{shown}: more than {MAX_FILES} files: expected a backup")
                if archive.offset - member.offset_data > member.size + MAX_HEADER_SIZE:
                    raise tarfile.ReadError("a file takes more space in it than its size")
                if not member.isdir():
                    if not member.isfile() or member.size < 0 or name in seen:
                        raise BadFile(f"{shown}: {name[:100]}: expected a regular file, and each name once")
                    seen.add(name)
                    pipe.left = member.size + MAX_HEADER_SIZE
                    yield name, member.size, archive.extractfile(member)
                pipe.left = max(0, archive.offset - archive.fileobj.tell()) + MAX_HEADER_SIZE
    except (RecursionError, ValueError, OverflowError, IndexError) as error:
        raise tarfile.ReadError(f"invalid header: {type(error).__name__}") from None
    while pipe.read(BUFFER):
        pass  # the decompressor reports errors only at the end
