"""The choice between a plain and a compressed migration, and how it is reported."""

import pytest

from kisscluster.cluster.decide.migration.compression import Method, choose, method_of
from kisscluster.cluster.decide.migration.protocol import port_of


@pytest.mark.parametrize(("link", "zstd", "compressed"), [(112, 250, True), (1120, 250, False), (112, 60, False)])
def test_migration_is_compressed_only_if_compression_is_faster_than_the_link(
        link: float, zstd: float, compressed: bool) -> None:
    assert method_of(f"16010 {choose(link, zstd)}") == Method(compressed, link)


def test_migration_receiver_without_compression_answers_ready() -> None:
    assert port_of(f"16010 {Method()}") == (16010, True)
    assert method_of("16010 ready") == Method()


@pytest.mark.parametrize("incoming", ["", "16010", "16010 no: zstd 1.00", "16010 zstd", "16010 lz4 1.00",
                                      "16010 zstd nan", "16010 zstd -1.00", f"16010 zstd {'9' * 400}.0"])
def test_malformed_answer_of_the_migration_receiver_does_not_count_as_ready(incoming: str) -> None:
    assert method_of(incoming) is None
