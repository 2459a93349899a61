"""The room for new disks."""

import pytest

from kisscluster.configure.decide.guest import with_metadata
from kisscluster.monitoring.status.volume_groups import largest_disk


@pytest.mark.parametrize("free", [4 << 20, 1 << 30, 500 << 30, 2 << 40, 100 << 40])
def test_largest_disk_shown_as_possible_fits_the_volume_group_with_its_drbd_metadata(free: int) -> None:
    assert free * 0.9999 - (3 << 20) < with_metadata(largest_disk(free) << 20) <= free


def test_full_volume_group_has_no_room_for_a_new_disk() -> None:
    assert largest_disk(0) == 0
