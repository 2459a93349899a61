"""kc-backup copies the disks of a real QEMU. The test writes through the guest's devices."""

import hashlib
import os
import signal
import subprocess
from pathlib import Path

import pytest
import yaml

from kisscluster.backup.store.disk_image import Image
from kisscluster.cluster.for_tools import hooks, thaw
from kisscluster.hypervisor import block_filters
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, until
from tests.cli.qemu_guest import MIB, BusyGuest, Guest, bytes_in_image, children, is_copying, start_backup

pytestmark = needs_root


@pytest.mark.parametrize("guest_type", [BusyGuest])
def test_backup_holds_the_disks_as_of_its_start_while_the_guest_keeps_writing(
        node: FakeNode, guest: Guest, target: Path) -> None:
    for number in (0, 1):
        guest.io(number, "write -P 1 1M 4M")
    with start_backup(node, str(target), "--speed", "8") as process:
        until(lambda: is_copying(guest))
        for number in (0, 1):
            guest.io(number, "write -P 2 1M 4M")
        out, err = process.communicate(timeout=120)
    assert process.returncode == 0, err
    assert "not frozen (at_rest=no), so its disks are saved as after a power loss" in err and "at_rest=no" in out
    [made] = target.iterdir()
    assert str(made) in out and made.name.startswith("web1_20")
    for number in (0, 1):
        assert bytes_in_image(made / f"disk{number}.qcow2", MIB, 4 * MIB) == {1}
    assert guest.is_unharmed()
    found = yaml.safe_load((made / "web1.yml").read_text())
    assert found["import"] == [f"{made}/disk0.qcow2", f"{made}/disk1.qcow2"] and found["disks"] == ["64M", "9M"]
    assert found["mac"] == ["52:54:00:12:34:56"] and found["memory"] == 64 and found["node"] == "node1"


def test_backup_to_stdout_is_a_tar_archive_with_the_guests_disks_and_yaml_definition(
        node: FakeNode, guest: Guest, tmp_path: Path) -> None:
    guest.io(0, "write -P 1 1M 4M")
    guest.io(1, "write -P 3 6M 1M")
    (node.etc / "definitions/vm").mkdir(parents=True)
    # kc-configure accepts this encoding too
    (node.etc / "definitions/defaults.yml").write_bytes("pool: vg1\r\nstop_timeout: 300\r\n".encode("utf-16"))
    (node.etc / "definitions/vm/web1.yml").write_text("node: node1\nstop_timeout: 120\npool: vg2")
    before = [hashlib.sha256(disk.read_bytes()).digest() for disk in guest.disks]
    with open(tmp_path / "archive", "wb") as archive, start_backup(node, "-", out=archive) as process:
        assert process.wait(120) == 0
    subprocess.run(["tar", "-xf", tmp_path / "archive", "-C", tmp_path], check=True)
    [made] = tmp_path.glob("web1_*")
    assert [hashlib.sha256((made / f"disk{n}.raw").read_bytes()).digest() for n in (0, 1)] == before
    found = yaml.safe_load((made / "web1.yml").read_text())
    assert found["import"] == ["disk0.raw", "disk1.raw"]
    assert (found["pool"], found["stop_timeout"]) == ("vg2", 120)  # whatever defaults a new pair has
    assert (made / "_defaults.yml").read_text() == "pool: vg1\nstop_timeout: 300\n"
    assert guest.is_unharmed()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_killed_backup_leaves_no_files_and_an_unharmed_guest(
        node: FakeNode, guest: Guest, target: Path, number: int) -> None:
    guest.io(0, "write -P 1 1M 60M")
    with start_backup(node, str(target), "--speed", "1") as process:
        until(lambda: is_copying(guest))
        process.send_signal(number)
        process.wait(30)
    assert process.returncode == (1 if number == signal.SIGTERM else -number)
    until(lambda: not list(target.iterdir()) and guest.is_unharmed())


@pytest.mark.parametrize(("why", "message"), [
    ("local/outgoing/web1", "it is migrating to node2"), ("local/stopping/web1", "it is shutting down"),
    ("dies", "its QEMU has ended"),
])
def test_backup_is_aborted_when_the_guest_migrates_shuts_down_or_dies(
        node: FakeNode, guest: Guest, target: Path, why: str, message: str) -> None:
    guest.io(0, "write -P 1 1M 60M")
    with start_backup(node, str(target), "--speed", "1") as process:
        until(lambda: is_copying(guest))
        if why == "dies":
            guest.process.kill()
            guest.process.wait()
        else:
            node.facts({why: "going"})
        _, err = process.communicate(timeout=30)
    assert process.returncode not in (0, 70) and message in err
    assert not list(target.iterdir())
    assert why == "dies" or guest.is_unharmed()


@pytest.mark.needs("namespaces")
def test_full_file_system_fails_the_backup_but_no_write_of_the_guest(
        node: FakeNode, guest: Guest, target: Path, tmp_path: Path) -> None:
    """Either the backup's folder is full, or the scratch folder for the blocks that the guest overwrites."""
    data = tmp_path / "data"
    data.write_bytes(os.urandom(48 * MIB))
    small = tmp_path / "small"
    small.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4M", "none", small], check=True)
    try:
        guest.io(0, f"write -s {data} 1M 48M")
        done = node.call("kc-backup", "web1", str(small))
        assert done.returncode == 69 and done.stderr.endswith(": No space left on device\n")
        assert "Errno" not in done.stderr
        assert not list(small.iterdir()) and guest.is_unharmed()
        with start_backup(node, str(target), "--speed", "8", "--scratch", str(small)) as process:
            until(lambda: is_copying(guest))
            guest.io(0, "write -P 5 40M 8M")
            _, err = process.communicate(timeout=60)
        assert process.returncode == 69 and f"could not be saved in {small}" in err
        assert guest.is_unharmed() and guest.disks[0].read_bytes()[40 * MIB : 48 * MIB] == bytes([5]) * (8 * MIB)
    finally:
        subprocess.run(["umount", "--lazy", small], check=True)


