"""Writing to a non-blocking pipe."""

import errno
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from kisscluster.base import pipes

DATA = bytes(range(256)) * 4096  # more than a pipe holds


def test_all_data_arrives_although_the_pipe_fills_up() -> None:
    ends = os.pipe()
    os.set_blocking(ends[1], False)
    with open(ends[0], "rb") as source, ThreadPoolExecutor() as pool:
        received = pool.submit(source.read)
        with open(ends[1], "wb"):
            pipes.write(ends[1], DATA, 60)
        assert received.result() == DATA


def test_write_to_a_pipe_that_nobody_reads_times_out() -> None:
    ends = os.pipe2(os.O_NONBLOCK)
    with open(ends[0], "rb"), open(ends[1], "wb"), pytest.raises(OSError, match="no data for 0.01 s") as raised:
        pipes.write(ends[1], DATA, 0.01)
    assert raised.value.errno == errno.ETIMEDOUT
