"""Others can write to the store: whatever they put there is refused clearly, and reaches no file of the node."""

from __future__ import annotations

import errno
import io
import os
import runpy
import struct
import subprocess
import sys
import tarfile
import tracemalloc
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from kisscluster.backup.store import reader, untrusted, write_image
from kisscluster.backup.store.writer import Folder
from kisscluster.base.exits import Failure
from kisscluster.hypervisor.block_filters import Disk
from tests.cli import test_restore
from tests.cli.node import FakeNode
from tests.cli.test_restore import MIB, is_restored

guest, backup, peer = test_restore.guest, test_restore.backup, test_restore.peer
SECRET = b"root's own" * 1000
IMAGE = "qemu-img create -qf qcow2"


@pytest.fixture
def secret(tmp_path: Path) -> Path:
    """A file of the node, as large as a disk."""
    (tmp_path / "secret").write_bytes(SECRET.ljust(2 * MIB, b"\0"))
    return tmp_path / "secret"


def is_untouched(guest: dict[int, Path]) -> bool:
    return all(set(disk.read_bytes()) == set(b"old ") for disk in guest.values())


@pytest.mark.parametrize("packed", [False, True])
@pytest.mark.parametrize(("spoil", "why"), [
    (f"{IMAGE} -F raw -b SECRET disk1.qcow2", "disk1.qcow2: it needs another file"),
    (f"{IMAGE} -o data_file=data,data_file_raw=on disk1.qcow2 2M", "disk1.qcow2: it needs another file"),
    ("rm disk1.qcow2; ln -s SECRET disk1.raw", "expected a regular file"),
    ("ln -sf SECRET firmware.fd", "expected a regular file"),
    ("ln -s SECRET _defaults.yml", "expected a regular file"),
    ("rm disk1.qcow2; mkfifo disk1.raw", "expected a regular file"),
    ("rm disk1.qcow2; truncate -s 8T disk1.raw", "disk1.raw: it has 8388608 MiB: expected at most 2"),
    ("truncate -s 197000 disk1.qcow2", "disk1.qcow2: it is damaged or truncated"),
    (f"{IMAGE} -o cluster_size=512,refcount_bits=64 disk1.qcow2 2M", "expected clusters of 64 KiB"),
    ("truncate -s 16G disk1.qcow2", "at most"),
    ("truncate -s 2M disk1.raw", "expected one image of each disk"),
    ("echo text > disk1.qcow2", "expected an image in the format qcow2"),
    ("truncate -s 1G web1.yml", "more than 64 KiB"),
    ("mv web1.yml web2.yml", "it holds web2.yml: expected web1.yml"),
])
def test_a_file_that_is_no_image(node: FakeNode, guest: dict[int, Path], backup: Path, secret: Path, spoil: str,
                                 why: str, packed: bool) -> None:
    subprocess.run(spoil.replace("SECRET", str(secret)), shell=True, cwd=backup, check=True)
    typed = f"{backup}.tar.zst" if packed else str(backup)
    if packed:
        subprocess.run(f"tar --sparse --zstd -cf {typed} *.yml [df]*", shell=True, cwd=backup, check=True)
    done = node.call("kc-restore", "--yes", "--scratch", str(node.base), typed)
    assert done.returncode in (69, 78) and why in done.stderr, done.stderr
    assert is_untouched(guest) and "root's" not in done.stderr


def test_a_link_in_the_place_of_a_backup(node: FakeNode, guest: dict[int, Path], backup: Path) -> None:
    """One that the user has made, and named otherwise, is followed."""
    for name, status in (("web1_2026-12-22_020000", 69), ("latest", 107)):
        backup.with_name(name).symlink_to(backup)
        done = node.call("kc-restore", str(backup.with_name(name)))
        assert done.returncode == status and ("it is a link" in done.stderr) == (status == 69), done.stderr


def test_a_definition_that_names_what_the_node_has(node: FakeNode, guest: dict[int, Path], backup: Path,
                                                   peer: Path) -> None:
    own = backup / "web1.yml"
    text = own.read_text().replace("import: [", '"import": [/dev/sda, ')
    text += "was: web2\npool: /etc/cron.d\niso: /etc/shadow\nextra: -S\n"
    (node.etc / "vm/web1.conf").unlink()
    own.write_text(f"{text}identity: web2\n")
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 107 and "that is the guest web2" in done.stderr
    assert not (node.base / "configured").exists()
    own.write_text(text)
    with node.qemu():
        assert node.call("kc-restore", "--yes", str(backup)).returncode == 0
    taken = [line for line in (node.base / "configured").read_text().splitlines() if not line.startswith("#")]
    assert "disks: [3M, 2M]" in taken and not [line for line in taken if "/" in line or "web2" in line or "-S" in line]


