"""The value of the key `backup` chooses the kind of store. No store is contacted."""

from pathlib import Path
from unittest import mock

import pytest

from kisscluster.backup.store.folder_store import FolderStore
from kisscluster.backup.store.restic import PASSWORD
from kisscluster.backup.store.restic_store import ResticStore
from kisscluster.backup.store.ssh_store import SshStore
from kisscluster.backup.store.stores import open_store


@pytest.mark.parametrize(("text", "kind"), [
    ("/srv/backup", FolderStore), ("/srv/a:b", FolderStore), ("nas:/srv", SshStore),
    ("restic:sftp:nas:pair", ResticStore)])
def test_kind_of_store_follows_from_its_text(tmp_path: Path, text: str, kind: type) -> None:
    assert type(open_store(mock.Mock(file=f"{tmp_path}/kisscluster.conf"), text)) is kind


def test_host_named_restic_stays_an_ssh_store_until_there_is_a_password(tmp_path: Path) -> None:
    config, text = mock.Mock(file=f"{tmp_path}/kisscluster.conf"), f"restic:{tmp_path}/pair"
    assert isinstance(open_store(config, text), SshStore)
    (tmp_path / PASSWORD).touch()
    assert isinstance(open_store(config, text), ResticStore)
