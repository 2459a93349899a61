"""The commands of docs/disaster.md, "Restore one file", for each kind of store, with the real guestfish."""

import re
import subprocess
from contextlib import closing
from pathlib import Path
from typing import IO

import pytest

from tests.cli.node import FakeNode
from tests.cli.qemu_guest import HALT, MIB, Guest
from tests.cli.stores import Site
from tests.lab import manual_steps

# guestfish boots a kernel, which takes a minute without KVM
pytestmark = [pytest.mark.hours, pytest.mark.needs("root", "guestfish")]
FSTAB = "/dev/sda / ext4 defaults 0 1\n"


class LinuxDisk(Guest):
    sizes = (16 * MIB,)

    def fill(self, disk: IO[bytes], size: int) -> None:
        root = self.node.base / "files"
        for folder in ("etc", "bin"):
            (root / folder).mkdir(parents=True)
        (root / "etc/fstab").write_text(FSTAB)
        subprocess.run(["/sbin/mke2fs", "-qFt", "ext4", "-d", root, disk.name, f"{size >> 10}k"], check=True)
        disk.write(HALT[:510])


@pytest.mark.parametrize(("kind", "heading"), [("folder", "a folder"), ("ssh", "an ssh store"), ("restic", "restic")])
def test_documented_commands_restore_one_file_from_a_folder_ssh_or_restic_backup(
        node: FakeNode, tmp_path: Path, kind: str, heading: str) -> None:
    with closing(Site(node, kind, LinuxDisk)) as site:
        site.back_up()
    [name] = site.listed()
    section = manual_steps.section("disaster", f"From {heading}")
    lines = "\n".join(re.findall(r"^ {4}(.*)", section, re.M))
    ours = {"mail_2026-12-21_020000": name.partition(".")[0], "6c986bae": name.partition(".")[2], "mail.": "web1.",
            "/srv/backup": site.folder, "sftp:restic@nas:pair": site.folder, "/etc/kisscluster": node.etc}
    for theirs, value in ours.items():
        lines = lines.replace(theirs, str(value))
    lines = lines.replace("ssh backup@nas ", "")  # this machine is the server
    variables = {"PATH": "/usr/sbin:/usr/bin", "HOME": str(tmp_path), "LIBGUESTFS_CACHEDIR": str(tmp_path.parent),
                 "LIBGUESTFS_BACKEND_SETTINGS": "force_tcg"}
    subprocess.run(["bash", "-ec", lines], cwd=tmp_path, env=variables, check=True)
    assert (tmp_path / "fstab").read_text() == FSTAB and len(lines.splitlines()) <= 2
