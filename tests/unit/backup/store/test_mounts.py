"""A local store below a mount point of /etc/fstab."""

from pathlib import Path

import pytest

from kisscluster.backup.store.mounts import unmounted


def test_only_an_unmounted_fstab_entry_at_or_above_the_backup_folder_is_reported(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    assert unmounted(f"{tmp_path}/my nas") == "", "there is no fstab"
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/fstab").write_text(
        f"nas:/a {tmp_path}/my\\040nas nfs defaults\n #nas:/b {tmp_path}/old nfs defaults\nproc /proc proc defaults\n")
    assert unmounted(f"{tmp_path}/my nas") == unmounted(f"{tmp_path}/my nas/pair") == f"{tmp_path}/my nas"
    assert [unmounted(folder) for folder in (f"{tmp_path}/my nas2", f"{tmp_path}/old", "/proc/sys")] == ["", "", ""]
