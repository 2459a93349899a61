"""kc-backup into the store of kisscluster.conf, if that is unset, unreachable or full, or the backup is killed."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, until
from tests.cli.qemu_guest import MIB, Guest, HaltedGuest, is_copying, start_backup

SSH = '#!/bin/sh\nfor line; do :; done\ncase $line in *kc-night*) exit 255 ;; esac\nexec sh -c "$line"\n'


@pytest.fixture
def guest_type() -> type[Guest]:
    return HaltedGuest


@needs_root
@pytest.mark.parametrize("store", ["", "no", "/nowhere", "nas:/srv"])
def test_backup_fails_with_the_reason_if_the_backup_store_is_unset_or_unreachable(
        node: FakeNode, guest: Guest, store: str) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {store or 'no'}\n{conf.read_text()}")
    done = node.call("kc-backup", "web1")
    assert done.returncode == (69 if "/" in store else 2) and (store or "kc-backup web1 FOLDER") in done.stderr
    assert guest.is_unharmed() and not (node.lib / "past").exists()


@needs_root
def test_backup_and_restore_report_an_error_in_kisscluster_conf_and_not_an_unset_backup_store(
        node: FakeNode, guest: Guest, target: Path) -> None:
    """The last good copy of the file has no line `backup`, but that is not the cause."""
    assert node.tick().returncode == 0  # it saves a good copy of the file
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = '{target}'\nbackup_at = 25:00\n{conf.read_text()}")
    for command in ("kc-backup", "kc-restore"):
        done = node.call(command, "web1")
        assert done.returncode == 78 and "key backup_at, value '25:00'" in done.stderr, done.stderr


@needs_root
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_killed_backup_over_ssh_leaves_no_file_on_the_backup_server(
        node: FakeNode, guest: Guest, target: Path, number: int) -> None:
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


@pytest.mark.needs("namespaces")
def test_backup_over_ssh_to_a_full_server_fails_and_leaves_no_partial_file(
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
