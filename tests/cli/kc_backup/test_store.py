"""The stores for backups: a folder, and a server whose ssh is a local shell here."""

import os
import subprocess
from pathlib import Path

import pytest

from kisscluster.backup.store import folder_store, mounts, reader, untrusted
from kisscluster.backup.store.folder_store import FolderStore
from kisscluster.backup.store.names import ARCHIVE
from kisscluster.backup.store.ssh_store import Archive, PeerFolder, SshStore
from kisscluster.backup.store.stores import open_store, unusable
from kisscluster.backup.store.writer import Folder
from kisscluster.base import clock
from kisscluster.base.config import load
from kisscluster.base.exits import Failure
from tests.cli.node import FakeNode, until

SSH = """\
#!/bin/sh
for line; do :; done
unset LC_ALL
echo Welcome; echo Welcome >&2; printf "to the store: "
exec sh -c "$line"
"""
MAIL = [f"mail_2026-12-{day}_020000" for day in (19, 20, 21)]
OTHERS = ["mail-01_2026-12-21_020000", "mail_2_2026-12-21_020000", "mail", "mail_2026-12-21_020000.old",
          "old.mail_2026-12-21_020000", ".mail_2026-12-22_020000.part", "mail_2026-12-22_0200"]


@pytest.fixture
def folder(node: FakeNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A store whose name needs quoting in every shell."""
    (tmp_path / "bin/setpriv").unlink()  # use the real one
    (tmp_path / "bin/ssh").write_text(SSH)
    (tmp_path / "bin/ssh").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.environ['PATH']}")
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    out = tmp_path / "the site's backups"
    out.mkdir()
    return out


def names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


@pytest.mark.parametrize("host", ["", "backup@nas"])
def test_store_lists_and_removes_only_complete_backups_of_the_given_guest(folder: Path, host: str) -> None:
    ending = ARCHIVE if host else ""
    for name in reversed([*MAIL, *OTHERS]):
        if host:
            (folder / f"{name}{ending}").touch()
        else:
            (folder / name).mkdir()
            (folder / name / f"{name.split('_')[0]}.yml").touch()
    there = SshStore(host, str(folder)) if host else FolderStore(str(folder))
    assert there.names("mail") == [f"{name}{ending}" for name in MAIL]
    there.remove([f"{MAIL[0]}{ending}"])
    assert there.names("mail") == [f"{name}{ending}" for name in MAIL[1:]]
    assert names(folder) == sorted(f"{name}{ending}" for name in [*MAIL[1:], *OTHERS])


def test_backups_dated_in_the_future_count_as_the_oldest(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A wrong clock named them. They are deleted first, and never restored as the newest."""
    ahead = ["mail_2031-01-01_020000", "mail_2031-01-02_020000"]
    for name in (*MAIL, *ahead):
        (folder / name).mkdir()
        (folder / name / "mail.yml").touch()
    for now, order in ((1798000000.0, [*ahead, *MAIL]), (0.0, [*MAIL, *ahead])):  # 2026-12-23; an unset clock
        monkeypatch.setattr(clock, "wall", lambda now=now: now)
        assert FolderStore(str(folder)).names("mail") == order


def test_symlink_in_the_store_is_removed_and_not_followed(folder: Path, tmp_path: Path) -> None:
    """Otherwise it would remain under a hidden name, and block all further backups of that guest."""
    (tmp_path / "mail.yml").touch()
    for name in (MAIL[0], f".{MAIL[1]}.part"):
        (folder / name).symlink_to(tmp_path)
    assert not FolderStore(str(folder)).sizes()
    FolderStore(str(folder)).remove([MAIL[0]])
    new = Folder(str(folder), "mail")
    new.make()
    new.undo()
    assert not names(folder) and (tmp_path / "mail.yml").exists()


def test_named_pipe_in_an_ssh_store_is_refused_without_waiting(folder: Path) -> None:
    os.mkfifo(folder / f"{MAIL[0]}.tar.zst")
    with pytest.raises(Failure, match="expected a regular file or a folder"):
        reader.opened(f"nas:{folder}/{MAIL[0]}.tar.zst", "", "mail").head()


def test_folder_without_a_definition_is_not_listed_as_a_backup(folder: Path) -> None:
    (folder / MAIL[0]).mkdir()
    (folder / MAIL[0] / "notes").touch()
    assert not FolderStore(str(folder)).names("mail")


@pytest.mark.parametrize("text", ["/srv/backup", "/srv/a:b", "backup@nas:/srv/backup", "nas:/srv"])
def test_store_setting_selects_a_local_folder_or_a_shared_ssh_store(node: FakeNode, text: str) -> None:
    store = open_store(load(str(node.etc / "kisscluster.conf"), mine="node1"), text)
    assert str(store) == text and store.is_shared == text.startswith(("backup@", "nas"))


def test_host_named_restic_stays_an_ssh_store_without_a_password_file(node: FakeNode, folder: Path) -> None:
    config, text = load(str(node.etc / "kisscluster.conf"), mine="node1"), f"restic:{folder}"
    (folder / f"{MAIL[0]}{ARCHIVE}").touch()
    assert open_store(config, text).names("mail") == [f"{MAIL[0]}{ARCHIVE}"]
    assert "if you mean a restic repository, put its password into" in unusable(config, "restic:/gone")
    (node.etc / "backup.password").touch()
    assert open_store(config, text).needs_pruning


@pytest.mark.parametrize("host", ["", "nas:"])
def test_probing_a_store_leaves_no_file_in_it(node: FakeNode, folder: Path, host: str) -> None:
    config = load(str(node.etc / "kisscluster.conf"), mine="node1")
    assert not unusable(config, f"{host}{folder}") and not names(folder)
    assert "gone" in unusable(config, f"{host}{folder}/gone")


def test_archive_gets_its_final_name_only_when_it_is_complete(folder: Path) -> None:
    there = SshStore("nas", str(folder))
    (folder / f".{MAIL[0]}.tar.zst.part").touch()
    (folder / f".{OTHERS[0]}.tar.zst.part").touch()
    archive = Archive(there, "mail")
    archive.make()
    archive.put("mail.yml", b"node: node1\n")
    until(lambda: archive.part in names(folder))
    assert len(names(folder)) == 2 and not there.names("mail")
    archive.finish()
    archive.undo()
    [name] = there.names("mail")
    assert names(folder) == [f".{OTHERS[0]}.tar.zst.part", name] and archive.made == f"nas:{folder}/{name}"
    seen = subprocess.run(["tar", "-xO", "--zstd", "-f", folder / name, "--wildcards", "*.yml"], capture_output=True)
    assert seen.stdout == b"node: node1\n" and (folder / name).stat().st_mode & 0o777 == 0o600


def test_archive_is_not_written_through_a_symlink(folder: Path, tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    (tmp_path / "secret").write_text("mine")
    first, second = (Archive(SshStore("nas", str(folder)), vm) for vm in ("mail", "shop"))
    (folder / first.file).symlink_to(tmp_path / "other")
    first.put("mail.yml", b"node: node1\n")
    first.finish()
    assert (folder / first.file).is_file() and not names(tmp_path / "other")
    (folder / second.part).symlink_to(tmp_path / "secret")
    with pytest.raises(Failure, match="exists|cannot overwrite"):
        second.put("shop.yml", b"node: node1\n")
        second.finish()
    for archive in (first, second):
        archive.undo()
    assert (tmp_path / "secret").read_text() == "mine"


def test_name_with_a_newline_is_not_listed_as_a_backup(folder: Path) -> None:
    for name in (MAIL[0], f"{MAIL[1]}\n"):
        (folder / name).mkdir()
        (folder / name / "mail.yml").touch()
    (folder / f"{MAIL[2]}.tar.zst\n").touch()
    there = SshStore("nas", str(folder))
    assert PeerFolder("nas", str(folder)).names("mail") == [*there.sizes()] == MAIL[:1]
    assert not there.names("mail")


def test_aborted_archive_leaves_no_file(folder: Path) -> None:
    archive = Archive(SshStore("nas", str(folder)), "mail")
    archive.make()
    archive.put("mail.yml", b"node: node1\n")
    archive.undo()
    assert not names(folder)


@pytest.mark.parametrize(("script", "why"), [
    ('read -r eaten; exec sh -c "$line"', r"bytes were sent, but \d+ arrived"),
    ('sh -c "$line"; case $line in *tail*) echo Goodbye ;; esac', "the backup cannot be read back"),
])
def test_archive_is_rejected_if_it_cannot_be_read_back_whole(folder: Path, script: str, why: str) -> None:
    (folder.parent / "bin/ssh").write_text(f"#!/bin/sh\nfor line; do :; done\n{script}\n")
    archive = Archive(SshStore("nas", str(folder)), "mail")
    archive.put("disk0.raw", os.urandom(1 << 16))
    with pytest.raises(Failure, match=why):
        archive.finish()
    archive.undo()
    assert not names(folder)


def test_upload_gives_up_on_a_server_that_takes_no_data(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(untrusted, "STALL_TIMEOUT", 0.5)
    (folder.parent / "bin/ssh").write_text("#!/bin/sh\ncase $* in *cat*) exec sleep 1000 ;; esac\n")
    archive = Archive(SshStore("nas", str(folder)), "mail")
    with pytest.raises(Failure, match="it has taken no data for 0.5 s"):
        for _ in range(1000):
            archive.put("disk0.raw", os.urandom(1 << 20))
    archive.undo()


def test_error_message_of_the_ssh_server_is_reported(folder: Path) -> None:
    with pytest.raises(Failure, match=r"^nas:/gone: .*gone"):
        Archive(SshStore("nas", "/gone"), "mail").make()
    for size in (1, 1 << 26):  # the error comes at the end, or during the upload
        archive = Archive(SshStore("nas", "/gone"), "mail")
        with pytest.raises(Failure, match=r"^nas:/gone: .*gone"):
            archive.put("disk", os.urandom(size))
            archive.finish()
        archive.undo()
    (folder.parent / "bin/ssh").write_text("#!/bin/sh\necho Host key verification failed. >&2\nexit 255\n")
    with pytest.raises(Failure, match="^nas:/srv: Host key verification failed"):
        SshStore("nas", "/srv").names("mail")


def test_store_on_an_unmounted_file_system_is_refused(folder: Path) -> None:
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


def test_hanging_mounted_store_fails_after_a_timeout(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (folder.parent / "bin/stat").write_text("#!/bin/sh\nexec sleep 60\n")
    (folder.parent / "bin/stat").chmod(0o755)
    monkeypatch.setattr(folder_store, "COMMAND_TIMEOUT", 0.5)
    with pytest.raises(Failure, match="does not answer: is its server on"):
        FolderStore(str(folder)).names("mail")


def test_upload_gives_up_on_a_server_that_stalls_after_the_last_byte(
        folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(untrusted, "STALL_TIMEOUT", 0.5)
    (folder.parent / "bin/ssh").write_text("#!/bin/sh\ncase $* in *cat*) cat > /dev/null; exec sleep 20 ;; esac\n")
    archive = Archive(SshStore("nas", str(folder)), "mail")
    archive.put("mail.yml", b"node: node1\n")
    with pytest.raises(Failure, match="no answer for 0.5 s"):
        archive.finish()
    archive.undo()


def test_store_written_as_restic_with_a_capital_gets_a_hint(node: FakeNode, folder: Path) -> None:
    config = load(str(node.etc / "kisscluster.conf"), mine="node1")
    assert "if you mean a restic repository, write restic:/gone" in unusable(config, "Restic:/gone")
