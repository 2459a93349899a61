"""Gather what the rules need to know about an image: its files, its neighbours, and what qemu-img reports."""

import json
import os
import shutil
import stat
from collections.abc import Iterator
from contextlib import suppress

from kisscluster.base.run import run
from kisscluster.images import archives, raw, rules
from kisscluster.images.copying import arguments
from kisscluster.images.formats import read_layout
from kisscluster.images.layout import RAW, SECTOR, Content, Layout, Reference
from kisscluster.images.source import File, Kind, Layer, Request, Source

TIMEOUT = 600.0  # for a program that reads the start of a file; a sleeping disk has to spin up
SNAPSHOTS = "Snapshots"  # VirtualBox keeps them in this folder beside the disk


def examine(request: Request) -> Source:
    """Nothing is changed. qemu-img sees the image only if its files are in order, because it follows every name."""
    source = Source(request, tuple(layers(request)))
    top = source.top
    if top.kind not in (Kind.REGULAR, Kind.DEVICE):
        return source
    source = source._replace(inside=_unpacked_head(top), neighbours=tuple(_neighbours(request, top)))
    if top.layout.format == RAW:
        source = source._replace(is_a_disk=_is_a_disk(top))
    if rules.file_refusal(source):
        return source
    for layer in reversed(source.chain):  # qemu-img info does not open a parent
        *given, name = arguments((layer,))
        info = run(["qemu-img", "info", "--output=json", *given, name], TIMEOUT)
        if info.status:
            return source._replace(error=info.message.replace(name, layer.file.path), status=info.status)
    return source._replace(size=json.loads(info.stdout)["virtual-size"])


def layers(request: Request, tables: bool = True) -> Iterator[Layer]:
    """The image, then its parents. Without `tables` it is quick, and misses a cut."""
    file = _file(os.path.realpath(request.file), Reference(request.file, request.format), devices=True, tables=tables)
    folder, seen = os.path.dirname(file.path), {file.path}
    while True:
        yield Layer(file, tuple(_referred(folder, part, tables) for part in file.layout.parts))
        if not file.layout.parent or file.layout.flaw:
            return
        file = _referred(folder, file.layout.parent, tables)
        if file.path in seen:
            file = file._replace(kind=Kind.LOOP, layout=Layout(""))
        seen.add(file.path)


def _file(path: str, wanted: Reference, devices: bool = False, tables: bool = True) -> File:
    try:
        status = os.stat(path)
        is_device = devices and stat.S_ISBLK(status.st_mode)
        if not (is_device or stat.S_ISREG(status.st_mode)):
            return File(path, wanted, Kind.SPECIAL)
        with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as stream:
            content = Content(stream.fileno())
            layout, head = read_layout(content, wanted.format, tables), content.peek(0, SECTOR)
        kind = Kind.DEVICE if is_device else Kind.REGULAR
        return File(path, wanted, kind, content.length, status.st_mtime_ns, head, layout)
    except FileNotFoundError:
        return File(path, wanted, Kind.MISSING)
    except OSError as error:
        return File(path, wanted, Kind.UNREADABLE, error=error.strerror or "")


def _referred(folder: str, wanted: Reference, tables: bool) -> File:
    """A file outside the folder is not even opened."""
    name = os.path.join(folder, wanted.name)
    path = os.path.realpath(name)
    if os.path.dirname(path) != folder:
        return File(path, wanted, Kind.OUTSIDE)
    if os.path.lexists(name):  # realpath accepts none/../name, but QEMU does not
        return _file(path, wanted, tables=tables)
    if "\\" in wanted.name:  # a path of Windows: copying the file would not help
        return File(wanted.name, wanted, Kind.OUTSIDE)
    return File(path, wanted, Kind.MISSING)


def _neighbours(request: Request, top: File) -> Iterator[File]:
    """The files beside the image, and beside a link to it, except the snapshots of a file with the same name."""
    if top.kind == Kind.DEVICE:
        return
    folder = os.path.dirname(top.path)
    for place in dict.fromkeys([folder, f"{folder}/{SNAPSHOTS}", os.path.realpath(os.path.dirname(request.file))]):
        names = []
        with suppress(OSError):
            names = sorted(os.listdir(place))
        for name in names:
            file = _file(f"{place}/{name}", Reference(name), tables=False)
            if file.kind == Kind.REGULAR and os.path.realpath(file.path) != top.path and not _has_other(file, top):
                yield file


def _has_other(file: File, top: File) -> bool:
    """Whether the file's parent is another file, which merely has the same name as the image."""
    parent = file.layout.parent
    if not parent or os.path.basename(parent.name) != os.path.basename(top.path):
        return False
    path = os.path.join(os.path.dirname(file.path), parent.name)
    return os.path.exists(path) and not os.path.samefile(path, top.path)


def _unpacked_head(file: File) -> bytes:
    program = archives.packer(file.head)
    if not program or not shutil.which(program):
        return b""
    return run(["sh", "-c", '"$0" -dc < "$1" | head -c 4', program, file.path], TIMEOUT).stdout.encode()


def _is_a_disk(file: File) -> bool:
    """Whether it has a boot sector, a partition table or a file system. blkid exits with 8 if it has two."""
    return file.head[510:] == raw.BOOT_SIGNATURE or run(["blkid", "--probe", file.path], TIMEOUT).status in (0, 8)
