"""Compare the files of an .ovf or .ova with the sizes in its descriptor and the checksums in its manifest."""

import hashlib
import os
import re
from collections.abc import Callable
from contextlib import AbstractContextManager
from itertools import count, takewhile
from typing import IO, NamedTuple

from kisscluster.importing.draft import MAX_FILE_SIZE, Draft, Exported, Foreign
from kisscluster.importing.text import decode, numbered_lines, some

CHECKSUM = re.compile(r"(SHA-?(?:1|256|512)|SHA2-(?:256|512))\s*\((.+)\)\s*=\s*([0-9a-f]+)", re.I)
BLOCK, LARGE = 1 << 20, 1 << 30  # bytes read at once; a file that takes noticeable time
AGAIN = "copy or export it again"


class Export(NamedTuple):
    """The files in a folder or an archive. Names are relative to the descriptor."""

    descriptor: str
    sizes: dict[str, int]
    read: Callable[[str], AbstractContextManager[IO[bytes]]]


class Checksum(NamedTuple):
    algorithm: str  # as hashlib names it
    digits: str


def in_folder(file: str, wanted: list[Exported]) -> Export:
    """The files beside an .ovf, and in the subfolders that it names."""
    folder, descriptor = os.path.split(os.path.abspath(file))
    sizes = {}
    for below in {"", *(os.path.dirname(one.name) for one in wanted)}:
        place = os.path.join(folder, below)
        if not (os.path.isdir(place) and os.access(place, os.R_OK)):
            continue
        for name in os.listdir(place):
            if os.path.isfile(path := os.path.join(place, name)):
                sizes[os.path.join(below, name)] = os.path.getsize(path)
    return Export(descriptor, sizes, lambda name: open(os.path.join(folder, name), "rb"))


def compare(export: Export, out: Draft, log: Callable[[str], object]) -> None:
    """Raises Foreign if a disk differs. A checksum outweighs the size, which some exporters get wrong."""
    disks = {file: parts for file in out.exported if (parts := _parts(export, file))}
    stem = os.path.splitext(export.descriptor)[0]
    manifest = next((name for name in export.sizes if name.lower() == f"{stem}.mf".lower()), "")
    try:
        checksums = _checksums(export, manifest) if manifest else {}
        for file, parts in disks.items():  # first, because a checksum takes minutes
            if not _is_covered(export, file, parts, checksums):
                _check_size(export, file, parts)
        own = checksums.get(export.descriptor)
        if own and not _matches(export, [export.descriptor], own):
            out.warn("", f"{export.descriptor} differs from its checksum in {manifest}: unless you edited it, {AGAIN}")
        for file, parts in disks.items():
            # A manifest has one checksum for a split file, or one for each part.
            files = {file.name: parts} if file.name in checksums else {part: [part] for part in parts}
            unlisted = [one for one in files if one not in checksums]
            if manifest and unlisted:
                out.note("import", f"{manifest} has no readable checksum for {some(unlisted)}")
            if (size := sum(export.sizes[part] for part in parts)) >= LARGE and not unlisted:
                log(f"comparing {file.name} ({size / LARGE:.1f} GiB) with {manifest}")
            for one, pieces in files.items():
                if one in checksums and not _matches(export, pieces, checksums[one]):
                    raise Foreign(f"{one} differs from its checksum in {manifest}: {AGAIN}")
    except OSError as error:
        raise Foreign(f"{error.filename or 'a file'} cannot be compared with {manifest}: {error.strerror}") from None


def _parts(export: Export, file: Exported) -> list[str]:
    """The files that hold a disk, or none if it is not here. Raises Foreign if a part in between is missing."""
    parts = [file.name] if file.name in export.sizes else []
    if file.split:
        parts = list(takewhile(export.sizes.__contains__, (f"{file.name}.{part:09}" for part in count())))
        part_of_it = re.compile(re.escape(file.name) + r"\.[0-9]{9}")
        if sum(1 for name in export.sizes if part_of_it.fullmatch(name)) > len(parts):
            raise Foreign(f"{file.name}.{len(parts):09} is missing: {AGAIN}")
    return parts


def _is_covered(export: Export, file: Exported, parts: list[str], checksums: dict[str, Checksum]) -> bool:
    """Do the checksums cover the whole disk? Raises Foreign if they show that its last parts are missing."""
    if file.split and (following := f"{file.name}.{len(parts):09}") in checksums:
        raise Foreign(f"{following} is missing: {AGAIN}")
    is_last = export.sizes[parts[-1]] < export.sizes[parts[0]]  # another part may follow a full one
    return file.name in checksums or (is_last and all(part in checksums for part in parts))


def _check_size(export: Export, file: Exported, parts: list[str]) -> None:
    found = sum(export.sizes[part] for part in parts)
    if file.size and found != file.size:
        what = f"the {len(parts)} parts of {file.name} have" if file.split else f"{file.name} has"
        raise Foreign(
            f"{what} {found} bytes: expected {file.size}, the size in {export.descriptor}: {AGAIN}. "
            f"If you know that the disk is whole, remove ovf:size from its <File> in {export.descriptor}, "
            "and import that file; unpack an .ova first, with tar -xf"
        )


def _checksums(export: Export, manifest: str) -> dict[str, Checksum]:
    with export.read(manifest) as stream:
        lines = [CHECKSUM.fullmatch(line) for _, line in numbered_lines(decode(stream.read(MAX_FILE_SIZE)))]
    return {
        os.path.normpath(found[2].strip()): Checksum(re.sub("2-|-", "", found[1].lower()), found[3].lower())
        for found in lines
        if found
    }


def _matches(export: Export, names: list[str], checksum: Checksum) -> bool:
    digest = hashlib.new(checksum.algorithm)
    for name in names:
        with export.read(name) as stream:
            while block := stream.read(BLOCK):
                digest.update(block)
    return digest.hexdigest() == checksum.digits
