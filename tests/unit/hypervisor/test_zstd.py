"""The prediction of a compressed migration, with the real libzstd."""

import random

from kisscluster.hypervisor import zstd


def test_zstd_estimate_shrinks_zeroes_and_never_exceeds_the_size_of_random_data() -> None:
    assert 0 < zstd.compressed_size(bytes(zstd.PACKET)) < 100
    assert zstd.compressed_size(random.Random(1).randbytes(zstd.PACKET)) == zstd.PACKET
