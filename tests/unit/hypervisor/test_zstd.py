"""The prediction of a compressed migration, with the real libzstd."""

import random

from kisscluster.hypervisor import zstd


def test_zeroes_shrink_and_random_data_never_counts_as_larger() -> None:
    assert 0 < zstd.compressed_size(bytes(zstd.PACKET)) < 100
    assert zstd.compressed_size(random.Random(1).randbytes(zstd.PACKET)) == zstd.PACKET
