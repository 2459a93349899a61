"""Temporary folders, and the free space beside them."""

import os
from pathlib import Path

import pytest

from kisscluster.base.scratch import leaves_room, own_folder

NO_PROCESS = 1 << 23  # above the kernel's highest pid


def test_only_temporary_folders_of_dead_runs_of_the_same_program_are_removed(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.argv", ["/usr/bin/kc-prove"])
    kept = {f"kc-prove.{os.getppid()}.a", f"kc-backup.{NO_PROCESS}.a", "kc-prove.notes"}
    for name in (*kept, f"kc-prove.{NO_PROCESS}.a"):
        (tmp_path / name).mkdir()
    own = Path(own_folder(str(tmp_path)))
    assert set(os.listdir(tmp_path)) == {*kept, own.name}


@pytest.mark.parametrize(("total", "free", "size", "fits"), [
    (100_000, 300, 44, True), (100_000, 300, 45, False), (100, 30, 20, True), (100, 30, 21, False)])
def test_temporary_files_must_leave_256_mib_or_a_tenth_of_the_file_system_free(
        total: int, free: int, size: int, fits: bool) -> None:
    """All sizes are in MiB."""
    found = os.statvfs_result((1 << 20, 1 << 20, total, free, free, 0, 0, 0, 0, 255))
    assert leaves_room(found, size=size << 20) is fits
