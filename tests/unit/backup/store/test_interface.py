"""What a folder and an ssh store both do for the commands."""

from pathlib import Path

import pytest

from kisscluster.backup.store.folder_store import FolderStore
from kisscluster.backup.store.names import ARCHIVE
from kisscluster.backup.store.ssh_store import SshStore
from kisscluster.backup.store.stores import unusable
from kisscluster.base.config import load
from tests.cli.node import FakeNode
from tests.unit.backup.store.backup_names import MAIL, OTHERS, names


@pytest.mark.parametrize("host", ["", "backup@nas"])
def test_backup_store_lists_and_removes_only_complete_backups(folder: Path, host: str) -> None:
    ending = ARCHIVE if host else ""
    for name in reversed([*MAIL, *OTHERS]):
        if host:
            (folder / f"{name}{ending}").touch()
        else:
            (folder / name).mkdir()
            (folder / name / f"{name.split('_')[0]}.yml").touch()
    there = SshStore(host, str(folder)) if host else FolderStore(str(folder))
    others, deleted = [OTHERS[0], OTHERS[4], *([OTHERS[1]] if host else [])], list[str]()
    assert sorted(there.entries()) == [f"{name}{ending}" for name in sorted([*MAIL, *others])]
    there.remove([f"{MAIL[0]}{ending}"], deleted.append)
    assert sorted(there.entries()) == [f"{name}{ending}" for name in sorted([*MAIL[1:], *others])]
    assert deleted == [f"{MAIL[0]}{ending}"]
    assert names(folder) == sorted(f"{name}{ending}" for name in [*MAIL[1:], *OTHERS])


@pytest.mark.parametrize("host", ["", "nas:"])
def test_check_of_a_backup_store_leaves_no_file_in_it_and_reports_a_missing_folder(
        node: FakeNode, folder: Path, host: str) -> None:
    config = load(str(node.etc / "kisscluster.conf"), mine="node1")
    assert not unusable(config, f"{host}{folder}") and not names(folder)
    assert "gone" in unusable(config, f"{host}{folder}/gone")


@pytest.mark.parametrize("slash", ["", "/"])
def test_address_of_a_backup_is_the_same_if_the_store_is_written_with_a_final_slash(slash: str) -> None:
    assert FolderStore(f"/srv{slash}").address(MAIL[0]) == f"/srv/{MAIL[0]}"
    assert SshStore("nas", f"/srv{slash}").address(MAIL[0]) == f"nas:/srv/{MAIL[0]}"
