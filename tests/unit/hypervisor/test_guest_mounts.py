"""A guest's folder before a start. container/test_confine.py has the real mounts."""

import os
import socket
from pathlib import Path

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.run import Runner
from kisscluster.hypervisor import guest_mounts

DRY = Runner(True, False, 60)


def test_clearing_a_folder_removes_everything_and_follows_no_link(tmp_path: Path) -> None:
    own, other = tmp_path / "web1", tmp_path / "web2"
    for folder in (own, other):
        (folder / "pid").mkdir(parents=True)
    for link in ("saved", "pid/link"):
        (own / link).symlink_to(other)
    os.mkfifo(own / "qmp")
    guest_mounts.clear(str(own), "")
    assert (os.listdir(own), os.listdir(other)) == ([], ["pid"])


@pytest.mark.parametrize("name", ["saved", "share"])
def test_socket_of_a_snapshot_or_of_extra_is_neither_removed_nor_hidden(
        tmp_path: Path, name: str, capsys: pytest.CaptureFixture[str]) -> None:
    with socket.create_server(f"{tmp_path}/{name}", family=socket.AF_UNIX), pytest.raises(Failure, match="would hide"):
        guest_mounts.bound(DRY, str(tmp_path), f"-chardev socket,id=fs,path={tmp_path}/share")
    assert (tmp_path / name).is_socket() and not capsys.readouterr().out


def test_mount_that_does_not_reach_the_unit_is_undone(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Failure, match="does not inherit"):
        guest_mounts.bound(DRY, str(tmp_path), "")
    assert [line.split()[0] for line in capsys.readouterr().out.splitlines()] == ["mount", "umount"]
