"""A boot test whose backup does not fit into the scratch folder."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.backup.verify import kc_prove
from tests.cli.kc_prove.bootable_backup import Backup
from tests.cli.printing_guest import DEFINITION, printing_disk
from tests.cli.qemu_guest import MIB
from tests.cli.stores import SSH

pytestmark = pytest.mark.needs("namespaces")


@pytest.fixture
def scratch(backup: Backup, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """It has room for 8 MiB of a backup."""
    monkeypatch.setattr(kc_prove, "MIN_FREE", 8 * MIB)
    folder = backup.node.base / "scratch"
    folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16M", "none", folder], check=True)
    yield folder
    subprocess.run(["umount", "--lazy", folder], check=True)


def store_by_ssh(backup: Backup, rest: bytes, image: str = "raw") -> Path:
    """The disk has 24 MiB: the guest, and `rest`."""
    node, store, raw = backup.node, backup.folder.parent, backup.node.base / "disk.raw"
    raw.write_bytes((printing_disk("mail login: ")[:MIB] + rest).ljust(24 * MIB, b"\0"))
    subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", image, raw, backup.folder / f"disk0.{image}"], check=True)
    (backup.folder / "mail.yml").write_text(DEFINITION.replace("[3M]", "[24M]"))
    archive = backup.folder.with_suffix(".tar.zst")
    subprocess.run(["tar", "-C", backup.folder, "--zstd", "-cf", archive, "mail.yml", f"disk0.{image}"], check=True)
    backup.folder = backup.folder.rename(node.base / "source")
    (node.base / "bin/ssh").write_text(SSH)
    conf = node.etc / "kisscluster.conf"
    conf.write_text(conf.read_text().replace(str(store), f"nas:{store}"))
    return archive


@pytest.mark.parametrize("image", ["raw", "qcow2"])
def test_backup_that_cannot_fit_is_read_but_not_unpacked(backup: Backup, scratch: Path, image: str) -> None:
    store_by_ssh(backup, os.urandom(20 * MIB), image)
    os.utime(scratch, (0, 0))
    is_nightly = image == "raw"
    status, _, err = backup.prove(*(["--nightly"] if is_nightly else []))
    assert backup.record("prove.room").endswith("the boot test needs 29") is is_nightly
    assert scratch.stat().st_mtime == 0, "nothing was created in it"
    assert status == 75 and "has 16 MiB free, but the boot test needs 29\n" in err, err
    assert (backup.node.lib / "past/prove.read/mail").exists() and not backup.record("prove.read")


def test_disk_that_is_larger_than_the_folder_is_tested_if_its_data_fit(backup: Backup, scratch: Path) -> None:
    """The files of a killed test do not count."""
    (scratch / "kc-prove.999999999").mkdir()
    (scratch / "kc-prove.999999999/disk0.raw").write_bytes(os.urandom(6 * MIB))
    store_by_ssh(backup, bytes(10 * MIB) + os.urandom(4 * MIB))
    status, answer, err = backup.prove()
    assert status == 0 and "booted=yes" in answer, err


def test_damage_is_found_in_a_backup_that_cannot_fit(backup: Backup, scratch: Path) -> None:
    os.truncate(store_by_ssh(backup, os.urandom(20 * MIB)), 18 * MIB)
    assert backup.prove()[0] == 1
    shown = json.loads(backup.node.call("kc-status", "--json").stdout)["problems"]
    assert any("its newest backup cannot be read" in one["text"] for one in shown)
