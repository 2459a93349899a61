"""Others can write to the store. kc-restore refuses a forged backup, and gives it no file of the node."""

import io
import os
import runpy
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

from kisscluster.backup.store import reader, untrusted
from kisscluster.base.exits import Failure
from tests.cli.bad_images import SECRET
from tests.cli.kc_restore.sample_backup import is_restored
from tests.cli.node import FakeNode
from tests.cli.qemu_guest import MIB

CREATE_IMAGE = "qemu-img create -qf qcow2"
NAMES = ["web1.yml", "a/web2.yml", "disk0.raw", "../../disk0.raw", "disk0.qcow2", "disk9.raw", "firmware.fd", ".."]
TYPES = [tarfile.REGTYPE] * 6 + [tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.FIFOTYPE, tarfile.BLKTYPE, tarfile.DIRTYPE,
                                 tarfile.XHDTYPE, tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_SPARSE]
MEMBERS = st.tuples(st.sampled_from(NAMES), st.sampled_from(TYPES), st.sampled_from([0, 1, 512, -512, MIB, 1 << 62]))
PATCHES = st.lists(st.tuples(st.integers(4, 111), st.integers(0, 255)), max_size=3)
SEEDED = settings(derandomize=True, max_examples=40, suppress_health_check=list(HealthCheck), deadline=None)


def is_untouched(disks: dict[int, Path]) -> bool:
    return all(set(disk.read_bytes()) == set(b"old ") for disk in disks.values())


@pytest.mark.parametrize("packed", [False, True])
@pytest.mark.parametrize(("spoil", "why"), [
    (f"{CREATE_IMAGE} -F raw -b SECRET disk1.qcow2", "disk1.qcow2: it needs another file"),
    (f"{CREATE_IMAGE} -o data_file=data,data_file_raw=on disk1.qcow2 2M", "disk1.qcow2: it needs another file"),
    ("rm disk1.qcow2; ln -s SECRET disk1.raw", "expected a regular file"),
    ("ln -sf SECRET firmware.fd", "expected a regular file"),
    ("ln -s SECRET _defaults.yml", "expected a regular file"),
    ("rm disk1.qcow2; mkfifo disk1.raw", "expected a regular file"),
    ("rm disk1.qcow2; truncate -s 8T disk1.raw", "disk1.raw: it has 8388608 MiB: expected at most 2"),
    ("truncate -s 197000 disk1.qcow2", "disk1.qcow2: it is damaged or truncated"),
    (f"{CREATE_IMAGE} -o cluster_size=512,refcount_bits=64 disk1.qcow2 2M", "expected clusters of 64 KiB"),
    ("truncate -s 16G disk1.qcow2", "at most"),
    ("truncate -s 2M disk1.raw", "expected one image of each disk"),
    ("echo text > disk1.qcow2", "expected an image in the format qcow2"),
    ("truncate -s 1G web1.yml", "more than 64 KiB"),
    ("mv web1.yml web2.yml", "it holds web2.yml: expected web1.yml"),
])
def test_restore_refuses_a_backup_with_links_special_files_or_images_that_need_another_file(
        node: FakeNode, disks: dict[int, Path], backup: Path, secret: Path, spoil: str, why: str, packed: bool) -> None:
    subprocess.run(spoil.replace("SECRET", str(secret)), shell=True, cwd=backup, check=True)
    typed = f"{backup}.tar.zst" if packed else str(backup)
    if packed:
        subprocess.run(f"tar --sparse --zstd -cf {typed} *.yml [df]*", shell=True, cwd=backup, check=True)
    done = node.call("kc-restore", "--yes", "--scratch", str(node.base), typed)
    assert done.returncode in (69, 78) and why in done.stderr, done.stderr
    assert is_untouched(disks) and "root's" not in done.stderr


def test_restore_refuses_a_symlink_that_is_named_like_a_backup(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    """A link with another name is the user's own, and is followed."""
    for name, status in (("web1_2026-12-22_020000", 69), ("latest", 107)):
        backup.with_name(name).symlink_to(backup)
        done = node.call("kc-restore", str(backup.with_name(name)))
        assert done.returncode == status and ("it is a link" in done.stderr) == (status == 69), done.stderr


def test_restore_takes_no_host_path_or_other_guests_identity_from_a_backups_definition(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path) -> None:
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


def test_archive_with_an_enormous_sparse_file_is_refused(tmp_path: Path) -> None:
    header = tarfile.TarInfo("disk0.raw")
    header.type, header.size = tarfile.GNUTYPE_SPARSE, 1 << 60
    (tmp_path / "it.tar").write_bytes(header.tobuf(tarfile.GNU_FORMAT) + bytes(10240))
    with closing(reader.opened(str(tmp_path / "it.tar"), "")) as opened, pytest.raises(Failure, match="more space"):
        opened.head()


def test_archive_with_a_header_of_gigabytes_is_refused_without_reading_it(tmp_path: Path) -> None:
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


def test_restore_gives_up_on_a_server_that_sends_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(untrusted, "STALL_TIMEOUT", 0.2)
    with pytest.raises(Failure, match="nas:it: .*no data for 0.2 s"):
        reader.Archive("nas:it", "", ["sleep", "1000"], "").head()


def test_restore_and_boot_test_open_a_backups_files_only_through_untrusted_py(
        node: FakeNode, disks: dict[int, Path], backup: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No other program gets the name of a file in the store either."""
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
    for argv in (["kc-restore", "--yes"], ["kc-prove", "-n"]):
        node.call(*argv, str(backup))
        assert set(log.read_text().split()) == {untrusted.__name__}
    assert is_restored(disks)


def restore(path: Path, secret: Path) -> None:
    """Restore or refuse the backup. The node's file must not be read or changed, and no scratch file may remain."""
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
def test_restore_of_random_tar_archives_never_reads_or_changes_a_file_of_the_host(
        secret: Path, members: list[tuple[str, bytes, int]]) -> None:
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
def test_restore_of_random_qcow2_headers_never_reads_or_changes_a_file_of_the_host(
        backup: Path, secret: Path, patches: list[tuple[int, int]], backed: bool) -> None:
    image = backup / "disk0.qcow2"
    backing = ["-F", "raw", "-b", str(secret)] if backed else []
    subprocess.run([*CREATE_IMAGE.split(), *backing, image, "2M"], check=True)
    with image.open("r+b") as file:
        for at, value in patches:
            os.pwrite(file.fileno(), bytes([value]), at)
    restore(backup, secret)
