"""Read random pages of a running guest's memory. Only their checksums are kept, and only in this process."""

import os
import random
import sys
import zlib

from kisscluster.hypervisor import zstd

PAGE = 4096
PAGES = 2048  # for each guest: shares are right to about 1 % of its memory
RUN, RUNS = 16 * PAGE, 64  # bytes and number of the pieces that are compressed: neighbouring pages resemble each other
ZEROES = bytes(PAGE)
ENTRY, PRESENT, SWAPPED = 8, 1 << 63, 1 << 62  # /proc/PID/pagemap: bytes for each page, and two of their bits


class Pages:
    """A page from each part of the guest's memory. Raises OSError if QEMU has ended, or has no memory of this size."""

    def __init__(self, pid: int, mebibytes: int) -> None:
        self.memory = open(f"/proc/{pid}/mem", "rb", buffering=0)  # noqa: SIM115  # it stays with this process
        self.pagemap = open(f"/proc/{pid}/pagemap", "rb", buffering=0)  # noqa: SIM115
        start, pages = _find(pid, mebibytes << 20), (mebibytes << 20) // PAGE - RUN // PAGE
        self.places = [start + int((part + random.random()) * pages / PAGES) * PAGE for part in range(PAGES)]
        self.checksums = self._checksums()
        empty = zlib.crc32(ZEROES)
        self.in_use = [place for place, found in zip(self.places, self.checksums, strict=True) if found != empty]

    def _page(self, place: int) -> bytes | None:
        """None if it is swapped out. An absent page is not read either: that would cost the guest a huge page."""
        entry = int.from_bytes(_read(self.pagemap.fileno(), place // PAGE * ENTRY, ENTRY), sys.byteorder)
        if entry & PRESENT:
            return _read(self.memory.fileno(), place, PAGE)
        return None if entry & SWAPPED else ZEROES

    def _checksums(self) -> list[int | None]:
        return [None if page is None else zlib.crc32(page) for page in map(self._page, self.places)]

    def used(self) -> float:
        """The share of the pages that are not zeroes."""
        return len(self.in_use) / PAGES

    def ratio(self) -> float:
        """The share of those pages' size that is left after compression."""
        runs = self.in_use[:: max(1, len(self.in_use) // RUNS)]
        pages = (self._page(place + at) for place in runs for at in range(0, RUN, PAGE))
        data = b"".join(page for page in pages if page and page != ZEROES)
        return zstd.compressed_size(data) / len(data) if data else 1.0

    def changed(self) -> float:
        """The share of the pages that differ from the first reading."""
        pairs = zip(self.checksums, self._checksums(), strict=True)
        return sum(new not in (old, None) for old, new in pairs) / PAGES


def _read(fd: int, place: int, size: int) -> bytes:
    data = os.pread(fd, size, place)
    if len(data) < size:
        raise ProcessLookupError("its QEMU has ended")
    return data


def _find(pid: int, size: int) -> int:
    """The address of QEMU's writable mapping of this size."""
    with open(f"/proc/{pid}/maps", encoding="ascii", errors="replace") as stream:
        for line in stream:
            addresses, permissions = line.split()[:2]
            start, end = (int(address, 16) for address in addresses.split("-"))
            if end - start == size and permissions.startswith("rw-"):
                return start
    raise FileNotFoundError(f"its QEMU has no memory of {size >> 20} MiB in one piece")
