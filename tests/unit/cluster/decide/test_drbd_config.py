"""The reader for DRBD's configuration files."""

import pytest

from kisscluster.cluster.decide.drbd_config import may_trim, options

NO, YES = (f"disk {{ discard-zeroes-if-aligned {value}; }}" for value in ("no", "yes"))


def test_drbd_configuration_is_parsed_with_its_sections_comments_and_quotes() -> None:
    text = 'resource a { # protocol A; }\n net { protocol C; } handlers { split-brain "x; } #1"; } }'
    assert options(text) == {"resource a net protocol": "C", "resource a handlers split-brain": "x; } #1"}


@pytest.mark.parametrize(("inside", "trims"), [
    ("", True), (NO, False), (f"{NO} on node1 {{ {YES} }}", True), (f"{NO} on node2 {{ {YES} }}", False),
    (f"on node1 {{ {YES} volume 0 {{ {NO} }} }}", False), (f"{NO} volume 0 {{ {YES} }}", False)])
def test_trim_is_allowed_by_the_most_specific_drbd_setting_for_the_node(inside: str, trims: bool) -> None:
    assert may_trim(options(f"resource web1 {{ {inside} }}"), "web1", "node1", "0") is trims
