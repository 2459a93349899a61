"""Sizes, as guest definitions have them."""

from __future__ import annotations

import pytest

from kisscluster.base.definition_text import size_of


@pytest.mark.parametrize(
    ("text", "size"),
    [
        ("20G", 20 << 30),
        ("20 GB", 20 << 30),
        ("512mib", 512 << 20),
        ("2T", 2 << 40),
        ("20", 0),
        (20, 0),
        ("0G", 0),
        ("20Gbit", 0),
        ("1.5T", 1536 << 30),
        ("0.25 GiB", 256 << 20),
        ("1.05G", 1075 << 20),
        ("1.4G", 1433 << 20),
        ("0.5M", 0),
        ("1.500G", 0),
        ("1,5G", 0),
    ],
)
def test_disk_size_in_a_guest_definition_needs_a_number_and_a_suffix_such_as_g_or_mib(
        text: object, size: int) -> None:
    assert size_of(text) == size
