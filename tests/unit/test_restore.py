"""What kc-restore makes of the definition in a backup, and whether the disks fit."""

from __future__ import annotations

from kisscluster.backup.restore_fit import describe, misfits, missing
from kisscluster.backup.store.saved_definition import definition, read

# As the release f08fbe7 wrote it. The title of its manual's section is escaped, so that the linter does not look
# for it in today's manual. An administrator has then spread a list over several lines.
OLD_DEFINITION = """\
# mail, as it was at 2026-11-30 02:00:00 +0100. To have it back: docs/guests.md, \"Restore\".
# Beside mail itself it needs another name, and no mac and identity.
node: node1
memory: 2048
mac:
  - "52:54:00:12:34:56"
identity: 4dea22b3-1d52-48f3-a516-782e98ab3fa0
firmware: uefi
disks: [20G, 512M]
import: [/srv/backup/mail_2026-11-30_020000/disk0.qcow2, /srv/backup/mail_2026-11-30_020000/disk1.qcow2]
nvram: /srv/backup/mail_2026-11-30_020000/firmware.fd
"""
GIB, MIB = 1 << 30, 1 << 20


def test_definition_from_an_old_release_is_read() -> None:
    old = read("mail.yml", "mail", OLD_DEFINITION)
    assert old.when == "2026-11-30 02:00:00 +0100"
    assert definition(old, "/srv/backup/mail", "node2", ["node1", "node2"], False).splitlines() == [
        "# Made by kc-restore of /srv/backup/mail", "node: node1", "memory: 2048", 'mac: ["52:54:00:12:34:56"]',
        'identity: "4dea22b3-1d52-48f3-a516-782e98ab3fa0"', "firmware: uefi", "disks: [20G, 512M]"]
    second = definition(old, "it", "new2", ["new1", "new2"], True)
    assert second == "# Made by kc-restore of it\nnode: new2\nmemory: 2048\nfirmware: uefi\ndisks: [20G, 512M]\n"


def test_missing_and_short_images_are_named() -> None:
    """A DRBD device may be a few KiB smaller than the size in its definition."""
    images = {0: 20 * GIB - 700 * 1024, 1: 512 * MIB, 100: 540672}
    planned = read("mail.yml", "mail", OLD_DEFINITION).planned
    assert planned.keys() == images.keys() and missing(planned, images) == []
    assert missing(planned, {0: 19 * GIB, 1: 512 * MIB}) == ["disk 0", "firmware variables"]


def test_images_are_compared_with_the_guests_disks() -> None:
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
