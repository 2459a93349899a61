"""kc-restore finds a backup in the store or on the peer."""

import os
import shutil
from pathlib import Path

import pytest

from tests.cli.kc_restore.sample_backup import SIZES
from tests.cli.kc_restore.two_stores import TwoStores
from tests.cli.node import DEAD, FakeNode


def test_restore_selects_the_newest_backup_by_guest_name_and_an_older_one_by_backup_name(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    for command in ("kc-restore", "kc-backup"):
        assert "no line `backup`" in node.call(command, "web1").stderr
    own = node.etc / "vm/web1.conf"
    before = own.read_text()
    own.write_text(f"{before}backup = no\n")
    assert "web1's configuration has `backup = no`" in node.call("kc-restore", "web1").stderr
    own.write_text(before)
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {backup.parent}\n" + conf.read_text())
    older = backup.with_name("web1_2026-12-20_020000")
    older.mkdir()
    (older / "web1.yml").write_text("# web1, as it was at 2026-12-20 02:00:00 +0000.\ndisks: [3M, 2M]\n")
    assert "as it was at 2026-12-21" in node.call("kc-restore", "web1").stderr
    assert "as it was at 2026-12-20" in node.call("kc-restore", older.name).stderr
    gone = node.call("kc-restore", "web1_2026-12-19_020000")
    assert gone.returncode == 69 and "on node1 or node2, found none; node2: " in gone.stderr, "node2 may have it"


def test_restore_finds_backups_in_the_peers_folder(stores: TwoStores, backup: Path) -> None:
    newest, older = stores.add(stores.there, 22), stores.add(stores.there, 18)
    (stores.there / "web1_my own copy").mkdir()
    (stores.there / "web1_my own copy/web1.yml").touch()
    assert f"from 10.0.0.2:{stores.here}/{newest}\n" in stores.question("web1"), "even without a record"
    assert f"from {backup}\n" in stores.question(backup.name)
    for typed in (older, f"{stores.here}/{older}"):  # as kc-backup printed it there
        assert f"from 10.0.0.2:{stores.here}/{older}\n" in stores.question(typed)
    assert "expected web7 in" not in stores.question("web7")
    assert f"expected a backup of web7 in {stores.here} on node1 or node2, found none\n" in stores.question("web7")
    stores.block_ssh("*10.0.0.2*")
    assert f"from 192.0.2.12:{stores.here}/{newest}\n" in stores.question("web1"), "over the LAN"


def test_restore_uses_no_older_backup_if_the_newest_is_on_an_unreachable_peer(stores: TwoStores, backup: Path) -> None:
    stores.block_ssh("*")
    assert f"from {backup}\n" in stores.question("web1")
    stores.record_last("web1_2026-12-22_020000")
    err = stores.question("web1")
    assert f"expected web1_2026-12-22_020000 in {stores.here} on node1 or node2, found {backup.name}; node2: " in err
    stores.record_last("web1_2099-12-22_020000")
    assert f"from {backup}\n" in stores.question("web1"), "that clock was wrong"
    assert "found none; node2: Connection timed out\n" in stores.question("web1_2026-12-22_020000")


def test_restore_names_the_last_backup_of_a_deleted_guest_that_had_its_own_backup_store(stores: TwoStores) -> None:
    """Its line `backup` was deleted with its configuration."""
    stores.node.facts({"../lib/past/backup/web7": "1797000000 nas:/srv/web7/web7_2026-12-21_020000.tar.zst"})
    err = stores.question("web7")
    assert "found none; the last one was made elsewhere: nas:/srv/web7/web7_2026-12-21_020000.tar.zst\n" in err


def test_restore_does_not_search_for_backups_on_a_dead_peer(stores: TwoStores, backup: Path) -> None:
    stores.record_last(backup.name)
    stores.node.links(DEAD)
    (stores.node.base / "bin/ssh").write_text(f"#!/bin/sh\ntouch {stores.node.base}/asked\nexit 255\n")
    assert f"from {backup}\n" in stores.question("web1") and not (stores.node.base / "asked").exists()


def test_restore_searches_the_peer_if_the_local_folder_is_missing(stores: TwoStores, backup: Path) -> None:
    """This node's backup disk may be missing."""
    shutil.rmtree(stores.here)
    assert "No such file or directory: expected an existing folder" in stores.question("web1")
    older = stores.add(stores.there, 18)
    assert f"from 10.0.0.2:{stores.here}/{older}\n" in stores.question("web1")
    stores.record_last(backup.name)
    assert f"expected {backup.name} in {stores.here} on node1 or node2, found {older}; " in stores.question("web1")


def test_restore_reports_that_the_peers_backup_disk_is_not_mounted(stores: TwoStores, backup: Path) -> None:
    """The files below the bare mount point are not the backups."""
    stores.record_last("web1_2026-12-22_020000")
    assert "it was deleted or renamed: name the backup" in stores.question("web1")
    with (stores.there / "fstab").open("a") as stream:
        stream.write(f"UUID=3 {stores.there} ext4 nofail 0 2\n")
    assert f"found {backup.name}; 10.0.0.2:{stores.here}: {stores.there} is not mounted\n" in stores.question("web1")


def test_restore_searches_the_peer_if_the_local_folder_denies_access(
        stores: TwoStores, backup: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A file server may squash root."""
    older, look = stores.add(stores.there, 18), os.listdir

    def listdir(path: str) -> list[str]:
        if path == str(stores.here):
            raise PermissionError(13, "Permission denied", path)
        return look(path)

    monkeypatch.setattr(os, "listdir", listdir)  # the command is a copy of this process
    assert f"from 10.0.0.2:{stores.here}/{older}\n" in stores.question("web1")
    assert f"found none; {stores.here}: Permission denied\n" in stores.question(backup.name)


def test_restore_reads_a_backup_locally_if_both_nodes_share_the_folder(stores: TwoStores, backup: Path) -> None:
    shutil.rmtree(stores.there)
    stores.there.symlink_to(stores.here)
    assert f"from {backup}\n" in stores.question("web1")


def test_restore_finds_the_backup_of_a_guest_whose_own_name_looks_like_a_backups_name(stores: TwoStores) -> None:
    name = "web1_2026-12-21_020000"
    stores.node.volumes(name, SIZES, 31)
    (stores.node.etc / f"vm/{name}.conf").write_text((stores.node.etc / "vm/web1.conf").read_text())
    own = stores.add(stores.here, 22, name)
    assert f"from {stores.here}/{own}\n" in stores.question(name)
