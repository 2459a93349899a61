"""Find the descriptor and the other files in an .ova, which is a tar archive. Nothing is unpacked."""

import io
import os
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO

from kisscluster.importing import vmware
from kisscluster.importing.draft import MAX_FILE_SIZE, Foreign
from kisscluster.importing.export import Export

MAX_HEADERS = 1 << 18  # bytes, enough for a hundred files with long names
MAX_HEADER = 1 << 13  # bytes in one extended header
DAMAGED = "the archive is damaged or incomplete ({}): copy or export it again"


class Headers(io.FileIO):
    """Limits what tarfile reads, because it trusts every length in an archive."""

    left = MAX_HEADERS

    def read(self, size: int | None = -1, /) -> bytes:
        self.left -= size or 0
        if size is None or not 0 <= size <= MAX_HEADER or self.left < 0:
            raise tarfile.ReadError("too many files, or an oversized header")
        return super().read(size)


def is_archive(head: bytes) -> bool:
    return head[257:263] in (b"ustar\0", b"ustar ") and b"\0" in head[:257]


def read_ova(file: str) -> tuple[str, bytes, Export]:
    """The descriptor's folder in the archive, its content, and the files that belong to it. Raises Foreign."""
    try:
        with Headers(file) as stream, tarfile.open(fileobj=stream, mode="r:") as archive:
            members = archive.getmembers()
            descriptor = _descriptor(members)
            content = os.pread(stream.fileno(), descriptor.size, descriptor.offset_data)
    except Foreign:
        raise
    except (tarfile.TarError, OSError, ValueError, IndexError, OverflowError, RecursionError) as error:
        raise Foreign(DAMAGED.format(error)) from None
    folder, name = os.path.split(os.path.normpath(descriptor.name))
    files = {os.path.relpath(member.name, folder or "."): member for member in members if member.isfile()}
    sizes = {one: member.size for one, member in files.items()}
    return folder, content, Export(name, sizes, lambda one: _read(file, files[one]))


@contextmanager
def _read(file: str, member: tarfile.TarInfo) -> Iterator[IO[bytes]]:
    try:
        with tarfile.open(file, mode="r:") as archive:
            yield archive.extractfile(member) or io.BytesIO()
    except tarfile.TarError as error:
        raise Foreign(DAMAGED.format(error)) from None


def _descriptor(members: list[tarfile.TarInfo]) -> tarfile.TarInfo:
    """The administrator will unpack the archive as root, so it may hold only plain files below its folder."""
    for member in members:
        if not (member.isfile() or member.isdir()) or not member.name or not vmware.is_below(member.name):
            raise Foreign(f"do not unpack this archive: {member.name!r} is a link, a device or outside its folder")
    files = [one for one in members if one.isfile() and not os.path.basename(one.name).startswith("._")]  # macOS
    found = [one for one in files if one.name.lower().endswith(".ovf")]
    if len(found) != 1:
        raise Foreign(f"the archive has {len(found)} .ovf files: expected one")
    if not 0 <= found[0].size <= MAX_FILE_SIZE:
        raise Foreign(f"{found[0].name!r} has {found[0].size} bytes: expected at most {MAX_FILE_SIZE >> 20} MiB")
    return found[0]