def name_data_file(image: Path, data: Path) -> None:
    """In place, as the administrator of a NAS can: from now on QEMU takes that file for the disk's data."""
    name = os.fsencode(data)
    with image.open("r+b") as file:
        length = struct.unpack(">I", file.read(104)[100:])[0]
        file.seek(79)
        features = file.read(1)[0]
        file.seek(79)
        file.write(bytes([features | 4]))
        file.seek(length)
        file.write(b"DATA" + struct.pack(">I", len(name)) + name + bytes(16))


def test_an_image_that_changes_after_it_was_checked(backup: Path, secret: Path, tmp_path: Path) -> None:
    device = tmp_path / "device"
    device.write_bytes(bytes(2 * MIB))
    with closing(reader.opened(str(backup), "")) as opened:
        found = opened.read({1: 2 * MIB}, int)
        name_data_file(backup / "disk1.qcow2", secret)
        told = subprocess.run(["qemu-img", "info", backup / "disk1.qcow2"], capture_output=True, text=True)
        assert f"data file: {secret}" in told.stdout
        opened.write(found, {1: str(device)}, int)
    assert set(device.read_bytes()) == {8}


def test_an_image_that_shrinks_after_it_was_checked(backup: Path, tmp_path: Path) -> None:
    (backup / "disk1.qcow2").unlink()
    for file in (backup / "disk1.raw", tmp_path / "device"):
        file.write_bytes(bytes(2 * MIB))
    with closing(reader.opened(str(backup), "")) as opened:
        found = opened.read({1: 2 * MIB}, int)
        os.truncate(backup / "disk1.raw", 4096)
        with pytest.raises(Failure, match="truncated while it was read"):
            opened.write(found, {1: str(tmp_path / "device")}, int)


def test_a_link_in_the_place_of_an_unfinished_backup(secret: Path, tmp_path: Path) -> None:
    target = Folder(str(tmp_path), "web1")
    target.make()
    os.rename(target.part, tmp_path / "moved")
    os.symlink(tmp_path, target.part)
    with pytest.raises(Failure, match="another file in its place"):
        target.finish()
    target.undo()
    assert secret.exists() and not os.path.lexists(target.part)


@pytest.mark.parametrize("trick", ["link before", "link meanwhile", "header"])
def test_a_backup_is_written_to_no_other_file(secret: Path, tmp_path: Path, trick: str) -> None:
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
def test_a_table_that_was_not_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, silently: bool) -> None:
    """qcow2 writes it last, and qemu-nbd ends with 0 whatever became of it: the disk would read as zeroes."""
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
        words = ["qemu-io", "-f", "raw", "-c", "write -P 1 0 1M", f"nbd+unix:///disk?socket={socket}"]
        subprocess.run(words, stdout=subprocess.DEVNULL)
        with pytest.raises((Failure, OSError), match="damaged" if silently else "No space left"):
            receiver.finish(lambda done: None)
    target.undo()


def test_a_sparse_file_that_never_ends(tmp_path: Path) -> None:
    header = tarfile.TarInfo("disk0.raw")
    header.type, header.size = tarfile.GNUTYPE_SPARSE, 1 << 60
    (tmp_path / "it.tar").write_bytes(header.tobuf(tarfile.GNU_FORMAT) + bytes(10240))
    with closing(reader.opened(str(tmp_path / "it.tar"), "")) as opened, pytest.raises(Failure, match="more space"):
        opened.head()


def test_a_header_that_announces_gigabytes(tmp_path: Path) -> None:
    header = tarfile.TarInfo("././@LongLink")
    header.type, header.size = tarfile.GNUTYPE_LONGNAME, 3 << 30
    archive = tmp_path / "bomb.tar"
    archive.write_bytes(header.tobuf(tarfile.GNU_FORMAT))
    os.truncate(archive, 3 << 30)
    tracemalloc.start()
    try:
        with closing(reader.opened(str(archive), "")) as opened, pytest.raises(Failure, match="belong to no file"):
            opened.head()
        assert tracemalloc.get_traced_memory()[1] < 16 * MIB
    finally:
        tracemalloc.stop()


