"""Conflicts between libvirt's guests and those of the pair."""

import pytest

from kisscluster.monitoring.doctor.libvirt_guests import LibvirtGuest, conflicts


def test_libvirt_guest_on_a_disk_of_the_pair_is_reported() -> None:
    others = [LibvirtGuest("old", frozenset({"/dev/dm-1"})), LibvirtGuest("test", frozenset({"/dev/dm-9"}))]
    [found] = conflicts(others, {"/dev/dm-1": "web1"}, None)
    assert "web1" in found.text and found.what == "old"


@pytest.mark.parametrize(("spare", "reported"), [(4096, False), (2048, True), (-1, False), (None, False)])
def test_libvirt_guests_memory_is_reported_only_if_it_is_the_reason_that_our_guests_do_not_fit(
        spare: int | None, reported: bool) -> None:
    assert any(conflicts([LibvirtGuest("test", frozenset(), 2048)], {}, spare)) is reported
