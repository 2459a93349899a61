"""A folder on another machine as the store for backups. A local shell stands in for ssh."""

import os
import subprocess
from pathlib import Path

import pytest

from kisscluster.backup.store import reader, untrusted
from kisscluster.backup.store.ssh_store import Archive, PeerFolder, SshStore
from kisscluster.base.exits import Failure
from tests.cli.node import until
from tests.unit.backup.store.backup_names import MAIL, OTHERS, names

pytestmark = pytest.mark.needs("zstd")


def test_named_pipe_in_an_ssh_store_is_refused_without_waiting(folder: Path) -> None:
    os.mkfifo(folder / f"{MAIL[0]}.tar.zst")
    with pytest.raises(Failure, match="expected a regular file or a folder"):
        reader.opened(f"nas:{folder}/{MAIL[0]}.tar.zst", "", "mail").head()


def test_backup_sent_over_ssh_gets_its_final_name_only_when_it_is_complete(folder: Path) -> None:
    there = SshStore("nas", str(folder))
    (folder / f".{MAIL[0]}.tar.zst.part").touch()
    (folder / f".{OTHERS[0]}.tar.zst.part").touch()
    archive = Archive(there, "mail")
    archive.make()
    archive.put("mail.yml", b"node: node1\n")
    until(lambda: archive.part in names(folder))
    assert len(names(folder)) == 2 and not there.entries()
    archive.finish()
    archive.undo()
    [name] = there.entries()
    assert names(folder) == [f".{OTHERS[0]}.tar.zst.part", name] and archive.made == f"nas:{folder}/{name}"
    seen = subprocess.run(["tar", "-xO", "--zstd", "-f", folder / name, "--wildcards", "*.yml"], capture_output=True)
    assert seen.stdout == b"node: node1\n" and (folder / name).stat().st_mode & 0o777 == 0o600


def test_backup_sent_over_ssh_is_not_written_through_a_symlink_on_the_server(folder: Path, tmp_path: Path) -> None:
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


def test_file_with_a_newline_in_its_name_is_not_listed_as_a_backup(folder: Path) -> None:
    for name in (MAIL[0], f"{MAIL[1]}\n"):
        (folder / name).mkdir()
        (folder / name / "mail.yml").touch()
    (folder / f"{MAIL[2]}.tar.zst\n").touch()
    there = SshStore("nas", str(folder))
    assert [*PeerFolder("nas", str(folder)).entries()] == MAIL[:1]
    assert not there.entries()


def test_aborted_backup_over_ssh_leaves_no_file_on_the_server(folder: Path) -> None:
    archive = Archive(SshStore("nas", str(folder)), "mail")
    archive.make()
    archive.put("mail.yml", b"node: node1\n")
    archive.undo()
    assert not names(folder)


@pytest.mark.parametrize(("script", "why"), [
    ('read -r eaten; exec sh -c "$line"', r"bytes were sent, but \d+ arrived"),
    ('sh -c "$line"; case $line in *tail*) echo Goodbye ;; esac', "the backup cannot be read back"),
])
def test_backup_over_ssh_fails_if_a_login_script_on_the_server_disturbs_the_data(
        folder: Path, script: str, why: str) -> None:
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
        SshStore("nas", "/srv").entries()


def test_upload_gives_up_on_a_server_that_stalls_after_the_last_byte(
        folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(untrusted, "STALL_TIMEOUT", 0.5)
    (folder.parent / "bin/ssh").write_text("#!/bin/sh\ncase $* in *cat*) cat > /dev/null; exec sleep 20 ;; esac\n")
    archive = Archive(SshStore("nas", str(folder)), "mail")
    archive.put("mail.yml", b"node: node1\n")
    with pytest.raises(Failure, match="no answer for 0.5 s"):
        archive.finish()
    archive.undo()
