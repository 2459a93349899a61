"""What the planner derives from the facts of a node."""

import pytest

from kisscluster.configure.decide.facts import NEW_TAG, OWN_TAG, Disk, Numbers, Volume, pool_of
from kisscluster.hypervisor.hardware import FIRMWARE_VOLUME

FIRST, SECOND = Volume(0, 10, "/dev/vg0/web1"), Volume(1, 11, "/dev/vg0/web1.1")


@pytest.mark.parametrize(("path", "pool"), [("/dev/vg0/web1", "vg0"), ("/srv/disks/web1", "/srv/disks")])
def test_pool_of_a_disk_is_its_volume_group_or_the_folder_of_its_file(path: str, pool: str) -> None:
    assert pool_of(path) == pool


def test_volume_for_uefi_variables_is_not_counted_among_a_guests_disks() -> None:
    firmware = Volume(FIRMWARE_VOLUME, 12, "/dev/vg0/web1.firmware")
    assert Numbers(7790, [FIRST, SECOND, firmware]).disks == [FIRST, SECOND]


def test_drbd_resources_of_two_nodes_agree_if_the_sole_difference_is_an_extra_volume() -> None:
    fewer, more = Numbers(7790, [FIRST]), Numbers(7790, [FIRST, SECOND])
    assert fewer.agrees_with(more) and more.agrees_with(fewer)


@pytest.mark.parametrize("other", [Numbers(7791, [FIRST]), Numbers(7790, [Volume(0, 20, FIRST.path)]),
                                   Numbers(7790, [Volume(0, 10, "/dev/vg1/web1")])])
def test_drbd_resources_of_two_nodes_disagree_if_a_port_minor_or_path_differs(other: Numbers) -> None:
    assert not Numbers(7790, [FIRST]).agrees_with(other)


@pytest.mark.parametrize(("tags", "ours"), [([OWN_TAG], True), (["ssd", NEW_TAG], True), (["ssd"], False), ([], False)])
def test_logical_volume_counts_as_ours_only_with_one_of_our_lvm_tags(tags: list[str], ours: bool) -> None:
    assert Disk(1 << 20, tags=tags).tagged is ours
