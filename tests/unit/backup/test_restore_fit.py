"""Whether a backup is complete, and fits the guest's disks."""

from __future__ import annotations

from kisscluster.backup.restore_fit import describe, misfits, missing
from kisscluster.backup.store.saved_definition import read
from tests.unit.backup.old_backup import OLD_DEFINITION

GIB, MIB = 1 << 30, 1 << 20


def test_restore_names_the_disks_whose_images_are_missing_or_too_short_in_the_backup() -> None:
    """A DRBD device may be a few KiB smaller than the size in its definition."""
    images = {0: 20 * GIB - 700 * 1024, 1: 512 * MIB, 100: 540672}
    planned = read("mail.yml", "mail", OLD_DEFINITION).planned
    assert planned.keys() == images.keys() and missing(planned, images) == []
    assert missing(planned, {0: 19 * GIB, 1: 512 * MIB}) == ["disk 0", "firmware variables"]


def test_restore_names_the_images_that_do_not_fit_the_guests_disks_and_describes_the_others() -> None:
    there = {0: 30 * GIB, 1: 512 * MIB, 2: GIB, 100: 4 * MIB}
    assert misfits({0: 20 * GIB, 1: 512 * MIB, 100: 540672}, there) == []
    assert misfits({0: 31 * GIB, 3: GIB, 101: MIB}, there) == [
        "disk 0 has 30G, but its image has 31G",
        "the backup has disk 3, but the guest does not: see `disks` in its definition",
        "the backup has TPM state, but the guest does not: see `tpm` in its definition"]
    assert describe({0: 20 * GIB, 1: 512 * MIB, 100: 1}, there) == [
        "disk 0, 30G: will be overwritten; its image has 20G, and the rest will be empty",
        "disk 1, 512M: will be overwritten", "disk 2, 1G: unchanged, not in the backup",
        "firmware variables: will be overwritten"]
