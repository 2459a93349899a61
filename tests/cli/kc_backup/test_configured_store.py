"""kc-backup into the store of kisscluster.conf, and which old backups it deletes."""

import os
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from kisscluster.base.state import State
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, until
from tests.cli.qemu_guest import MIB, Guest, HaltedGuest, is_copying, start_backup
from tests.cli.stores import Site

yaml: Any = pytest.importorskip("yaml")  # Ansible reads definitions with it
SSH = '#!/bin/sh\nfor line; do :; done\ncase $line in *kc-night*) exit 255 ;; esac\nexec sh -c "$line"\n'


@pytest.fixture
def guest_type() -> type[Guest]:
    return HaltedGuest


@needs_root
@pytest.mark.parametrize("host", ["", "nas:"])
def test_backup_into_the_store_deletes_only_the_oldest_backups_of_that_guest(
        node: FakeNode, guest: Guest, target: Path, host: str) -> None:
    """Backups of other guests and the administrator's files remain."""
    guest.io(0, "write -P 1 1M 4M")
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{host}{target}"\nbackups = 2\n{conf.read_text()}')
    (node.base / "bin/ssh").write_text(SSH)
    ending = ".tar.zst" if host else ""
    old = [f"web1_2026-11-{day}_020000" for day in (19, 20, 21)]
    others = [f"web1-a_2026-11-19_020000{ending}", f"web1_2026-11-19_020000.kept{ending}", "web1_2026-11-18_020000"]
    for name in (*old, *others):
        if host:
            (target / (f"{name}{ending}" if name in old else name)).touch()
        else:
            (target / name).mkdir()
            (target / name / ("notes" if name == others[2] else f"{name.split('_')[0]}.yml")).touch()
    done = node.call("kc-backup", "web1")
    assert done.returncode == 0, done.stderr
    left = {path.name for path in target.iterdir()}
    [made] = left - {*others, f"{old[2]}{ending}"}
    assert len(left) == 5 and f"backup='{host}{target}/{made}'" in done.stdout
    assert (node.lib / "past/backup/web1").read_text().endswith("web1_" + made[5:] + "\n") and guest.is_unharmed()
    if host:
        subprocess.run(["tar", "-xf", target / made, "-C", target], check=True)
    assert yaml.safe_load((target / made.removesuffix(ending) / "web1.yml").read_text())["disks"] == ["64M", "9M"]


@needs_root
def test_second_backup_of_a_day_replaces_the_first(node: FakeNode, guest: Guest, target: Path) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{target}"\nbackups = 2\n{conf.read_text()}')
    old, early = "web1_2020-11-19_020000", time.strftime("web1_%Y-%m-%d_000000", time.localtime(time.time() - 1))
    for name in (old, early):
        (target / name).mkdir()
        (target / name / "web1.yml").touch()
    assert node.call("kc-backup", "web1").returncode == 0
    kept, made = sorted(path.name for path in target.iterdir())
    assert kept == (old if made[:15] == early[:15] else early)  # midnight may have passed


@needs_root
def test_old_backup_is_not_deleted_while_it_is_being_restored(node: FakeNode, guest: Guest, target: Path) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{target}"\nbackups = 1\n{conf.read_text()}')
    old = target / "web1_2026-11-19_020000"
    old.mkdir()
    (old / "web1.yml").touch()
    with State(str(node.run)).lock("lock/web1:restore"):
        assert node.call("kc-backup", "web1").returncode == 0 and old.exists()
    assert node.call("kc-backup", "web1").returncode == 0 and len(list(target.iterdir())) == 1


@needs_root
@pytest.mark.parametrize("store", ["", "no", "/nowhere", "nas:/srv"])
def test_backup_fails_clearly_if_the_store_is_unset_or_unreachable(node: FakeNode, guest: Guest, store: str) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {store or 'no'}\n{conf.read_text()}")
    done = node.call("kc-backup", "web1")
    assert done.returncode == (69 if "/" in store else 2) and (store or "kc-backup web1 FOLDER") in done.stderr
    assert guest.is_unharmed() and not (node.lib / "past").exists()


@needs_root
def test_error_in_kisscluster_conf_is_reported_instead_of_a_missing_store(
        node: FakeNode, guest: Guest, target: Path) -> None:
    """The last good copy of the file has no line `backup`, but that is not the cause."""
    assert node.call("kc-quorum").returncode == 0  # it saves a good copy of the file
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {target}\nbackup_at = 25:00\n{conf.read_text()}")
    for command in ("kc-backup", "kc-restore"):
        done = node.call(command, "web1")
        assert done.returncode == 78 and "key backup_at, value '25:00'" in done.stderr, done.stderr


@needs_root
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_killed_backup_leaves_nothing_in_the_ssh_store(node: FakeNode, guest: Guest, target: Path, number: int) -> None:
    guest.io(0, "write -P 1 1M 60M")
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "nas:{target}"\n{conf.read_text()}')
    (node.base / "bin/ssh").write_text(SSH)
    with start_backup(node, "--speed", "1") as process:
        until(lambda: is_copying(guest) and list(target.iterdir()))
        process.send_signal(number)
        process.wait(30)
    until(lambda: not list(target.iterdir()) and guest.is_unharmed())
    assert not (node.lib / "past").exists()


@needs_root
def test_full_ssh_store_fails_the_backup_and_keeps_no_partial_file(
        node: FakeNode, guest: Guest, tmp_path: Path) -> None:
    data, small = tmp_path / "data", tmp_path / "small"
    data.write_bytes(os.urandom(48 * MIB))
    guest.io(0, f"write -s {data} 1M 48M")
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = nas:{small}\n{conf.read_text()}")
    (node.base / "bin/ssh").write_text(SSH)
    small.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4M", "none", small], check=True)
    try:
        done = node.call("kc-backup", "web1")
        assert done.returncode == 69 and f"nas:{small}: " in done.stderr and "No space left on device" in done.stderr
        assert not list(small.iterdir()) and guest.is_unharmed()
    finally:
        subprocess.run(["umount", "--lazy", small], check=True)


@pytest.mark.parametrize("kind", ["folder", "ssh", "restic"])
def test_backup_keep_retains_the_last_backup_of_each_month(site: Site) -> None:
    site.configure("backups = 1")
    site.configure("backup_keep = 3 Months")
    for day in ("01-31", "02-01", "02-29", "03-15"):
        site.add(f"web1_2020-{day}_020000")
    site.back_up()
    assert [name[5:15] for name in site.listed()[:-1]] == ["2020-02-29", "2020-03-15"]
