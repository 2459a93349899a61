"""A guest's folder before a start. container/test_confine.py has the real mounts."""

import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.run import Runner
from kisscluster.hypervisor import guest_mounts
from tests.lint.project import LIB

DRY = Runner(True, False, 60)
AS_QEMU = """
import os, sys
from kisscluster.hypervisor.guest_mounts import covered
with covered([]):
    os.execvp("setpriv", ["setpriv", "--reuid=1900000007", "--regid=1900000007", "--clear-groups", *sys.argv[1:]])
"""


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


@pytest.mark.needs("namespaces")
def test_qemu_sees_no_command_line_of_another_user() -> None:
    node = ["unshare", "--pid", "--fork", "--mount-proc", "timeout", "60"]  # its process 1 is root's
    unit = ["unshare", "--mount", sys.executable, "-c", AS_QEMU]
    done = subprocess.run([*node, *unit, "ls", "/proc/1/cmdline", "/proc/self/cmdline"], cwd=LIB.parent,
                          capture_output=True, text=True)
    assert done.stdout == "/proc/self/cmdline\n", done.stderr
