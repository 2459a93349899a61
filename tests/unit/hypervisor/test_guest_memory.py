"""Samples of a guest's memory. The test's own process plays QEMU."""

import ctypes
import mmap
import os
import re
from pathlib import Path

import pytest

from kisscluster.hypervisor.guest_memory import Pages

MIB = 1 << 20


def free_size() -> int:
    """MiB that no mapping of this process has. Python's heap comes in whole MiB, and would pass for the guest."""
    spans = re.findall(rb"(?m)^(\w+)-(\w+)", Path("/proc/self/maps").read_bytes())
    taken = {int(end, 16) - int(start, 16) for start, end in spans}
    return next(size for size in range(9, 900, 9) if size * MIB not in taken)


def test_memory_sample_gives_the_shares_that_are_used_compressible_and_rewritten() -> None:
    size = free_size()
    ninth = size * MIB // 9
    with mmap.mmap(-1, size * MIB) as memory:
        memory[:6 * ninth] = os.urandom(3 * ninth) + b"x" * (3 * ninth)
        pages = Pages(os.getpid(), size)
        with pages.memory, pages.pagemap:
            assert (pages.used(), pages.ratio()) == pytest.approx((2 / 3, 1 / 2), abs=0.05)
            memory[:ninth] = bytes(ninth)
            assert pages.changed() == pytest.approx(1 / 9, abs=0.02)


def test_sampling_fails_if_the_process_has_no_memory_of_the_guests_size() -> None:
    with pytest.raises(OSError, match="no memory of 7777 MiB"):
        Pages(os.getpid(), 7777)


def test_sample_leaves_untouched_pages_absent() -> None:
    """A page that was read can no longer become part of a new huge page."""
    size = free_size()
    with mmap.mmap(-1, size * MIB) as memory, open("/proc/self/pagemap", "rb", buffering=0) as pagemap:
        memory[:MIB] = b"x" * MIB
        first = ctypes.addressof(ctypes.c_char.from_buffer(memory)) // 4096

        def present() -> int:
            return sum(byte >> 7 for byte in os.pread(pagemap.fileno(), size * 256 * 8, first * 8)[7::8])
        before, pages = present(), Pages(os.getpid(), size)
        assert pages.ratio() < 0.1 and pages.changed() == 0 and present() == before
        pages.memory.close()
        pages.pagemap.close()
