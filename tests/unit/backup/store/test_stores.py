"""The value of the key `backup` chooses the kind of store."""

from pathlib import Path
from unittest import mock

import pytest

from kisscluster.backup.store.folder_store import FolderStore
from kisscluster.backup.store.names import ARCHIVE
from kisscluster.backup.store.restic import PASSWORD
from kisscluster.backup.store.restic_store import ResticStore
from kisscluster.backup.store.ssh_store import SshStore
from kisscluster.backup.store.stores import open_store, unusable
from kisscluster.base.config import load
from tests.cli.node import FakeNode
from tests.unit.backup.store.backup_names import MAIL


@pytest.mark.parametrize(("text", "kind"), [
    ("/srv/backup", FolderStore), ("/srv/a:b", FolderStore), ("nas:/srv", SshStore),
    ("restic:sftp:nas:pair", ResticStore)])
def test_backup_setting_selects_a_folder_an_ssh_store_or_a_restic_repository(
        tmp_path: Path, text: str, kind: type) -> None:
    assert type(open_store(mock.Mock(file=f"{tmp_path}/kisscluster.conf"), text)) is kind


def test_backup_setting_restic_colon_path_means_an_ssh_host_until_a_restic_password_exists(tmp_path: Path) -> None:
    config, text = mock.Mock(file=f"{tmp_path}/kisscluster.conf"), f"restic:{tmp_path}/pair"
    assert isinstance(open_store(config, text), SshStore)
    (tmp_path / PASSWORD).touch()
    assert isinstance(open_store(config, text), ResticStore)


@pytest.mark.parametrize("text", ["/srv/backup", "/srv/a:b", "backup@nas:/srv/backup", "nas:/srv"])
def test_ssh_store_counts_as_shared_by_both_nodes_and_a_local_folder_does_not(node: FakeNode, text: str) -> None:
    store = open_store(load(str(node.etc / "kisscluster.conf"), mine="node1"), text)
    assert str(store) == text and store.is_shared == text.startswith(("backup@", "nas"))


def test_backups_on_an_ssh_host_named_restic_are_listed_while_there_is_no_restic_password(
        node: FakeNode, folder: Path) -> None:
    config, text = load(str(node.etc / "kisscluster.conf"), mine="node1"), f"restic:{folder}"
    (folder / f"{MAIL[0]}{ARCHIVE}").touch()
    assert [*open_store(config, text).entries()] == [f"{MAIL[0]}{ARCHIVE}"]
    assert "if you mean a restic repository, put its password into" in unusable(config, "restic:/gone")
    (node.etc / "backup.password").touch()
    assert open_store(config, text).needs_pruning


def test_error_for_a_backup_setting_with_a_capitalised_restic_suggests_the_right_spelling(
        node: FakeNode, folder: Path) -> None:
    config = load(str(node.etc / "kisscluster.conf"), mine="node1")
    assert "if you mean a restic repository, write restic:/gone" in unusable(config, "Restic:/gone")
