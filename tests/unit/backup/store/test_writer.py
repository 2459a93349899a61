"""Writing a backup into a folder. Others can write there too, but cannot make it overwrite a file of the node."""

import errno
import os
import subprocess
from pathlib import Path

import pytest

from kisscluster.backup.store import write_image
from kisscluster.backup.store.writer import Folder
from kisscluster.base.exits import Failure
from kisscluster.hypervisor.block_filters import Disk
from tests.cli.bad_images import SECRET, name_data_file
from tests.cli.qemu_guest import MIB

pytestmark = pytest.mark.needs("qemu-img")


@pytest.fixture
def secret(tmp_path: Path) -> Path:
    """A file of the node that no backup may change. It is as large as a disk."""
    (tmp_path / "secret").write_bytes(SECRET.ljust(2 * MIB, b"\0"))
    return tmp_path / "secret"


def test_backup_fails_if_a_symlink_replaces_its_unfinished_folder(secret: Path, tmp_path: Path) -> None:
    target = Folder(str(tmp_path), "web1")
    target.make()
    os.rename(target.part, tmp_path / "moved")
    os.symlink(tmp_path, target.part)
    with pytest.raises(Failure, match="another file in its place"):
        target.finish()
    target.undo()
    assert secret.exists() and not os.path.lexists(target.part)


@pytest.mark.parametrize("trick", ["link before", "link meanwhile", "header"])
def test_backup_cannot_be_redirected_into_a_file_of_the_node(secret: Path, tmp_path: Path, trick: str) -> None:
    before, target = secret.read_bytes(), Folder(str(tmp_path), "web1")
    target.make()
    image, socket = Path(target.part) / "disk0.qcow2", tmp_path / "nbd"
    if trick == "link before":
        image.symlink_to(secret)
    refused = ""
    try:
        with target.receive(Disk(0, "", "", MIB + 512), str(socket)) as receiver:
            if trick == "header":
                name_data_file(image, secret)
            else:
                image.unlink()
                image.symlink_to(secret)
            write = ["qemu-io", "-f", "raw", "-c", "write -P 1 0 1M", f"nbd+unix:///disk?socket={socket}"]
            subprocess.run(write, check=True, stdout=subprocess.DEVNULL)
            receiver.finish(lambda done: None)
        target.finish()
    except (Failure, OSError) as error:
        refused = str(error)
    target.undo()
    assert secret.read_bytes() == before
    assert {"link before": "File exists", "link meanwhile": "another file in its place", "header": ""}[trick] in refused


@pytest.mark.parametrize("silently", [False, True])
def test_backup_fails_if_a_qcow2_table_was_not_written(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch, silently: bool) -> None:
    """qcow2 writes it last, and qemu-nbd exits with 0 anyway. The disk would read as zeroes."""
    write = write_image.write

    def lose_table(fd: int, data: bytes, at: int) -> None:
        if len(data) != 1 << 16 or data[:1] != b"\x40":  # its first entry is a compressed cluster
            write(fd, data, at)
        elif not silently:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(write_image, "write", lose_table)
    target, socket = Folder(str(tmp_path), "web1"), tmp_path / "nbd"
    target.make()
    with target.receive(Disk(0, "", "", MIB), str(socket)) as receiver:
        argv = ["qemu-io", "-f", "raw", "-c", "write -P 1 0 1M", f"nbd+unix:///disk?socket={socket}"]
        subprocess.run(argv, stdout=subprocess.DEVNULL)
        with pytest.raises((Failure, OSError), match="damaged" if silently else "No space left"):
            receiver.finish(lambda done: None)
    target.undo()
