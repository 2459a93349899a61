"""kc-snapshot with a real QEMU. The test writes through the guest's devices."""

import socket
import subprocess
import time
from pathlib import Path

import pytest

from kisscluster.cluster.for_tools import snapshots
from tests.cli.drbd_guest import DrbdGuest, take_snapshot
from tests.cli.drbd_states import PRIMARY, SECONDARY
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, put, until
from tests.cli.qemu_guest import MIB, bytes_in_image, is_copying, start_backup

# On node2 the state files are in another folder
PEER_SSH = """#!/bin/sh
for line; do :; done
echo "$line" | sed 's,{lib},{there},; s,kc-snapshot.* web1,echo & >> {there}/log; rm {there}/snapshot/web1,' | sh
"""


@needs_root
def test_taking_and_deleting_a_snapshot_is_logged(node: FakeNode, guest: DrbdGuest) -> None:
    path = Path(node.environment()["KC_ROOT"], "dev/log")
    path.parent.mkdir(parents=True, exist_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as log:
        log.bind(str(path))
        take_snapshot(node)
        node.call("kc-snapshot", "--delete", "web1")
        typed, not_frozen, taken, deleted = (log.recv(4096).decode() for _ in range(4))
    assert "web1: typed by " in typed and "not frozen" in not_frozen
    assert taken == "<29>kc-snapshot: web1: snapshot taken" and "--delete web1" in deleted


@needs_root
def test_guest_starts_without_its_snapshot_if_qemu_failed_to_start_with_it_last_time(
        node: FakeNode, guest: DrbdGuest) -> None:
    take_snapshot(node)
    guest.process.kill()
    guest.process.wait()
    setpriv = node.base / "bin/setpriv"
    setpriv.write_text(f"#!/bin/sh\necho \"$@\" > {node.base}/qemu\n")
    setpriv.chmod(0o755)
    for good in (True, False):  # the second start finds that the first started no QEMU
        done = node.call("kc-vm-start", "--direct", "web1")
        assert done.returncode == 0, done.stderr
        assert ("drive=kc-kept0" in (node.base / "qemu").read_text()) == good
        assert ("starts without its snapshot: a QEMU did not start with it" in done.stderr) != good


@needs_root
def test_backup_of_a_guest_with_a_kc_snapshot_is_consistent_and_the_rollback_still_works(
        node: FakeNode, guest: DrbdGuest, tmp_path: Path) -> None:
    for number in (1, 2):
        guest.io(0, f"write -P {number} {number}M 1M")
    before = [disk.read_bytes() for disk in guest.disks]
    take_snapshot(node)
    guest.io(0, "write -P 3 1M 1M")
    target = tmp_path / "to"
    target.mkdir()
    with start_backup(node, str(target), "--speed", "8") as process:
        until(lambda: is_copying(guest))
        guest.io(0, "write -P 4 1M 2M")
        assert node.call("kc-snapshot", "web1", "--delete").returncode == 75
        assert process.wait(60) == 0
    [made] = target.iterdir()
    assert bytes_in_image(made / "disk0.qcow2", MIB, MIB) == {3}
    assert bytes_in_image(made / "disk0.qcow2", 2 * MIB, MIB) == {2}
    guest.io(0, "write -P 5 1M 4M")
    guest.roll_back()
    assert [disk.read_bytes() for disk in guest.disks] == before


@needs_root
def test_deleting_the_snapshot_of_a_guest_on_the_peer_fails_and_prints_the_ssh_command(
        node: FakeNode, guest: DrbdGuest) -> None:
    node.facts({"peer/local/running/web2": ""})
    done = node.call("kc-snapshot", "--delete", "web2")
    assert (done.returncode, done.stdout) == (1, "") and "ssh -t node2 kc-snapshot " in done.stderr


@needs_root
def test_deleting_a_snapshot_also_removes_an_invalid_one_on_the_peer(node: FakeNode, guest: DrbdGuest) -> None:
    """It became void when the guest moved here. The guest may also be off."""
    there = node.base / "there"
    left = there / "snapshot/web1"
    assert "could not check node2 for a void snapshot" in node.call("kc-snapshot", "--delete", "web1").stderr
    (node.base / "bin/ssh").write_text(PEER_SSH.format(lib=node.lib, there=there))
    for running in ("", None):
        node.facts({"local/running/web1": running})
        put(left, f"{int(time.time())} void the guest was elsewhere")
        done = node.call("kc-snapshot", "--delete", "web1")
        assert (done.returncode, done.stdout, done.stderr) == (0, "vm=web1 snapshot=no\n", "") and not left.exists()
    assert (there / "log").read_text() == "kc-snapshot --delete web1\n" * 2
    put(node.lib / "snapshot/web1", f"{int(time.time())} void its guest has moved")
    put(left, f"{int(time.time())} kept {there}")
    assert node.call("kc-snapshot", "--delete", "web1").returncode == 0 and left.exists(), "that one may be good"


@needs_root
def test_snapshot_refuses_a_scratch_path_that_is_too_long_or_not_ascii(node: FakeNode, tmp_path: Path) -> None:
    """A state file carries the path to the keeper, and would change it."""
    for name in ("G\u00e4ste", "x" * 240):
        (tmp_path / name).mkdir()
        done = node.call("kc-snapshot", "web1", "--scratch", str(tmp_path / name))
        assert done.returncode == 2 and "ASCII path" in done.stderr, done


@needs_root
def test_second_snapshot_is_refused_until_the_first_is_deleted(node: FakeNode, guest: DrbdGuest) -> None:
    assert node.call("kc-snapshot", "web2").returncode == 1
    assert node.call("kc-snapshot", "web1", "--scratch", str(node.base / "none")).returncode == 2
    take_snapshot(node)
    second = node.call("kc-snapshot", "web1")
    assert second.returncode == 1 and "kc-snapshot --delete web1" in second.stderr
    node.facts({"local/stopped/web1": "yes 1"})
    assert "stopped by the administrator, snapshot of " in node.call("kc-status").stdout
    node.facts({"local/stopped/web1": None})
    assert node.call("kc-snapshot", "web1", "--delete").returncode == 0
    assert guest.is_unharmed() and not (node.lib / "snapshot/web1").exists()
    take_snapshot(node)


@needs_root
@pytest.mark.parametrize(("failback", "move"), [("migrate", "outgoing/web1"), ("restart", "restart/web1")])
def test_guest_returns_to_its_home_node_only_after_its_snapshot_is_deleted(
        node: FakeNode, guest: DrbdGuest, failback: str, move: str) -> None:
    """A standby moves it anyway."""
    conf, file = node.etc / "kisscluster.conf", node.etc / "vm/web1.conf"
    conf.write_text(f"failback = {failback}\nfailback_after = 0\n{conf.read_text()}")
    file.write_text(file.read_text().replace("node1", "node2"))
    node.facts({"drbd/web1": PRIMARY,
                "peer/drbd/web1": SECONDARY})

    def planned() -> str:
        return node.call("kc-failover", "-n").stdout

    assert move in planned()
    take_snapshot(node)
    assert move not in planned()
    assert "away from home: stays until its snapshot ends" in node.call("kc-status").stdout
    assert "would end the snapshot of web1" in node.call("kc-migrate", "-n", "web1").stderr
    node.facts({"local/standby": "yes 1"})
    assert "outgoing/web1" in planned()
    node.facts({"local/standby": "no 2"})
    assert node.call("kc-snapshot", "web1", "--delete").returncode == 0
    assert move in planned()


@needs_root
def test_killed_kc_snapshot_leaves_no_snapshot_behind(node: FakeNode, guest: DrbdGuest) -> None:
    node.answer("systemctl", "start", "sleep 60")
    with subprocess.Popen(node.argv("kc-snapshot", "web1"), env=node.environment()) as process:
        until(lambda: (node.lib / "snapshot/web1").exists())
        process.kill()
    until(lambda: not (node.lib / "snapshot/web1").exists())
    assert guest.is_unharmed()


def test_snapshot_reads_the_right_drbd_write_counter_of_a_disk_added_after_the_firmware_volume(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its minor is higher than that of the firmware's volume."""
    (tmp_path / "web1").mkdir()
    for volume, minor in {0: 10, 100: 11, 1: 12}.items():
        (tmp_path / f"web1/{volume}").symlink_to(f"../../../drbd{minor}")
    line = "{}: cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate C r-----\n    ns:0 nr:0 dw:{} dr:0 oos:0\n"
    (tmp_path / "proc").write_text("".join(line.format(minor, minor) for minor in (10, 11, 12)))
    monkeypatch.setenv("KC_BY_RES", str(tmp_path))
    monkeypatch.setenv("KC_PROC_DRBD", str(tmp_path / "proc"))
    assert snapshots.written("web1", 2) == [10, 12]
