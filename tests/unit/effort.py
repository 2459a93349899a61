"""A limit for the work on a huge input, which neither a slow nor a busy machine exceeds."""

import time
import timeit
from collections.abc import Iterator
from contextlib import contextmanager

from tests.lab import speed


@contextmanager
def computes_at_most(seconds: float) -> Iterator[None]:
    """Seconds of processor time on the machine of speed.REFERENCE. A slower processor gets more."""
    begun = time.process_time()
    yield
    used = time.process_time() - begun
    if used > seconds:
        slowdown = timeit.timeit(speed.WORK, timer=time.process_time, number=1) / speed.REFERENCE
        assert used < seconds * slowdown
