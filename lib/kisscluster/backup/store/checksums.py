"""The checksums of a backup's files, in the format of sha256sum(1). They reveal damage, but not a forgery."""

import hashlib
import io
import os
import re
from collections.abc import Callable, Collection, Mapping
from typing import IO

from kisscluster.backup.store.untrusted import BadFile

FILE = "SHA256SUMS"
# In the definition, so that a lost FILE is noticed. Older releases would report an unknown key, but not a comment.
PROMISE = f"# The checksums are in {FILE}."
# It begins an uncompressed copy at the end of an archive on a server. With that, a reader can stop at any image.
COPY, COPY_SIZE = f"# A copy of {FILE}:", 16 << 10
BLOCK = 1 << 20
Sums = Mapping[str, str]  # by file name


def render(sums: Sums) -> bytes:
    return "".join(f"{digest}  {name}\n" for name, digest in sums.items()).encode()


def of_bytes(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def of_file(file: IO[bytes], progress: Callable[[int], object] = int) -> str:
    digest, done = hashlib.sha256(), 0
    while block := os.pread(file.fileno(), BLOCK, done):
        digest.update(block)
        done += len(block)
        progress(done)
    return digest.hexdigest()


class Summing(io.BytesIO):
    """A stream that sums up what is read from it."""

    def __init__(self, stream: IO[bytes]) -> None:
        self.stream, self.digest = stream, hashlib.sha256()

    def read(self, size: int | None = -1) -> bytes:
        data = self.stream.read(-1 if size is None else size)
        self.digest.update(data)
        return data


def verify(backup: str, listing: str, found: Sums, present: Collection[str]) -> None:
    """Raise BadFile unless `listing` has the sums of all files that were read, and all its files are `present`."""
    listed = {name: digest for digest, name in re.findall(r"^([0-9a-f]{64}) [ *](?:\./)?(.+)$", listing, re.M)}
    for name, digest in found.items():
        if name not in listed:
            raise BadFile(f"{backup}/{FILE}: it is damaged or missing: expected a checksum of {name}")
        if listed[name] != digest:
            raise BadFile(f"{backup}/{name}: it is damaged or was changed: it does not match its checksum in {FILE}")
    for name in listed:
        if name not in present:
            raise BadFile(f"{backup}/{name[:100]}: it is missing, although {FILE} lists it")
