"""Names that DRBD or LVM keeps for itself."""

import pytest

from kisscluster.configure.decide import reserved


@pytest.mark.parametrize(("name", "owner"), [
    ("proxy", "DRBD"), ("proxy1", ""), ("pvmove0", "LVM"), ("my-snapshot", ""), ("db_rimage_0", "LVM"),
    ("db-rimage", "")])
def test_keywords_of_drbd_and_lvm_are_reserved_as_guest_names_but_similar_names_are_not(name: str, owner: str) -> None:
    assert reserved.by(name) == owner
