"""Whether a local folder is usable: it may lie on a file server that hangs or is not mounted."""

import os
import re
import shlex

from kisscluster.backup.store import untrusted
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed, run
from kisscluster.base.state import system_path

# unmounted() as a shell script, for the peer
MOUNTED = """\
awk '$1 !~ /^#/ { print $2 }' /etc/fstab | while read -r point; do case $(pwd -P)/ in "$point"/*) \
mountpoint -q "$point" || { echo "$point is not mounted" >&2; exit 1; } ;; esac; done"""


def _probe(folder: str, timeout: float) -> Completed:
    """Ask the folder's file system in a child process, which may hang instead of us. This triggers autofs."""
    return run(["stat", "--file-system", f"{folder}/."], timeout, group=True)


def hangs(folder: str) -> bool:
    return _probe(folder, untrusted.STALL_TIMEOUT).status == Exit.TIMEOUT


def check(folder: str, timeout: float) -> None:
    asked = _probe(folder, timeout)
    if asked.status == Exit.TIMEOUT:
        raise Failure(Exit.UNAVAILABLE, f"{folder}: does not answer: is its server on?")
    if point := unmounted(folder):
        raise Failure(Exit.UNAVAILABLE, f"{point} is not mounted: mount {shlex.quote(point)}")
    if asked.status or not os.path.isdir(folder):
        why = asked.message.rpartition(": ")[2] if asked.status else "not a folder"
        raise Failure(Exit.UNAVAILABLE, f"{folder}: {why}: expected an existing folder")


def unmounted(folder: str) -> str:
    """Return the mount point of /etc/fstab at or above the folder that is not mounted, or ""."""
    real, mounted = f"{os.path.realpath(folder)}/", set(_points("/proc/self/mounts"))
    above = (os.path.realpath(point) for point in _points(system_path("/etc/fstab")))
    return next((point for point in above if real.startswith(f"{point}/") and point not in mounted), "")


def _points(file: str) -> list[str]:
    """List the mount points of a file in fstab(5) format, where a space is written as \\040."""
    try:
        with open(file, encoding="utf-8", errors="surrogateescape") as stream:
            lines = [line.split() for line in stream if not line.lstrip().startswith("#")]
    except FileNotFoundError:
        return []
    points = [line[1] for line in lines if len(line) > 2 and line[1].startswith("/")]
    return [re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), point) for point in points]
