"""The names of the guest mail's backups, and names that only look like them."""

from pathlib import Path

MAIL = [f"mail_2026-12-{day}_020000" for day in (19, 20, 21)]
OTHERS = ["mail-01_2026-12-21_020000", "mail_2_2026-12-21_020000", "mail", "mail_2026-12-21_020000.old",
          "old.mail_2026-12-21_020000", ".mail_2026-12-22_020000.part", "mail_2026-12-22_0200"]


def names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())
