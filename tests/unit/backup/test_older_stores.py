"""Whose a backup of release 0.4 or older is."""

from pathlib import Path
from unittest import mock

import pytest

from kisscluster.backup import older_stores
from kisscluster.backup.store.folder_store import FolderStore
from kisscluster.hypervisor.hardware import identity
from tests.cli.node import put
from tests.unit.backup.store.backup_names import MAIL


def test_owner_is_read_from_the_saved_definition_and_unknown_if_that_is_damaged(tmp_path: Path) -> None:
    for name, text in zip(MAIL, ("memory: 64", "disks: [", "identity: post"), strict=True):
        put(tmp_path / name / "mail.yml", text)
    assert older_stores.uuids(FolderStore(str(tmp_path)), MAIL) == [identity("mail"), "", identity("post")]


@pytest.mark.parametrize("owners", [["a"], ["a"] * 300 + ["b"] + ["c"] * 99, ["", *["a"] * 400]])
def test_owners_of_many_backups_are_found_by_reading_a_few(owners: list[str]) -> None:
    with mock.patch.object(older_stores, "uuid_of", side_effect=lambda _, name: owners[int(name)]) as read:
        assert older_stores.uuids(mock.Mock(), [str(number) for number in range(len(owners))]) == owners
    assert read.call_count < 25
