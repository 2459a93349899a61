"""Print a file of a snapshot as `restic dump` does, but fetch several pieces at once.

    python3 -m kisscluster.backup.store.restic_dump SNAPSHOT FILE restic OPTION ...

An older `restic dump` waits for each piece before it asks for the next, but `restic mount` serves many readers. The
mount is in a namespace of its own, so it ends with these processes however they die. Without FUSE, this runs `dump`.
"""

import ctypes
import os
import re
import shutil
import sys
from collections import deque
from concurrent.futures import Future, ThreadPoolExecutor

from kisscluster.backup.store.untrusted import open_file
from kisscluster.base import clock
from kisscluster.base.exits import Failure
from kisscluster.base.run import WITH_US, Running, run

PARALLEL_SINCE = (0, 17)  # the version of restic
# restic has five connections. What is being read must fit into its cache of 64 MiB, or pieces are fetched twice.
READERS, BLOCK = 6, 4 << 20
PLACE = "/sys/fs/fuse/connections"  # exists wherever FUSE does, and restic needs nothing in it
CLONE_NEWNS, MS_REC, MS_SLAVE = 0x20000, 0x4000, 0x80000
POLL_INTERVAL, VERSION_TIMEOUT = 0.02, 30.0


def _is_slow(program: str) -> bool:
    found = re.match(r"restic (\d+)\.(\d+)", run([program, "version"], VERSION_TIMEOUT).stdout)
    return found is not None and (int(found[1]), int(found[2])) < PARALLEL_SINCE


def _prepare_mount() -> bool:
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))  # loads the module
    except OSError:
        return False
    libc = ctypes.CDLL(None)
    is_private = not libc.unshare(CLONE_NEWNS) and not libc.mount(b"none", b"/", None, MS_REC | MS_SLAVE, None)
    return is_private and not libc.mount(b"none", PLACE.encode(), b"tmpfs", 0, None)


def _read(fd: int, at: int, count: int) -> bytes:
    data = os.pread(fd, count, at)
    if len(data) < count:
        raise OSError(0, f"no data at byte {at + len(data)}")
    return data


def _print(path: str, pool: ThreadPoolExecutor) -> None:
    with open_file(path, shown=os.path.basename(path)) as file:
        # the kernel's read-ahead would ask for one piece several times at once
        fd = os.open(f"/proc/self/fd/{file.fileno()}", os.O_RDONLY | os.O_DIRECT)
    size, ahead = os.fstat(fd).st_size, deque[Future[bytes]]()
    for at in range(0, size, BLOCK):
        ahead.append(pool.submit(_read, fd, at, min(BLOCK, size - at)))
        if not at or len(ahead) > READERS:  # many callers want only the definition, in the first block
            sys.stdout.buffer.write(ahead.popleft().result())
    sys.stdout.buffer.writelines(block.result() for block in ahead)
    sys.stdout.buffer.flush()


def _through_mount(snapshot: str, file: str, restic: list[str]) -> bool:
    """False if restic cannot mount that snapshot."""
    command = [*WITH_US, *restic, "mount", "--path-template", "ids/%I", PLACE]
    # The server ends first, so that no reader waits for it
    with ThreadPoolExecutor(READERS) as pool, Running(command, facts=os.environ, group=False, errors=2) as server:
        while not server.ended(0) and not os.path.exists(f"{PLACE}/ids"):  # the caller limits the time
            clock.sleep(POLL_INTERVAL)
        if not os.path.lexists(path := f"{PLACE}/ids/{snapshot}{file}"):
            return False
        _print(path, pool)
        return True


def main(snapshot: str, file: str, *restic: str) -> None:
    can_mount = shutil.which("fusermount") and _is_slow(restic[0]) and _prepare_mount()
    try:
        if not can_mount or not _through_mount(snapshot, file, list(restic)):
            os.execvp(restic[0], [*restic, "dump", snapshot, file])
    except OSError as error:
        sys.exit(f"restic cannot read {file}: {error.strerror}")
    except Failure as failure:
        sys.exit(str(failure))


if __name__ == "__main__":
    main(*sys.argv[1:])
