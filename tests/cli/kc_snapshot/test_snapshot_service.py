"""kc-snapshot@VM.service saves the blocks that a real QEMU overwrites, or marks the snapshot as void: unusable."""

import os
import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path
from typing import Any

import pytest

from kisscluster.base import clock
from kisscluster.cluster.for_tools import hooks, snapshot_control
from kisscluster.hypervisor.block_filters import detach_snapshot
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.drbd_guest import DrbdGuest, take_snapshot
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, until, wait_for_polls
from tests.cli.qemu_guest import MIB


def has_unread_data(path: Path) -> bool:
    """Does this socket hold data that has not been read yet?"""
    shown = subprocess.run(["ss", "-xnH"], capture_output=True, text=True, check=True).stdout
    return any(int(row[2]) for row in map(str.split, shown.splitlines()) if str(path) in row and row[1] == "ESTAB")


def wait_until_void(node: FakeNode) -> str:
    """Return the snapshot's state file, which gives the reason."""
    until(lambda: " void " in (node.lib / "snapshot/web1").read_text())
    return (node.lib / "snapshot/web1").read_text()


@needs_root
def test_snapshot_keeps_the_original_blocks_across_restarts_of_the_guest(node: FakeNode, guest: DrbdGuest) -> None:
    guest.io(0, "write -P 1 1M 4M")
    guest.io(1, "write -P 1 8388608 512")  # the last block, which is incomplete
    before = [disk.read_bytes() for disk in guest.disks]
    take_snapshot(node)
    guest.io(0, "write -P 2 1M 1M")
    guest.io(1, "write -P 2 8388608 512")
    for number, end in enumerate((signal.SIGKILL, signal.SIGTERM, signal.SIGKILL)):
        guest.set_written(1000 + number)  # the guest's own writes
        assert guest.restart(end)
        guest.io(0, f"write -P {3 + number} 1M {2 + number}M")
    guest.roll_back()
    assert [disk.read_bytes() for disk in guest.disks] == before


@pytest.mark.needs("namespaces")
def test_full_file_system_invalidates_the_snapshot_and_the_guest_keeps_writing(
        node: FakeNode, guest: DrbdGuest, tmp_path: Path) -> None:
    """Some space always stays free for others, and the void snapshot frees the rest."""
    small_fs, data = tmp_path / "small", tmp_path / "data"
    small_fs.mkdir()
    data.write_bytes(os.urandom(48 * MIB))
    guest.io(0, f"write -s {data} 1M 48M")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=20M", "none", small_fs], check=True)
    try:
        take_snapshot(node, "--scratch", str(small_fs))
        guest.io(0, "write -P 5 1M 16M")
        until(lambda: int((node.run / "snapshot/web1").read_text()) >= 16 * MIB)
        guest.io(0, "write -P 5 17M 16M")
        assert "No space left" in wait_until_void(node) and guest.running()
        until(lambda: shutil.disk_usage(small_fs).used == 0)
        with open(guest.disks[0], "rb") as stream:
            stream.seek(MIB)
            assert stream.read(32 * MIB) == bytes([5]) * (32 * MIB)
        assert not guest.restart() and guest.running()
    finally:
        subprocess.run(["umount", "--lazy", small_fs], check=True)


@needs_root
def test_guests_pending_write_succeeds_when_the_hanging_snapshot_service_is_killed(
        node: FakeNode, guest: DrbdGuest) -> None:
    """Its watchdog kills it. The guest's next start has no snapshot."""
    take_snapshot(node)
    pid = int((node.base / "keeper").read_text())
    os.kill(pid, signal.SIGSTOP)
    writer = threading.Thread(target=guest.io, args=(0, "write -P 7 1M 1M"))
    writer.start()
    until(lambda: has_unread_data(guest.where / "saved"))
    assert writer.is_alive()
    os.kill(pid, signal.SIGKILL)
    writer.join(20)
    assert not writer.is_alive() and guest.running()
    assert guest.disks[0].read_bytes()[MIB : 2 * MIB] == bytes([7]) * MIB
    assert not guest.restart() and guest.running()
    take_snapshot(node)


@needs_root
def test_snapshot_becomes_invalid_if_the_disks_are_written_while_the_guest_is_off(
        node: FakeNode, guest: DrbdGuest) -> None:
    """The peer may have written them."""
    take_snapshot(node)
    guest.process.kill()
    guest.process.wait()
    wait_for_polls(int((node.base / "keeper").read_text()))
    guest.set_written(8)
    assert "written while the guest was not running" in wait_until_void(node)


@needs_root
@pytest.mark.parametrize(("disks", "more", "why"), [(3, 0, "it had 2 disks, and now 3"), (2, 512, "changed size")])
def test_snapshot_becomes_invalid_if_the_number_or_size_of_the_disks_changes(
        node: FakeNode, guest: DrbdGuest, disks: int, more: int, why: str) -> None:
    """A QEMU with the filter would not start, or would crash at a write to the new part."""
    take_snapshot(node)
    os.truncate(guest.disks[0], guest.disks[0].stat().st_size + more)
    assert not guest.restart(disks=disks) and guest.running()
    assert why in wait_until_void(node)


@needs_root
def test_snapshot_becomes_invalid_if_qemu_stops_saving_the_overwritten_blocks(node: FakeNode, guest: DrbdGuest) -> None:
    take_snapshot(node)
    detach_snapshot(lambda: Qmp(f"{guest.where}/qmp", 30))
    assert "stopped saving" in wait_until_void(node) and guest.is_unharmed()


@needs_root
def test_guest_continues_if_its_disk_is_busy_when_a_migration_ends_its_snapshot(
        node: FakeNode, guest: DrbdGuest, monkeypatch: pytest.MonkeyPatch) -> None:
    take_snapshot(node)
    send = Qmp.send

    def send_to_a_busy_disk(qmp: Qmp, line: str, *fds: Any) -> None:
        send(qmp, line, *fds)
        if '"stop"' in line:
            monkeypatch.setattr(clock, "monotonic", lambda: time.monotonic() + 30)

    monkeypatch.setattr(Qmp, "send", send_to_a_busy_disk)
    monkeypatch.setattr(snapshot_control, "end", lambda *_: None)  # it would ask this machine's systemd
    assert hooks.end_backup_and_snapshot(node.context("kc-migrate"), "web1") == ""
    assert guest.is_unharmed()