@pytest.mark.parametrize("scratch", [False, True])
@pytest.mark.needs("namespaces")
def test_backup_stops_before_it_fills_the_file_system_that_holds_the_nodes_state_files(
        node: FakeNode, guest: Guest, target: Path, scratch: bool) -> None:
    """On a full disk, a failover could not write its marker."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=40M", "none", node.lib], check=True)
    try:
        (node.lib / "others").write_bytes(os.urandom((37 if scratch else 30) * MIB))
        (node.base / "data").write_bytes(os.urandom(32 * MIB))
        guest.io(0, f"write -s {node.base}/data 1M 32M")
        places = [str(target), "--scratch", str(node.lib)] if scratch else [str(node.lib)]
        done = node.call("kc-backup", "web1", "--speed", "4", *places)
        assert done.returncode == 69 and f"{node.lib}: almost full" in done.stderr, done.stderr
        assert guest.is_unharmed() and [path.name for path in node.lib.iterdir() if path.is_file()] == ["others"]
    finally:
        subprocess.run(["umount", "--lazy", node.lib], check=True)


def test_backup_removes_the_filter_that_a_killed_backup_left_in_qemu(
        node: FakeNode, guest: Guest, target: Path) -> None:
    """The child that would clean up was killed too. A migration removes the filter in the same way."""
    guest.io(0, "write -P 1 1M 1M")
    with Qmp(f"{guest.where}/qmp", 30) as qmp:
        disks = block_filters.disks(qmp)
        with block_filters.at_rest(qmp) as still:
            block_filters.attach_backup(still, disks, str(target))
    guest.io(0, "write -P 2 1M 1M")
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 0, done.stderr
    [made] = target.iterdir()
    assert bytes_in_image(made / "disk0.qcow2", MIB, MIB) == {2} and guest.is_unharmed()


@pytest.mark.parametrize(("marker", "continues"), [(thaw.PAUSED, True), (thaw.COPYING, False)])
def test_migration_resumes_a_guest_only_if_its_backup_has_paused_it(
        node: FakeNode, guest: Guest, target: Path, marker: str, continues: bool) -> None:
    """The backup has given up on a busy disk. The sender would take that pause for a person's, and keep it."""
    node.facts({"backup/web1": marker})
    with Qmp(f"{guest.where}/qmp", 30) as qmp:
        qmp.execute("stop")
        block_filters.attach_backup(block_filters.PausedGuest(qmp), block_filters.disks(qmp), str(target))
    assert hooks.end_backup_and_snapshot(node.context("kc-migrate"), "web1") == ""
    assert guest.running() == continues
    guest.ask("cont")
    assert guest.is_unharmed()


def test_backup_refuses_a_missing_folder_a_stopped_guest_or_a_guest_already_being_backed_up(
        node: FakeNode, guest: Guest, target: Path) -> None:
    gone = node.call("kc-backup", "web1", str(target / "gone"))
    assert gone.returncode == 2 and "expected an existing folder" in gone.stderr
    assert node.call("kc-backup", "web2", str(target)).returncode == 1
    with start_backup(node, str(target), "--speed", "1") as process:
        until(lambda: is_copying(guest))
        second = node.call("kc-backup", "web1", str(target))
        assert second.returncode == 75 and "held by `kc-backup " in second.stderr, second.stderr
        process.terminate()
    assert guest.is_unharmed()


def test_backup_fails_and_the_guest_survives_when_qemu_nbd_is_killed(
        node: FakeNode, guest: Guest, target: Path) -> None:
    """qemu-nbd runs outside the guest's QEMU, and receives the copy."""
    guest.io(0, "write -P 1 1M 60M")
    with start_backup(node, str(target), "--speed", "1") as process:
        until(lambda: is_copying(guest))
        [server] = [pid for pid in children(process.pid) if Path(f"/proc/{pid}/comm").read_text() == "qemu-nbd\n"]
        os.kill(server, signal.SIGKILL)
        assert process.wait(60) == 69
    assert guest.is_unharmed()


def test_backup_warns_and_copies_all_disks_if_the_setting_backup_skip_lists_them_all(
        node: FakeNode, guest: Guest, target: Path) -> None:
    with (node.etc / "vm/web1.conf").open("a") as conf:
        conf.write("backup_skip = 0, 1\n")
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 0 and "key backup_skip, value 0, 1: that leaves out every disk" in done.stderr
    assert len(list(target.glob("*/disk?.qcow2"))) == 2
    assert "backup_skip:" not in next(target.glob("*/web1.yml")).read_text()


def test_guest_shutdown_aborts_the_backup_during_the_last_checksum(
        node: FakeNode, guest: Guest, target: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    conf, finish = node.etc / "vm/web1.conf", Image.finish

    def shut_down(image: Image, size: int) -> None:
        finish(image, size)
        node.facts({"local/stopping/web1": ""})

    conf.write_text(f"{conf.read_text()}backup_skip = 0\n")
    monkeypatch.setattr(Image, "finish", shut_down)
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 75 and "it is shutting down" in done.stderr and not list(target.iterdir())
