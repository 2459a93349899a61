"""kc-restore reads archives, and folders on another machine. test_damaged_backups.py has the damaged ones."""

import shutil
import subprocess
from pathlib import Path

import pytest

from kisscluster.backup.store import reader
from tests.cli.kc_restore.sample_backup import is_restored
from tests.cli.node import FakeNode


@pytest.mark.parametrize("pack", ["tar -cf {0}.tar", "tar -czf {0}.tgz", "tar -I zstd -cf {0}.tar.zst"])
def test_restore_reads_plain_gzip_and_zstd_archives(
        node: FakeNode, disks: dict[int, Path], backup: Path, pack: str) -> None:
    """The raw image can be streamed, and the qcow2 image needs a scratch file."""
    subprocess.run(["qemu-img", "convert", "-O", "raw", backup / "disk0.qcow2", backup / "disk0.raw"], check=True)
    (backup / "disk0.qcow2").unlink()
    definition = backup / "web1.yml"
    definition.write_text(definition.read_text().replace("disk0.qcow2", "disk0.raw"))
    line = pack.format("backup").split()
    subprocess.run([*line, backup.name], cwd=backup.parent, check=True)
    shutil.rmtree(backup)
    node.facts({"local/stopped/web1": "yes 1"})
    scratch = node.base / "scratch"
    (scratch / "kc-restore.999999999").mkdir(parents=True)  # left by a killed restore
    done = node.call("kc-restore", "--yes", "--scratch", str(scratch), str(backup.parent / line[-1]))
    assert (done.returncode, done.stdout) == (0, "vm=web1 running=no\n"), done.stderr
    assert "stays stopped until: kc-vm-start web1" in done.stderr
    assert is_restored(disks) and not list(scratch.iterdir())


def test_restore_reads_a_backup_from_another_machine_over_ssh(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    log = node.base / "ssh.log"
    (node.base / "bin/ssh").write_text(f'#!/bin/sh\necho "$@" >> {log}\nfor line; do :; done\n'
                                       f'case $* in *root@*) exit 255 ;; esac\neval "$line"\n')
    node.facts({"local/stopped/web1": "yes 1"})
    done = node.call("kc-restore", "--yes", f"backup@nas:{backup}")
    assert done.returncode == 0 and is_restored(disks), done.stderr
    assert " backup@nas " in log.read_text()
    assert node.call("kc-restore", "--yes", f"backup@nas:{backup}x").returncode == 69


def test_backup_folder_read_over_ssh_is_sent_with_the_guest_definition_before_the_disks(
        node: FakeNode, backup: Path) -> None:
    """kc-restore reads the definition three times, and a disk before it could take an hour each time."""
    there = backup.rename(backup.with_name("the site's backup"))
    ssh = '#!/bin/sh\nfor line; do :; done\necho Welcome; printf to:\nexec sh -c "$line"\n'
    (node.base / "bin/ssh").write_text(ssh)
    archive = reader.opened(f"nas:{there}", "")
    assert isinstance(archive, reader.Archive)
    packed = subprocess.run(archive.command, env=node.environment(), capture_output=True, check=True).stdout
    seen = subprocess.run(["tar", "-t"], input=packed, capture_output=True, check=True).stdout.decode().split()
    assert seen[0] == "./web1.yml" and sorted(seen) == sorted(f"./{path.name}" for path in there.iterdir())
