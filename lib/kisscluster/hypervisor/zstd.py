"""Compress with the library that QEMU uses, to predict the size and the speed of a compressed migration."""

import ctypes
import functools
import os
import sys

from kisscluster.base import clock

LEVEL = 1  # QEMU's default
PACKET = 512 << 10  # bytes that QEMU compresses in one piece
TRIALS = 3  # the best one counts: the first warms the caches
EFFICIENCY = 0.65  # QEMU's speed with a guest's memory, as a share of the library's with a program


@functools.cache
def _library() -> ctypes.CDLL:
    library = ctypes.CDLL("libzstd.so.1")
    library.ZSTD_compress.restype = ctypes.c_size_t
    library.ZSTD_compress.argtypes = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_char_p, ctypes.c_size_t, ctypes.c_int]
    return library


def compressed_size(data: bytes) -> int:
    """At most the size of `data`. Raises OSError without the library."""
    room = ctypes.create_string_buffer(len(data))
    return min(len(data), int(_library().ZSTD_compress(room, len(room), data, len(data), LEVEL)))  # an error is huge


def speed() -> float:
    """MiB/s of memory that one thread of QEMU compresses on this machine, however busy it is. 0 without the library."""
    try:
        with open(sys.executable, "rb") as program:
            data = os.pread(program.fileno(), PACKET, os.fstat(program.fileno()).st_size // 4)
        seconds = min(_processor_seconds(data) for _ in range(TRIALS))
    except OSError:
        return 0.0
    return EFFICIENCY * len(data) / (1 << 20) / seconds


def _processor_seconds(data: bytes) -> float:
    begun = clock.processor_time()
    compressed_size(data)
    return max(1e-6, clock.processor_time() - begun)
