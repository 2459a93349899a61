"""Name the files that a disk image needs and this machine lacks: data files, and the older files of a snapshot.

qemu-img stops at the first one, so this reads the headers itself. kc-configure checks whether the data is whole.
"""

import os
import re
import shlex
import struct
from typing import IO, NamedTuple

from kisscluster.importing.draft import MAX_FILE_SIZE, MAX_VALUE, Disk
from kisscluster.importing.text import decode, numbered_lines, some

QCOW2 = struct.Struct(">4s4xQI")  # magic; offset and length of the backing file's name
SPARSE = struct.Struct("<4s24xQQ")  # a sparse .vmdk: magic; offset and length of its descriptor, in sectors
SECTOR = 512
SETTING = re.compile(r'(createtype|parentfilenamehint)\s*=\s*"?([^"]*)', re.I)
EXTENT = re.compile(r'(?:RW|RDONLY|NOACCESS)\s+\d+\s+\w+\s+"([^"]+)"', re.I)
RAW_DEVICE = re.compile(r"rawdevice|rdm|vmfsraw|fulldevice|partitioneddevice", re.I)  # in createType


class Needs(NamedTuple):
    """The files that an image names."""

    parent: str = ""
    extents: tuple[str, ...] = ()
    raw_device: bool = False  # its data is on a device of the old host


def gaps(disk: Disk, seen: set[str]) -> list[str]:
    """One sentence for each gap. `seen` collects the files read, so that a loop ends and a shared base is read once."""
    file, found = disk.source, list[str]()
    while disk.format != "raw" and os.path.realpath(file) not in seen:  # a guest writes the first bytes of a raw disk
        seen.add(os.path.realpath(file))
        try:
            with open(file, "rb") as stream:
                needs = _needs(stream)
        except OSError as error:
            return [*found, f"{file} cannot be read: {error.strerror}"]
        if needs.raw_device:
            return [*found, _raw_device(file)]
        if lacking := [name for name in needs.extents if not os.path.isfile(_beside(file, name))]:
            found.append(_lacking(file, lacking, "lacks data"))
        if not needs.parent:
            break
        if not os.path.isfile(parent := _beside(file, needs.parent)):
            return [*found, _lacking(file, [needs.parent], "holds only the changes since a snapshot")]
        file = parent
    return found


def _needs(stream: IO[bytes]) -> Needs:
    head = stream.read(SECTOR).ljust(SECTOR, b"\0")
    if head.startswith(b"QFI\xfb"):
        _, offset, length = QCOW2.unpack_from(head)
        return Needs(os.fsdecode(_read(stream, offset, min(length, MAX_VALUE))) if offset else "")
    if head.startswith(b"KDMV"):  # it is its own extent, even after a rename
        _, offset, length = SPARSE.unpack_from(head)
        return _descriptor(_read(stream, offset * SECTOR, length * SECTOR))._replace(extents=())
    if re.search(rb"(?i)Disk DescriptorFile|createType", head):
        return _descriptor(_read(stream, 0, MAX_FILE_SIZE))
    return Needs()


def _read(stream: IO[bytes], offset: int, length: int) -> bytes:
    """The text at that place. A damaged header may give any numbers."""
    stream.seek(min(offset, os.fstat(stream.fileno()).st_size))
    return stream.read(min(length, MAX_FILE_SIZE)).partition(b"\0")[0]


def _descriptor(content: bytes) -> Needs:
    lines = [line for _, line in numbered_lines(decode(content))]
    settings = {found[1].lower(): found[2] for found in map(SETTING.match, lines) if found}
    extents = tuple(found[1] for found in map(EXTENT.match, lines) if found)
    raw_device = bool(RAW_DEVICE.search(settings.get("createtype", "")))
    return Needs(settings.get("parentfilenamehint", ""), extents, raw_device)


def _beside(file: str, name: str) -> str:
    """The path of a file that `file` names, or "" if that is outside its folder."""
    folder = os.path.dirname(os.path.abspath(file))
    path = os.path.normpath(os.path.join(folder, name))
    return path if path.startswith(os.path.join(folder, "")) and not re.search(r"\\|^\w+:", name) else ""


def _lacking(file: str, names: list[str], why: str) -> str:
    if outside := [name for name in names if not _beside(file, name)]:
        tool = "vmkfstools -i" if file.lower().endswith(".vmdk") else "qemu-img convert"
        remedy = f"make one image of them on the old host with `{tool}`, and import that"
        return f"{file} needs {some(outside)} from another folder: {remedy}"
    return f"{file} {why}: copy {some(names)} into its folder, and run kc-import again"


def _raw_device(file: str) -> str:
    name = os.path.basename(file)
    clone = shlex.join(["vmkfstools", "-i", name, "-d", "thin", f"copy-of-{name}"])
    remedy = f"on ESXi, run `{clone}`; copy the two new files, and enter the copy's path and size"
    return f"{file} maps a device of the old host (RDM), and holds no data: {remedy}"