def test_a_server_that_sends_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(untrusted, "STALL_TIMEOUT", 0.2)
    with pytest.raises(Failure, match="nas:it: .*no data for 0.2 s"):
        reader.Archive("nas:it", "", ["sleep", "1000"], "").head()


def test_only_one_module_opens_the_store(node: FakeNode, guest: dict[int, Path], backup: Path,
                                         monkeypatch: pytest.MonkeyPatch) -> None:
    """And no other program gets the name of a file in it."""
    log, run_path = node.base / "opened", runpy.run_path

    def watched(*given: Any, **more: Any) -> None:
        out = log.open("w", buffering=1)

        def hook(event: str, values: tuple[object, ...]) -> None:
            opens = event in ("open", "os.listdir", "os.scandir", "os.posix_spawn", "subprocess.Popen")
            if opens and str(backup) in str(values):
                print(sys._getframe(1).f_globals["__name__"], file=out)
        sys.addaudithook(hook)
        run_path(*given, **more)

    monkeypatch.setattr(runpy, "run_path", watched)  # the command is a copy of this process
    node.facts({"local/stopped/web1": "yes 1"})
    for words in (["kc-restore", "--yes"], ["kc-prove", "-n"]):
        node.call(*words, str(backup))
        assert set(log.read_text().split()) == {untrusted.__name__}
    assert is_restored(guest)


NAMES = ["web1.yml", "a/web2.yml", "disk0.raw", "../../disk0.raw", "disk0.qcow2", "disk9.raw", "firmware.fd", ".."]
TYPES = [tarfile.REGTYPE] * 6 + [tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.FIFOTYPE, tarfile.BLKTYPE, tarfile.DIRTYPE,
                                 tarfile.XHDTYPE, tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_SPARSE]
MEMBERS = st.tuples(st.sampled_from(NAMES), st.sampled_from(TYPES), st.sampled_from([0, 1, 512, -512, MIB, 1 << 62]))
PATCHES = st.lists(st.tuples(st.integers(4, 111), st.integers(0, 255)), max_size=3)
SEEDED = settings(derandomize=True, max_examples=40, suppress_health_check=list(HealthCheck), deadline=None)


def restore(path: Path, secret: Path) -> None:
    """It is refused, or written; nothing of the node's file is read or changed, and nothing is left."""
    before, device, scratch = secret.read_bytes(), secret.with_name("device"), secret.with_name("scratch")
    device.write_bytes(bytes(3 * MIB))
    scratch.mkdir(exist_ok=True)
    with closing(reader.opened(str(path), str(scratch))) as opened:
        try:
            opened.head()
            opened.write(opened.read({0: 3 * MIB}, int), {0: str(device)}, int)
        except Failure as failure:
            assert str(failure).startswith(str(path))
    assert SECRET[:10] not in device.read_bytes() and secret.read_bytes() == before and not list(scratch.iterdir())


@SEEDED
@given(members=st.lists(MEMBERS, min_size=1, max_size=3))
def test_any_archive(secret: Path, members: list[tuple[str, bytes, int]]) -> None:
    stream = io.BytesIO()
    for name, kind, size in [("web1.yml", tarfile.REGTYPE, 1), *members]:
        header = tarfile.TarInfo(name)
        header.type, header.size, header.linkname = kind, size, str(secret)
        stream.write(header.tobuf(tarfile.GNU_FORMAT) + b"1" * (-(-min(size, MIB) // 512) * 512))
    archive = secret.with_name("it.tar")
    archive.write_bytes(stream.getvalue() + bytes(1024))
    restore(archive, secret)


@SEEDED
@given(patches=PATCHES, backed=st.booleans())
def test_any_header_of_an_image(backup: Path, secret: Path, patches: list[tuple[int, int]], backed: bool) -> None:
    image = backup / "disk0.qcow2"
    subprocess.run([*IMAGE.split(), *["-F", "raw", "-b", str(secret)] * backed, image, "2M"], check=True)
    with image.open("r+b") as file:
        for at, value in patches:
            os.pwrite(file.fileno(), bytes([value]), at)
    restore(backup, secret)
