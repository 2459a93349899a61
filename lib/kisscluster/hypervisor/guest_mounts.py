"""The mounts around a guest's QEMU: its own bounded folder, and empty folders that cover the node's."""

import ctypes
import os
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Runner
from kisscluster.hypervisor.qemu import SNAPSHOT_SOCKET

# Room for a screenshot. With nosymfollow, not even an administrator's ssh or socat follows a link in the folder.
BOUNDS = "size=16M,nr_inodes=64,mode=0750,nosuid,nodev,noexec,nosymfollow"
# Where any user may write, our own files, and the sockets of the node's services
COVERED = ("/tmp", "/var/tmp", "/dev/shm", "/dev/mqueue", "/etc/kisscluster", "/var/lib/kisscluster", "/run")
TIMEOUT = 2.0  # seconds; a failover waits
MS_RDONLY, MS_BIND, MNT_DETACH = 1, 4096, 2


def clear(where: str, extra: str) -> None:
    """Remove what the last QEMU has left, or the next could not start.

    A snapshot outlasts a restart. What the guest's `extra` names may be the administrator's.
    """
    for entry in list(os.scandir(where)):
        if entry.path in extra:
            continue
        found = entry.stat(follow_symlinks=False)
        if stat.S_ISDIR(found.st_mode):
            import shutil  # slow to import, and rarely needed

            with suppress(RecursionError):  # only in a folder without bounds
                shutil.rmtree(entry.path)
        elif not (entry.name == SNAPSHOT_SOCKET and stat.S_ISSOCK(found.st_mode) and found.st_uid == os.geteuid()):
            os.unlink(entry.path)


def bound(runner: Runner, where: str, extra: str) -> None:
    """Give the folder a tmpfs until the next boot. The node mounts it, and the guest's unit inherits the mount."""
    os.makedirs(where, exist_ok=True)
    clear(where, extra)
    if os.path.ismount(where):
        return
    if left := os.listdir(where):
        raise Failure(Exit.AGAIN, f"{where}: a mount would hide {left[0]!r}")
    on_node = ("--namespace=1", "--no-mtab")
    done = runner.do("mount", *on_node, "-t", "tmpfs", "-o", BOUNDS, "tmpfs", where, timeout=TIMEOUT)
    if not os.path.ismount(where):
        runner.do("umount", *on_node, where, timeout=TIMEOUT)  # it would hide QEMU's sockets from the node
        raise Failure(Exit.UNAVAILABLE, done.message or f"{where}: its unit does not inherit the node's mounts")


@contextmanager
def covered(kept: list[str]) -> Iterator[None]:
    """Meanwhile COVERED is empty in this mount namespace, except for the folders `kept`, and /proc hides other users.

    These are system calls, because ten runs of mount(8) would delay a failover.
    """
    if os.path.samefile("/proc/self/ns/mnt", "/proc/1/ns/mnt"):
        raise Failure(Exit.UNAVAILABLE, "its unit has no mount namespace")
    libc = ctypes.CDLL(None, use_errno=True)
    with ExitStack() as undo:

        def mount(source: str, target: str, flags: int = 0, options: bytes = b"mode=0755,size=4k") -> None:
            kind = source.encode()  # a bind mount ignores it
            if libc.mount(source.encode(), target.encode(), kind, ctypes.c_ulong(flags), options):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), target)
            undo.callback(libc.umount2, target.encode(), MNT_DETACH)

        sources = {}
        for folder in filter(os.path.isdir, kept):
            sources[folder] = os.open(folder, os.O_PATH)
            undo.callback(os.close, sources[folder])
        for folder in filter(os.path.isdir, COVERED):
            mount("tmpfs", folder)
        undo.callback(os.umask, os.umask(0o022))
        for folder, fd in sources.items():
            os.makedirs(folder, exist_ok=True)
            mount(f"/proc/self/fd/{fd}", folder, MS_BIND)
        mount("proc", "/proc", MS_RDONLY, b"hidepid=invisible")  # drbdsetup has DRBD's secret on its command line
        yield
