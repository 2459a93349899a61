"""Atomic file replacement: a concurrent reader, a crash or a full disk never exposes a partial file."""

import os
from contextlib import suppress


def replace(path: str, content: bytes, mode: int = 0o644, like: str = "", synced: bool = False) -> None:
    """Copy owner and mode from the file `like`, if given. On error, clean up and raise an OSError that names `path`."""
    folder, name = os.path.split(path)
    temporary, model = os.path.join(folder, f".{name}.{os.getpid()}"), os.stat(like) if like else None
    try:
        with suppress(FileNotFoundError):
            os.unlink(temporary)  # left by an earlier process with the same PID
        fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600 if model else mode)
        with open(fd, "wb") as stream:
            if model:
                os.fchown(fd, model.st_uid, model.st_gid)
                os.fchmod(fd, model.st_mode & 0o777)
            stream.write(content)
            stream.flush()
            if synced:
                os.fsync(fd)
        os.rename(temporary, path)
    except OSError as error:
        error.filename = path
        with suppress(OSError):
            os.unlink(temporary)
        raise


def store(path: str, content: bytes, mode: int = 0o644, like: str = "") -> None:
    """Replace the file so that it survives a power loss. Its name is part of the folder, which needs its own sync."""
    folder = os.path.dirname(os.path.abspath(path))
    make_folder(folder)
    replace(path, content, mode, like, synced=True)
    sync(folder)


def make_folder(folder: str) -> None:
    """Create the folder and its parents so that they survive a power loss."""
    if not os.path.lexists(folder):
        parent = os.path.dirname(os.path.abspath(folder))
        make_folder(parent)
        os.makedirs(folder, exist_ok=True)
        sync(parent)


def sync(path: str) -> None:
    """Make the entries of a folder, or all completed writes to a device, survive a power loss."""
    fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        os.fsync(fd)
    except OSError as error:
        error.filename = path
        raise
    finally:
        os.close(fd)
