"""A local or mounted folder as the store for backups."""

from pathlib import Path

import pytest

from kisscluster.backup.store import folder_store, mounts
from kisscluster.backup.store.folder_store import FolderStore
from kisscluster.backup.store.writer import Folder
from kisscluster.base.exits import Failure
from tests.unit.backup.store.backup_names import MAIL, names


def test_symlink_in_the_backup_folder_is_removed_without_deleting_its_target(folder: Path, tmp_path: Path) -> None:
    """Otherwise it would remain under a hidden name, and block all further backups of that guest."""
    (tmp_path / "mail.yml").touch()
    for name in (MAIL[0], f".{MAIL[1]}.part"):
        (folder / name).symlink_to(tmp_path)
    FolderStore(str(folder)).remove([MAIL[0]], print)
    new = Folder(str(folder), "mail")
    new.make()
    new.undo()
    assert not names(folder) and (tmp_path / "mail.yml").exists()


def test_folder_without_a_guest_definition_is_not_listed_as_a_backup(folder: Path) -> None:
    (folder / MAIL[0]).mkdir()
    (folder / MAIL[0] / "notes").touch()
    assert not FolderStore(str(folder)).entries()


def test_backup_folder_whose_file_system_in_fstab_is_not_mounted_is_refused(folder: Path) -> None:
    table, point = folder.parent / "etc/fstab", str(folder.parent).replace(" ", "\\040")
    table.write_text(f"# nas:/x {point} nfs soft 0 0\nUUID=1 / ext4 defaults 0 1\nUUID=2 none swap sw 0 0\n\n"
                     "proc /proc proc defaults 0 0\n")
    assert not mounts.unmounted(str(folder)) and not mounts.unmounted("/proc/self")
    FolderStore(str(folder)).check()
    table.write_text(f"nas:/x {folder}".replace(" ", "\\040").replace("\\040", " ", 1) + " nfs soft 0 0\n")
    for inside in (folder, folder / "of mail"):
        with pytest.raises(Failure, match="is not mounted: mount '/"):
            FolderStore(str(inside)).check()
    assert not mounts.unmounted(f"{folder}2")


def test_listing_backups_on_a_hanging_network_mount_fails_after_a_timeout(
        folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (folder.parent / "bin/stat").write_text("#!/bin/sh\nexec sleep 60\n")
    (folder.parent / "bin/stat").chmod(0o755)
    monkeypatch.setattr(folder_store, "COMMAND_TIMEOUT", 0.5)
    with pytest.raises(Failure, match="does not answer: is its server on"):
        FolderStore(str(folder)).entries()
