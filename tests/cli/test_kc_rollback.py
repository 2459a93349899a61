"""kc-rollback with a real QEMU. The test writes through the guest's devices."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.base.exits import Failure
from tests.cli.drbd_guest import DrbdGuest, drbd_guest, fill_file_system, take_snapshot
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, put, until
from tests.cli.qemu_guest import MIB

pytestmark = [pytest.mark.long, needs_root]


@pytest.fixture
def guest(node: FakeNode) -> Iterator[DrbdGuest]:
    with drbd_guest(node) as found:
        yield found


def test_rollback_that_failed_on_a_full_file_system_succeeds_once_space_is_free(
        node: FakeNode, guest: DrbdGuest, small_fs: Path) -> None:
    """Others have filled the file system, and the guest has already ended."""
    before = [disk.read_bytes() for disk in guest.disks]
    take_snapshot(node, "--scratch", str(small_fs))
    guest.io(0, "write -P 5 1M 4M")
    fill_file_system(small_fs / "others")
    for _ in range(2):
        with pytest.raises(Failure, match=f"{small_fs}: No space left on device$"):
            guest.roll_back()
    assert [path.name for path in small_fs.iterdir()] == ["others"]
    (small_fs / "others").unlink()
    guest.roll_back(small_fs)
    assert [disk.read_bytes() for disk in guest.disks] == before


def test_rollback_requires_the_yes_option_and_restores_the_disks_as_they_were_at_kc_snapshot(
        node: FakeNode, guest: DrbdGuest) -> None:
    node.echo_flags()
    before = [disk.read_bytes() for disk in guest.disks]
    assert node.call("kc-rollback", "web1", "--yes").returncode == 1
    take_snapshot(node)
    guest.io(0, "write -P 2 1M 4M")
    guest.io(1, "write -P 2 1M 1M")
    shown = json.loads(node.call("kc-status", "--json").stdout)["vms"][0]["snapshot"]
    assert shown["void"] == "" and shown["mib"] <= 5
    asked = node.call("kc-rollback", "web1")
    assert asked.returncode == 107 and "will be lost: add --yes" in asked.stderr and guest.running()
    assert "Windows" not in asked.stderr and "the rollback ends its snapshot of " in asked.stderr
    done = node.call("kc-rollback", "web1", "--yes")
    assert done.returncode == 0 and "mib=5" in done.stdout, done.stderr
    assert [disk.read_bytes() for disk in guest.disks] == before
    assert not (node.lib / "scratch/web1.snapshot").exists() and not (node.lib / "snapshot/web1").exists()
    assert "kc-vm@web1" in node.call("kc-failover", "-n").stdout


def test_rollback_without_free_space_is_refused_and_the_guest_keeps_running(
        node: FakeNode, guest: DrbdGuest, small_fs: Path) -> None:
    node.echo_flags()
    before = [disk.read_bytes() for disk in guest.disks]
    take_snapshot(node, "--scratch", str(small_fs))
    guest.io(0, "write -P 5 1M 4M")
    fill_file_system(small_fs / "others")
    done = node.call("kc-rollback", "web1", "--yes")
    assert guest.process.poll() is None and guest.running() and not (node.lib / "words").exists()
    assert done.returncode == 69 and f"{small_fs}: No space left on device: expected 2 MiB free" in done.stderr
    os.truncate(small_fs / "others", (small_fs / "others").stat().st_size - 2 * MIB)
    # others take the rest while the guest ends
    node.answer("drbdadm", "primary", f"cat /dev/zero > {small_fs}/more 2> /dev/null")
    done = node.call("kc-rollback", "web1", "--yes")
    assert done.returncode == 0, done.stderr
    assert [disk.read_bytes() for disk in guest.disks] == before


@pytest.mark.parametrize(("state", "starts"), [("kept", True), ("sealed", False)])
def test_guest_starts_after_a_power_loss_in_a_rollback_only_if_its_disks_are_still_unchanged(
        node: FakeNode, state: str, starts: bool) -> None:
    """Nothing is written to the disks before the snapshot is sealed."""
    put(node.lib / "words/unfinished/web1", "yes 2 node1 kc-rollback --yes web1")
    put(node.lib / "snapshot/web1", f"{int(time.time())} {state} {node.lib}")
    assert node.call("kc-quorum").returncode == 0
    assert ("start kc-vm@web1" in node.call("kc-failover", "-n").stdout) == starts


def test_half_restored_guest_stays_down_even_if_it_has_a_leftover_rollback_snapshot(node: FakeNode) -> None:
    put(node.lib / "words/unfinished/web1", "yes 2 node1 kc-restore /srv/kc-rollback/web1")
    put(node.lib / "snapshot/web1", f"{int(time.time())} kept {node.lib}")
    assert node.call("kc-quorum").returncode == 0
    assert "kc-vm@web1" not in node.call("kc-failover", "-n").stdout


def test_rollback_is_refused_if_the_snapshot_became_unusable_when_its_service_was_killed(
        node: FakeNode, guest: DrbdGuest) -> None:
    node.echo_flags()
    take_snapshot(node)
    guest.io(0, "write -P 2 1M 4M")
    os.kill(int((node.base / "keeper").read_text()), signal.SIGKILL)
    until(lambda: "is void" in node.call("kc-status").stdout)
    done = node.call("kc-rollback", "web1", "--yes")
    assert done.returncode == 1 and "is void" in done.stderr and guest.running()
    assert node.call("kc-snapshot", "web1", "--delete").returncode == 0
    assert "snapshot" not in node.call("kc-status").stdout and guest.is_unharmed()


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT])
def test_killed_rollback_keeps_the_guest_down_and_can_be_repeated(
        node: FakeNode, guest: DrbdGuest, number: int) -> None:
    node.echo_flags()
    before = [disk.read_bytes() for disk in guest.disks]
    take_snapshot(node)
    guest.io(0, "write -P 2 1M 60M")
    line, environment = node.argv("kc-rollback", "web1", "--yes"), node.environment()
    with node.beating(), subprocess.Popen(line, env=environment, stderr=subprocess.PIPE, text=True) as process:
        until(lambda: (node.lib / "scratch/web1.snapshot").exists())
        process.send_signal(number)
        err = process.communicate(timeout=60)[1]
    if number == signal.SIGINT:
        assert process.returncode == 1 and "web1 stays down" in err, err
    assert "kc-vm@web1" not in node.call("kc-failover", "-n").stdout
    assert "kc-rollback --yes web1" in node.call("kc-status").stdout
    assert node.call("kc-snapshot", "web1", "--delete").returncode == 107
    done = node.call("kc-rollback", "web1")
    assert done.returncode == 0, done.stderr
    assert [disk.read_bytes() for disk in guest.disks] == before
    assert "kc-vm@web1" in node.call("kc-failover", "-n").stdout

@pytest.mark.parametrize("has_record", [True, False], ids=["today", "0.10"])
def test_rollback_is_refused_until_the_guest_has_the_hardware_of_its_snapshot(
        node: FakeNode, guest: DrbdGuest, has_record: bool) -> None:
    node.echo_flags()
    take_snapshot(node)
    conf, record = node.etc / "vm/web1.conf", node.lib / "snapshot.hardware/web1"
    conf.write_text(conf.read_text() + "disk = ide\n")
    if has_record:
        done = node.call("kc-rollback", "web1", "--yes")
        assert done.returncode == 78 and "disk was scsi, and is ide" in done.stderr and guest.running()
        subprocess.run(done.stderr[done.stderr.index("sed ") :].splitlines()[0], shell=True, check=True)
    else:
        record.unlink()
    done = node.call("kc-rollback", "web1", "--yes")
    assert done.returncode == 0 and not record.exists(), done.stderr
