"""The pages warn of pitfalls that no program can prevent. Only technical terms are matched, so rewording is free."""

from __future__ import annotations

import re

import pytest

from tests.lint.project import text

# The page, and patterns that all have to occur in one of its sections
PITFALLS = {
    "change-to-virtio": ("docs/guests.md", ["Windows", r"extra: .?-device virtio-scsi-pci,id=\w+"]),
    "cd-after-migration": ("docs/guests.md", [r"\bCD\b[^.]*(migrat|\bmove)|migrat[^.]*\bCD\b"]),
    "long-stop-timeout": ("man/kisscluster-vm.5", ["stop_timeout", "JobTimeoutSec", r"reboot\.target"]),
    "old-fence-timeout": ("debian/NEWS", [r"\b0\.1\b", "fence_timeout = 30"]),
    "new-fence-timeout": ("docs/fencing.md", ["fence_timeout = 30", "split brain"]),
    "old-nightly-script": ("debian/NEWS", [r"/etc/cron\.daily/backup"]),
    "vss-copy-backup": ("docs/backup.md", [r"Services\\QEMU Guest Agent VSS Provider", r"VssOption\b[^.]*\b5\b"]),
    "freeze-hook": ("docs/backup.md", [r"/etc/qemu/qemu-ga\.conf", "fsfreeze-hook=/etc/qemu/fsfreeze-hook"]),
}


def sections(page: str) -> list[str]:
    """Each in one line."""
    return [" ".join(part.split()) for part in re.split(r"^(?:#+|\.Sh) ", text(page), flags=re.M)]


@pytest.mark.parametrize("pitfall", PITFALLS)
def test_the_manual_warns_of_each_pitfall(pitfall: str) -> None:
    page, patterns = PITFALLS[pitfall]
    found = any(all(re.search(pattern, section) for pattern in patterns) for section in sections(page))
    assert found, f"no section of {page} has {patterns}"


def test_manual_advises_different_automatic_reboot_times_for_the_two_nodes() -> None:
    about = " ".join(section for section in sections("docs/upgrade.md") if "Automatic-Reboot-Time" in section)
    assert len(set(re.findall(r"\b\d\d:\d\d\b", about))) >= 2
