"""The definition in a backup of an early release."""

from __future__ import annotations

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
