"""Whether a local folder is usable: it may lie on a file server that hangs or is not mounted."""

import glob
import os
import re
import shlex
from collections.abc import Iterator
from contextlib import suppress

from kisscluster.backup.store import untrusted
from kisscluster.base.atomic_write import replace, sync
from kisscluster.base.config_text import as_text, contents
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed, run
from kisscluster.base.state import state_folder, system_path
from kisscluster.base.state_names import Var

UNITS = "/etc/systemd/system/*.wants/*.mount"  # the enabled mount units


def mounted_script() -> str:
    """unmounted() as a shell script, for the peer."""
    return f"""\
cat /etc/fstab {shlex.quote(_seen_file())} 2> /dev/null | awk '$1 !~ /^#/ && $2 {{ print $2 }}' | while read -r point; \
do case $(pwd -P)/ in "$point"/*) \
mountpoint -q "$point" || {{ echo "$point is not mounted" >&2; exit 1; }} ;; esac; done"""


def _seen_file() -> str:
    return f"{state_folder()}/{Var.STORE_MOUNTS}"


def remember(folder: str) -> None:
    """Record the folder's mount. Without it, the same path leads to the system disk."""
    real = f"{os.path.realpath(folder)}/"
    above = {point for point in _points("/proc/self/mounts") if real.startswith(f"{point}/") and os.path.ismount(point)}
    if not above <= (known := set(_points(_seen_file()))):
        points = (re.sub(r"[ \t\n\\]", lambda found: f"\\{ord(found[0]):03o}", one) for one in sorted(above | known))
        with suppress(OSError):  # a full system disk must not prevent a backup
            replace(_seen_file(), os.fsencode("".join(f"none {point} auto\n" for point in points)), synced=True)
            sync(state_folder())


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
        why = f"{point} is not mounted: mount {shlex.quote(point)}"
        if point in _points(_seen_file()):
            why += f"; if it is no mount any more, delete its line in {_seen_file()}"
        raise Failure(Exit.UNAVAILABLE, why)
    if asked.status or not os.path.isdir(folder):
        why = asked.message.rpartition(": ")[2] if asked.status else "not a folder"
        raise Failure(Exit.UNAVAILABLE, f"{folder}: {why}: expected an existing folder")


def unmounted(folder: str) -> str:
    """Return a known mount point at or above the folder that is not mounted, or ""."""
    real, mounted = f"{os.path.realpath(folder)}/", set(_points("/proc/self/mounts"))
    above = map(os.path.realpath, [*_points(system_path("/etc/fstab")), *_points(_seen_file()), *_unit_points()])
    return next((point for point in above if real.startswith(f"{point}/") and point not in mounted), "")


def _unit_points() -> Iterator[str]:
    for unit in glob.glob(system_path(UNITS)):
        with suppress(OSError):
            yield from re.findall(r"^\s*Where\s*=\s*(/.*?)\s*$", as_text(contents(unit)), re.M)


def _points(file: str) -> list[str]:
    """List the mount points of a file in fstab(5) format, where a space is written as \\040."""
    try:
        with open(file, encoding="utf-8", errors="surrogateescape") as stream:
            lines = [line.split() for line in stream if not line.lstrip().startswith("#")]
    except FileNotFoundError:
        return []
    points = [line[1] for line in lines if len(line) > 2 and line[1].startswith("/")]
    return [re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), point) for point in points]
