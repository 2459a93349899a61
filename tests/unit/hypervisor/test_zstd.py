"""The prediction of a compressed migration, with the real libzstd."""

import random

from kisscluster.hypervisor import zstd


def test_zstd_size_estimate_is_tiny_for_zeroes_and_the_full_size_for_random_data() -> None:
    assert 0 < zstd.compressed_size(bytes(zstd.PACKET)) < 100
    assert zstd.compressed_size(random.Random(1).randbytes(zstd.PACKET)) == zstd.PACKET
